package coordinator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/shard/route"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/postgres"
	"github.com/sluice-iot/sluice/telemetry"
)

// Coordinator is a node's access to the cluster. Its functions do not block.
type Coordinator struct {
	Logger *slog.Logger
	Node   telemetry.NodeID
	Peer   string // the peer ID of this node

	Nodes  *noderpc.Nodes
	Shards *route.Router // nil in a program that only validates settings
	Meta   interface {
		State() *meta.State
		Peers() []string // of the registered nodes
	}
	Documents *settings.Settings
	// Copies are the settings that a change waits for in the shards.
	Copies []AwaitedCopy
	// Database is the one that the nodes share; nil with the embedded store.
	Database *postgres.DB

	Connected func(peer string) bool
	Alive     func(peer string) bool // as far as this node can tell
	Report    func() Report          // of this node
	MQTT      func() *MQTT           // nil until this node serves it
	// OwnCluster returns the ID of the cluster that the data directory belongs to, or "".
	OwnCluster func() string
}

// Serve answers the requests of other nodes for the report of this one.
func (b *Coordinator) Serve() {
	ReportMethod.Handle(b.Nodes, func(context.Context, struct{}) (Report, error) { return b.Report(), nil })
}

// ClusterID is "" until the cluster is initialised, and does not change afterwards.
func (b *Coordinator) ClusterID() string { return b.OwnCluster() }

// Reachable lists this node and the registered ones that are connected.
func (b *Coordinator) Reachable() []string {
	out := []string{b.Peer}
	for _, peer := range b.Meta.Peers() {
		if peer != b.Peer && b.Connected(peer) {
			out = append(out, peer)
		}
	}
	return out
}

// ConnectionsTimeout bounds the wait for the connections of one node.
const ConnectionsTimeout = 2 * time.Second // for one node to describe its connections

// DecisionTimeout bounds an operator's act: several times what an election takes.
const DecisionTimeout = 5 * time.Second

// Await returns when what is asked after it holds acknowledged writes: those
// that concern a device, or all when device is "". ErrConflict for a write
// that this cluster does not have.
func (b *Coordinator) Await(ctx context.Context, device string, writes []telemetry.Write) error {
	err := b.Shards.Await(ctx, device, writes)
	if errors.Is(err, route.ErrNotReached) {
		return fmt.Errorf("the token refers to an unknown write (%w); it was issued by another cluster or before a data loss: omit it", errors.Join(err, v1.ErrConflict))
	}
	return err
}

// ShardCount returns the number of shards, or an error if the cluster is not initialised.
func (b *Coordinator) ShardCount() (uint32, error) {
	shards := b.Meta.State().Shards
	if shards == 0 {
		return 0, fmt.Errorf("the cluster is not initialised: %w", store.ErrUnavailable)
	}
	return shards, nil
}

// Union returns the distinct elements of lists in order.
func Union(lists ...[]string) []string {
	all := slices.Concat(lists...)
	slices.Sort(all)
	return slices.Compact(all)
}
