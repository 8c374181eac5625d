package reshard

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/lib/gate"
)

// Meta is the meta group, see package meta.
type Meta interface {
	State() *meta.State
	Watch() <-chan struct{} // closed when the state changes
	IsLeader() bool
	Propose(context.Context, meta.Command) error
}

// Sender is a part of a node that sends something to shards. No method blocks for long, and each may be repeated.
type Sender struct {
	Name   string // of what it sends
	Hold   func()
	Quiet  func() bool // everything from before Hold has been answered
	Resume func()
}

// quiet asks a node to answer when it is paused for an attempt and has nothing under way; at once for attempt 0.
var quiet = noderpc.Method[uint64, struct{}]{Name: "reshard quiet"}

const (
	// requestsWait is how long requests may take to end before the router refuses their next step. Streams never end.
	requestsWait = 250 * time.Millisecond
	quietLook    = 2 * time.Millisecond
)

// Pauser pauses one node.
type Pauser struct {
	logger   *slog.Logger
	meta     Meta
	requests *gate.Gate
	senders  []Sender

	attempt atomic.Uint64 // that it is paused for, 0 while it is not
	latest  atomic.Pointer[pause]
}

// pause has a beginning while it lasts, and then a length.
type pause struct {
	began time.Time
	took  time.Duration
}

// NewPauser returns one that follows the state as it is now, and answers the driver. requests is where those of people
// and devices wait. senders hold in their order and resume in the opposite one.
func NewPauser(logger *slog.Logger, m Meta, nodes *noderpc.Nodes, requests *gate.Gate, senders ...Sender) *Pauser {
	p := &Pauser{logger: logger, meta: m, requests: requests, senders: senders}
	p.follow(context.Background(), m.State().Resize)
	quiet.Handle(nodes, p.quiet)
	return p
}

// Run follows the state until ctx ends.
func (p *Pauser) Run(ctx context.Context) {
	for {
		changed := p.meta.Watch()
		p.follow(ctx, p.meta.State().Resize)
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
	}
}

func (p *Pauser) follow(ctx context.Context, z *meta.Resize) {
	if z.Paused() {
		if p.attempt.Load() == 0 {
			p.hold(ctx)
		}
		p.attempt.Store(z.Attempt)
		return
	}
	was := p.attempt.Swap(0)
	for i := len(p.senders) - 1; i >= 0; i-- {
		p.senders[i].Resume()
	}
	p.requests.Open()
	if was != 0 {
		p.latest.Store(&pause{took: p.Took()})
		p.logger.Info("publishes resumed", "shards", p.meta.State().Shards, "dur", p.Took())
	}
}

func (p *Pauser) hold(ctx context.Context) {
	p.logger.Info("publishes paused: the number of shards is changing")
	p.requests.Close()
	ctx, cancel := context.WithTimeout(ctx, requestsWait)
	defer cancel()
	_ = until(ctx, p.requests.Empty) // the others get an error that says to try again
	p.latest.Store(&pause{began: time.Now()})
	for _, s := range p.senders {
		s.Hold()
	}
}

// Took is how long the latest pause of this node was, 0 if it has had none. One that lasts counts until now: the
// state says that a change is over a moment before the node goes on.
func (p *Pauser) Took() time.Duration {
	switch l := p.latest.Load(); {
	case l == nil:
		return 0
	case l.began.IsZero():
		return l.took
	default:
		return time.Since(l.began)
	}
}

func (p *Pauser) quiet(ctx context.Context, attempt uint64) (struct{}, error) {
	if attempt == 0 {
		return struct{}{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, quietMax)
	defer cancel()
	if until(ctx, func() bool { return p.attempt.Load() == attempt }) != nil {
		return struct{}{}, errors.New("it has not received the pause request")
	}
	for _, s := range p.senders {
		if until(ctx, s.Quiet) != nil {
			return struct{}{}, fmt.Errorf("its %s are still unacknowledged", s.Name)
		}
	}
	return struct{}{}, nil
}

func until(ctx context.Context, done func() bool) error {
	for !done() {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(quietLook):
		}
	}
	return nil
}
