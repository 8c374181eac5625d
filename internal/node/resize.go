package node

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/broker/awsiot"
	"github.com/sluice-iot/sluice/broker/ingest"
	"github.com/sluice-iot/sluice/internal/control/reshard"
	"github.com/sluice-iot/sluice/internal/features/operations"
	"github.com/sluice-iot/sluice/internal/lib/gate"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// resizing is this node's part in a change of the number of shards.
type resizing struct {
	requests gate.Gate // of the API, on reserved topics, and logins
	pauser   atomic.Pointer[reshard.Pauser]
}

// lastPause is how long publishes waited here the last time.
func (r *resizing) lastPause() time.Duration {
	if p := r.pauser.Load(); p != nil {
		return p.Took()
	}
	return 0
}

func (n *node) resizer() *operations.Resizer {
	return &operations.Resizer{Meta: n.meta, Shards: n.router, Nodes: n.nodes, Guard: n.guard(), Decide: n.operator().Decide, LastPause: n.resizing.lastPause}
}

func (n *node) resized() bool { return n.meta.State().Resized() }

func (n *node) paused() bool { return n.meta.State().Resize.Paused() }

// layout is shard.Deps.Layout.
func (n *node) layout() (count uint32, earlier []uint32) {
	if st := n.meta.State(); st.Resize == nil {
		return st.Shards, st.Earlier
	}
	return 0, nil
}

// routeJoined lets the router go on, once the state here is as new as this start.
func (n *node) routeJoined() {
	st := n.meta.State()
	if st.Resize.Paused() {
		n.router.Hold()
	}
	n.router.Joined(st.Resized())
}

// followResizes comes before the pipeline gets its first publish.
func (n *node) followResizes(ctx context.Context, pl *ingest.Pipeline, running *sync.WaitGroup) {
	pauser := reshard.NewPauser(n.logger, n.meta, n.nodes, &n.resizing.requests,
		reshard.Sender{Name: "telemetry blocks", Hold: pl.Pause, Quiet: pl.Quiet, Resume: func() { pl.Resume(n.meta.Shards()) }},
		reshard.Sender{Name: "sessions and messages", Hold: n.pubsub.Hold, Quiet: n.pubsub.Quiet, Resume: n.pubsub.Resume},
		reshard.Sender{Name: "requests", Hold: n.router.Hold, Quiet: n.router.Quiet, Resume: n.router.Resume},
	)
	n.resizing.pauser.Store(pauser)
	driver := reshard.NewDriver(n.logger, reshard.Deps{Meta: n.meta, Shards: n.router, Nodes: n.nodes, TellJobs: n.jobs.TellAll})
	running.Go(func() { pauser.Run(ctx) })
	running.Go(func() { driver.Run(ctx) })
}

// Groups implements pubsub.Shards.
func (s shardSessions) Groups() uint32 { return s.dir.Groups() }

// Resized implements shard.Sessions.
func (l *lateSessions) Resized(id telemetry.ShardID, count uint32, filters []session.FilterChange) {
	if h := l.hub.Load(); h != nil {
		h.Resized(id, count, filters)
	}
}

// gatedReserved lets requests on reserved topics wait for the end of a pause.
type gatedReserved struct {
	*awsiot.Service
	requests *gate.Gate
}

// Serve implements broker.Reserved.
func (g gatedReserved) Serve(ctx context.Context, r *broker.Request) error {
	if err := g.requests.Pass(ctx); err != nil {
		return err
	}
	defer g.requests.Leave()
	return g.Service.Serve(ctx, r)
}

// Subscribed is broker.Config.Subscribed.
func (g gatedReserved) Subscribed(ctx context.Context, s *broker.Subscription) error {
	if err := g.requests.Pass(ctx); err != nil {
		return err
	}
	defer g.requests.Leave()
	return g.Service.Subscribed(ctx, s)
}

// gatedLogin does that for logins.
type gatedLogin struct {
	broker.Authenticator
	requests *gate.Gate
}

// Authenticate implements broker.Authenticator.
func (g gatedLogin) Authenticate(ctx context.Context, c broker.Credentials) (broker.Identity, error) {
	if g.requests.Pass(ctx) != nil {
		return broker.Identity{}, broker.ErrUnavailable
	}
	defer g.requests.Leave()
	return g.Authenticator.Authenticate(ctx, c)
}
