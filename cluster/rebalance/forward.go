// Package rebalance keeps an import path of release 0e649e7 working.
//
// Deprecated: the code moved to internal/control/rebalance. Other programs should use
// [github.com/sluice-iot/sluice/api/client].
package rebalance

import (
	"context"
	"log/slog"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/placement"
	"github.com/sluice-iot/sluice/internal/control/rebalance"
	"github.com/sluice-iot/sluice/shard"
	"github.com/sluice-iot/sluice/telemetry"
)

type (
	// Follower is [rebalance.Follower].
	Follower = rebalance.Follower
	// Health is [rebalance.Health].
	Health = rebalance.Health
	// Hold is [rebalance.Hold].
	Hold = rebalance.Hold
	// Host is [rebalance.Host].
	Host = rebalance.Host
	// Meta is [rebalance.Meta].
	Meta = rebalance.Meta
	// Mover is [rebalance.Mover].
	Mover = rebalance.Mover
	// Outlook is [rebalance.Outlook].
	Outlook = rebalance.Outlook
	// Plan is [rebalance.Plan].
	Plan = rebalance.Plan
	// Step is [rebalance.Step].
	Step = rebalance.Step
)

// Constants of the moved package.
const (
	HoldAll       = rebalance.HoldAll
	HoldBalancing = rebalance.HoldBalancing
	HoldNone      = rebalance.HoldNone
)

// NewFollower calls [rebalance.NewFollower].
func NewFollower(logger *slog.Logger, m Meta, host Host, evict func(map[string]bool), self string, start uint64) *Follower {
	return rebalance.NewFollower(logger, m, host, evict, self, start)
}

// Replicas calls [rebalance.Replicas].
func Replicas(st *meta.State, self string, start uint64) []shard.Replica {
	return rebalance.Replicas(st, self, start)
}

// Settled calls [rebalance.Settled].
func Settled(logger *slog.Logger, m Meta) func(context.Context, shard.Replica) {
	return rebalance.Settled(logger, m)
}

// NewMover calls [rebalance.NewMover].
func NewMover(logger *slog.Logger, m Meta, present func() map[telemetry.NodeID]bool, health func(context.Context) Health) *Mover {
	return rebalance.NewMover(logger, m, present, health)
}

// LookAhead calls [rebalance.LookAhead].
func LookAhead(st *meta.State, down, leaving map[telemetry.NodeID]bool) Outlook {
	return rebalance.LookAhead(st, down, leaving)
}

// Next calls [rebalance.Next].
func Next(st *meta.State, leaving map[telemetry.NodeID]bool, away map[telemetry.NodeID]time.Time, shards Health) Plan {
	return rebalance.Next(st, leaving, away, shards)
}

// CanLeave calls [rebalance.CanLeave].
func CanLeave(st *meta.State, leaving map[telemetry.NodeID]bool) bool {
	return rebalance.CanLeave(st, leaving)
}

// Preview calls [rebalance.Preview].
func Preview(st *meta.State, leaving map[telemetry.NodeID]bool) (steps []Step, want placement.Table) {
	return rebalance.Preview(st, leaving)
}
