package host

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/api/v1/transfer"
	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/cluster/blob"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/mux"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/auth/authority"
	"github.com/sluice-iot/sluice/shard"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/store/postgres"
	"github.com/sluice-iot/sluice/telemetry"
)

// Deps are the parts of the node.
type Deps struct {
	Self   string // peer id
	Dir    string // for the notes of a restore
	Meta   *meta.Meta
	Mux    *mux.Mux
	Nodes  *noderpc.Nodes
	Shards *shard.Host
	Leader func(telemetry.ShardID) string // the peer that may be it, "" for none

	Files    *parquet.Store   // nil with a database
	Database *postgres.Config // nil with the embedded store

	Firmware         *blob.Store
	FirmwareInBucket bool
	Authority        *authority.Keeper

	// Closed has the settings that a restore must have, because the node is configured to begin closed. It may be nil.
	Closed map[string]meta.Documents
	// CheckSettings returns an error if the node would refuse to run with the settings of a backup.
	CheckSettings func(transfer.Settings) error
	// IsolatedNode says that the node is configured as part of an isolated copy.
	IsolatedNode bool
	// Now is the clock that stamps the log, in microseconds. nil is the system's.
	Now func() int64

	Version string
	// Founders are the nodes of a new cluster: these, or all that are alive.
	Founders func([]telemetry.NodeID) ([]meta.Node, error)
	Ready    func() error
	Settings *settings.Settings
}

// Service is the part of a node that backups read and restores write.
type Service struct {
	Deps
	logger *slog.Logger

	waiting atomic.Bool // for a restore to end
	// staging is held for reading while a shard is restored here, and taken by Wait before the replicas are opened.
	staging sync.RWMutex
	busy    sync.Map // shards that are being restored here
	// restored is what the cluster began with, once the node runs; nil if it was not restored.
	restored atomic.Pointer[record]
}

// New begins to answer the other nodes.
func New(logger *slog.Logger, deps Deps) *Service {
	s := &Service{Deps: deps, logger: logger}
	logMethod.Handle(s.Nodes, s.logHere)
	stagedMethod.Handle(s.Nodes, s.stagedHere)
	s.Mux.HandleStream(streamKind, s.serveStream)
	return s
}

// unavailable makes an error one that may pass, unless it says itself what it is.
func unavailable(err error) error {
	if err == nil || errors.Is(err, v1.ErrConflict) || errors.Is(err, v1.ErrInvalid) || errors.Is(err, context.Canceled) {
		return err
	}
	return &apitype.UnavailableError{Err: err}
}

func conflict(format string, args ...any) error {
	return fmt.Errorf("%w: %w", fmt.Errorf(format, args...), v1.ErrConflict)
}

// nameOf is the id of a peer's node.
func nameOf(peer string) string {
	id, _, _ := cluster.SplitPeer(peer) // peers come from the registry
	return string(id)
}

// copyTo is io.Copy for who only wants to know whether it has worked.
func copyTo(w io.Writer, r io.Reader) error {
	_, err := io.Copy(w, r)
	return err
}
