// Package reshard keeps an import path of release 0e649e7 working.
//
// Deprecated: the code moved to internal/control/reshard. Other programs should use
// [github.com/sluice-iot/sluice/api/client].
package reshard

import (
	"context"
	"log/slog"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/cluster/placement"
	"github.com/sluice-iot/sluice/internal/control/reshard"
	"github.com/sluice-iot/sluice/internal/lib/gate"
)

type (
	// Deps is [reshard.Deps].
	Deps = reshard.Deps
	// Driver is [reshard.Driver].
	Driver = reshard.Driver
	// Meta is [reshard.Meta].
	Meta = reshard.Meta
	// Pauser is [reshard.Pauser].
	Pauser = reshard.Pauser
	// Plan is [reshard.Plan].
	Plan = reshard.Plan
	// Progress is [reshard.Progress].
	Progress = reshard.Progress
	// Sender is [reshard.Sender].
	Sender = reshard.Sender
	// Shards is [reshard.Shards].
	Shards = reshard.Shards
)

// Constants of the moved package.
const (
	ReplicasPerNodeMax = reshard.ReplicasPerNodeMax
)

// Variables of the moved package.
var (
	Told = reshard.Told
)

// NewDriver calls [reshard.NewDriver].
func NewDriver(logger *slog.Logger, deps Deps) *Driver { return reshard.NewDriver(logger, deps) }

// NewPauser calls [reshard.NewPauser].
func NewPauser(logger *slog.Logger, m Meta, nodes *noderpc.Nodes, requests *gate.Gate, senders ...Sender) *Pauser {
	return reshard.NewPauser(logger, m, nodes, requests, senders...)
}

// Added calls [reshard.Added].
func Added(st *meta.State, to uint32) placement.Table { return reshard.Added(st, to) }

// Survey calls [reshard.Survey].
func Survey(ctx context.Context, shards Shards, st *meta.State, to uint32) (*Plan, error) {
	return reshard.Survey(ctx, shards, st, to)
}
