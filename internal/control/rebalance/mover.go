package rebalance

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/lib/tick"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	movesEvery = time.Second
	// movesAgain is how soon the next moves may follow those that have ended; where
	// planning takes longer, at most half of the time goes into it.
	movesAgain = 200 * time.Millisecond
	// drainGrace is how long a node drains before its replicas move: a planned
	// stop or restart needs no moves.
	drainGrace = 10 * time.Second
	// moveAbandon is how long a node may be away before the moves towards it are
	// given up.
	moveAbandon = time.Minute
	proposeMax  = 5 * time.Second
)

// Meta is the meta group, see package meta.
type Meta interface {
	State() *meta.State
	Watch() <-chan struct{} // closed when the state changes
	IsLeader() bool
	Propose(context.Context, meta.Command) error
}

func propose(ctx context.Context, m Meta, c meta.Command) error {
	ctx, cancel := context.WithTimeout(ctx, proposeMax)
	defer cancel()
	return m.Propose(ctx, c)
}

// Mover starts moves and gives up those that cannot end. It runs on every node and acts on the
// one that leads the meta group. It remembers nothing that matters: the intents are in the meta
// state, each command fails when the state has changed meanwhile, and two movers that believe they
// lead do no harm.
type Mover struct {
	// Hold, unless nil, says which moves are held back. It is set before Run.
	Hold func(*meta.State, time.Time) Hold

	logger   *slog.Logger
	meta     Meta
	present  func() map[telemetry.NodeID]bool
	health   func(context.Context) Health
	draining map[telemetry.NodeID]time.Time // since when, as seen here
	away     map[telemetry.NodeID]time.Time
	idle     uint64 // version of the state for which there was nothing to do
}

// NewMover returns a Mover. present lists the nodes that answer; health asks the nodes for that of
// all shards, and never returns nil.
func NewMover(logger *slog.Logger, m Meta, present func() map[telemetry.NodeID]bool, health func(context.Context) Health) *Mover {
	return &Mover{
		logger: logger, meta: m, present: present, health: health,
		draining: map[telemetry.NodeID]time.Time{}, away: map[telemetry.NodeID]time.Time{},
	}
}

// Run acts until ctx ends: regularly, and soon after the state has changed.
func (m *Mover) Run(ctx context.Context) {
	ticker := tick.New(movesEvery)
	defer ticker.Stop()
	for {
		changed := m.meta.Watch()
		began := time.Now()
		if !m.meta.IsLeader() {
			clear(m.draining)
			clear(m.away)
			m.idle = 0
		} else if err := m.act(ctx, began); err != nil && ctx.Err() == nil {
			m.logger.Warn("cannot move shards, retrying", "err", err)
		}
		rested := time.Now().Add(max(movesAgain, time.Since(began)))
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-ticker.Next():
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Until(rested)):
		}
	}
}

// act starts what may be started now, and gives up what cannot end.
func (m *Mover) act(ctx context.Context, now time.Time) error {
	st := m.meta.State()
	if !st.Initialized() {
		return nil
	}
	ready := m.look(st, now)
	if err := m.abandon(ctx, st, now); err != nil {
		return err
	}
	if m.idle == st.Version && len(m.away) == 0 {
		return nil
	}
	hold := HoldNone
	if m.Hold != nil {
		hold = m.Hold(st, now)
	}
	if hold.all(st) {
		return nil
	}
	if todo := Next(st, ready, m.away, nil); len(todo.Moves) == 0 && todo.Leads == nil {
		if len(m.away) == 0 && len(ready) == countDraining(st) && len(st.Moves) == 0 {
			m.idle = st.Version
		}
		return nil
	}
	todo := Next(st, ready, m.away, hold.mask(st, m.health(ctx)))
	for _, c := range todo.Moves {
		if err := propose(ctx, m.meta, yielding(st, c)); errors.Is(err, meta.ErrVersion) {
			return nil // the next plan knows what was decided
		} else if err != nil {
			return fmt.Errorf("move shard %d from %q to %q: %w", c.Shard, c.From, c.To, err)
		}
		m.logger.Info("replica move started", "shard", c.Shard, "from", c.From, "to", c.To)
	}
	if todo.Leads != nil {
		if err := propose(ctx, m.meta, meta.SetTable{Expect: st.TableVersion, Table: todo.Leads}); err != nil {
			return fmt.Errorf("balance leaders: %w", err)
		}
	}
	return nil
}

// look notes who drains and who is away, and returns the nodes that have drained
// for long enough to lose their replicas.
func (m *Mover) look(st *meta.State, now time.Time) (ready map[telemetry.NodeID]bool) {
	present := m.present()
	ready = map[telemetry.NodeID]bool{}
	for id, n := range st.Nodes {
		since(m.draining, id, n.Draining, now)
		since(m.away, id, !present[id], now)
		if t, ok := m.draining[id]; ok && now.Sub(t) >= drainGrace {
			ready[id] = true
		}
	}
	for _, seen := range []map[telemetry.NodeID]time.Time{m.draining, m.away} {
		for id := range seen {
			if _, ok := st.Nodes[id]; !ok {
				delete(seen, id)
			}
		}
	}
	return ready
}

func since(seen map[telemetry.NodeID]time.Time, id telemetry.NodeID, now bool, t time.Time) {
	if _, ok := seen[id]; !now {
		delete(seen, id)
	} else if !ok {
		seen[id] = t
	}
}

func countDraining(st *meta.State) (n int) {
	for _, node := range st.Nodes {
		if node.Draining {
			n++
		}
	}
	return n
}

// abandon gives up moves towards nodes that have been away for long: their shards
// go back to where the table has them. While a shard has no leader, the node that is away may
// vote in it already, and have what nobody else has.
func (m *Mover) abandon(ctx context.Context, st *meta.State, now time.Time) error {
	var shards Health
	for id, move := range st.Moves {
		t, away := m.away[move.To]
		if !away || now.Sub(t) < moveAbandon {
			continue
		}
		if shards == nil {
			shards = m.health(ctx)
		}
		if !shards[id].Led {
			continue
		}
		if err := propose(ctx, m.meta, meta.EndMove{Shard: id, Move: move}); err != nil {
			return fmt.Errorf("abort the move of shard %d to %s: %w", id, move.To, err)
		}
		m.logger.Warn("move aborted, destination is offline", "shard", id, "to", move.To)
	}
	return nil
}
