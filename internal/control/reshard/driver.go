package reshard

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/route"
	"github.com/sluice-iot/sluice/telemetry"
)

// Shards finds the leaders of shards and asks them. It is implemented by *route.Router.
type Shards interface {
	Call(ctx context.Context, id telemetry.ShardID, request []byte) ([]byte, error)
	Query(ctx context.Context, id telemetry.ShardID, kind device.Kind, request []byte) ([]byte, error)
	Flush(ctx context.Context, id telemetry.ShardID) error
	Parcel(ctx context.Context, z machine.Resize, source, target telemetry.ShardID, offset uint64) (machine.Piece, error)
	Announced(ctx context.Context, id telemetry.ShardID, attempt uint64) error
}

// Deps is what a Driver is given.
type Deps struct {
	Meta   Meta
	Shards Shards
	Nodes  *noderpc.Nodes
	// TellJobs brings every shard to what the records of jobs say.
	TellJobs func(context.Context) error
}

const (
	// pausingMax bounds a pause that leads to nothing: connections are closed when a publish has waited for 10 s.
	pausingMax = 6 * time.Second
	quietMax   = 4 * time.Second
	proposeMax = 5 * time.Second
	// lookEvery is how often a node looks whether it leads, and a step is tried again, while a change is under way.
	lookEvery = 200 * time.Millisecond
	// waitEvery is that while the cluster goes on as ever.
	waitEvery = time.Second
	// shardsAtOnce are waited for: enough to share the commits of the log. Each may hold a parcel.
	shardsAtOnce = 32
)

// Progress is how far the present phase is, as the leader of the meta group knows it.
type Progress struct {
	Phase       meta.Phase
	Done, Total int    // steps
	Bytes       int64  // that the attempt has copied
	Waiting     string // what it waits for, "" for nothing
}

// Told asks a node for its Progress.
var Told = noderpc.Method[struct{}, Progress]{Name: "reshard progress"}

// Driver takes a change through its phases.
type Driver struct {
	logger *slog.Logger
	Deps

	mu       sync.Mutex
	progress Progress
}

// NewDriver returns one that does nothing until Run.
func NewDriver(logger *slog.Logger, deps Deps) *Driver {
	d := &Driver{logger: logger, Deps: deps}
	Told.Handle(deps.Nodes, func(context.Context, struct{}) (p Progress, _ error) {
		d.note(func(now *Progress) { p = *now })
		return p, nil
	})
	return d
}

func (d *Driver) note(change func(*Progress)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change(&d.progress)
}

// Run acts until ctx ends. It does not wake while there is no change.
func (d *Driver) Run(ctx context.Context) {
	for {
		changed := d.Meta.Watch()
		var again <-chan time.Time
		if st := d.Meta.State(); st.Resize != nil {
			pause := lookEvery
			if d.Meta.IsLeader() && !d.act(ctx, st) && !st.Resize.Paused() {
				pause = waitEvery
			}
			again = time.After(pause)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-again:
		}
	}
}

// act does the work of one phase, and reports whether that is over.
func (d *Driver) act(ctx context.Context, st *meta.State) bool {
	z := st.Resize
	d.note(func(p *Progress) {
		if p.Phase != z.Phase {
			p.Waiting = ""
		}
		if p.Phase, p.Done, p.Total = z.Phase, 0, 0; z.Phase == meta.Preparing {
			p.Bytes = 0
		}
	})
	work, stop := d.during(route.Exempt(ctx), z)
	step, err := d.work(work, st)
	over := work.Err() != nil
	stop()
	switch {
	case over:
		return false
	case err != nil && z.Phase != meta.Pausing && z.Phase != meta.Copying:
		d.wait(z, err)
		return false
	case err != nil:
		d.logger.Warn("shard resize attempt failed, rolling back", "phase", z.Phase, "err", err)
		step = meta.StepResize{To: meta.Undoing, Why: obs.OneLine(err.Error())}
	}
	step.Attempt, step.From = z.Attempt, z.Phase
	ctx, cancel := context.WithTimeout(ctx, proposeMax)
	defer cancel()
	if err := d.Meta.Propose(ctx, step); err != nil && !errors.Is(err, meta.ErrVersion) {
		d.wait(z, err)
		return false
	}
	d.logger.Info("the number of shards is changing", "from", z.From, "to", z.To, "done", z.Phase)
	return true
}

func (d *Driver) wait(z *meta.Resize, err error) {
	why, news := obs.OneLine(err.Error()), false
	if d.note(func(p *Progress) { news, p.Waiting = p.Waiting != why, why }); news {
		d.logger.Warn("shard resize is waiting", "phase", z.Phase, "err", err)
	}
}

// during is a context that ends with a phase, or with the leadership of this node.
func (d *Driver) during(ctx context.Context, z *meta.Resize) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		defer cancel()
		for ctx.Err() == nil {
			changed := d.Meta.Watch()
			if now := d.Meta.State().Resize; now == nil || *now != *z || !d.Meta.IsLeader() {
				return
			}
			select {
			case <-ctx.Done():
			case <-changed:
			case <-time.After(lookEvery):
			}
		}
	})
	return ctx, func() { cancel(); watching.Wait() }
}

// work returns where the phase leads to.
func (d *Driver) work(ctx context.Context, st *meta.State) (next meta.StepResize, err error) {
	z, groups := machine.Resize{Attempt: st.Resize.Attempt, From: st.Resize.From, To: st.Resize.To}, len(st.Table)
	switch st.Resize.Phase {
	case meta.Preparing:
		next.To = meta.Pausing
		next.Above, err = d.prepare(ctx, st)
	case meta.Pausing:
		next.To, err = meta.Copying, d.pause(ctx, st)
	case meta.Copying:
		next.To, err = meta.Switching, d.copy(ctx, z, groups)
	case meta.Switching:
		next.To, err = meta.Ended, d.each(ctx, groups, func(ctx context.Context, id telemetry.ShardID) error {
			if _, err := d.Shards.Call(ctx, id, z.Switch(st.Earlier)); err != nil {
				return err
			}
			return d.Shards.Announced(ctx, id, z.Attempt)
		})
	default:
		next.To, err = meta.Preparing, d.tell(ctx, groups, z.Open())
	}
	return next, err
}

// prepare does, while the cluster goes on, all that would otherwise make the pause long or vain. It returns the latest
// attempt that a shard knows: the meta group of a restored cluster does not.
func (d *Driver) prepare(ctx context.Context, st *meta.State) (latest uint64, err error) {
	if err := d.quiet(ctx, st, 0); err != nil {
		return 0, err
	}
	if failures := st.Resize.Failures; failures > 0 {
		select {
		case <-ctx.Done():
		case <-time.After(time.Second << failures):
		}
	}
	known, err := d.attempts(ctx, len(st.Table))
	if err != nil {
		return 0, err
	}
	for _, a := range known {
		latest = max(latest, a.Latest)
	}
	if err := d.settle(ctx, st); err != nil {
		return 0, err
	}
	return latest, d.quiet(ctx, st, 0)
}

func (d *Driver) attempts(ctx context.Context, groups int) ([]machine.Attempts, error) {
	out := make([]machine.Attempts, groups)
	return out, d.each(ctx, groups, func(ctx context.Context, id telemetry.ShardID) error {
		b, err := d.Shards.Query(ctx, id, machine.Handover, machine.AttemptsQuestion())
		if err == nil {
			out[id], err = machine.ReadAttempts(b)
		}
		return err
	})
}

// settle has the shards follow their jobs, and store their rows.
func (d *Driver) settle(ctx context.Context, st *meta.State) error {
	if err := d.TellJobs(ctx); err != nil {
		return fmt.Errorf("send jobs to the shards: %w", err)
	}
	return d.each(ctx, len(st.Table), d.Shards.Flush)
}

// pause asks the nodes twice: the requests of one, and jobs, bring about notices on another.
func (d *Driver) pause(ctx context.Context, st *meta.State) error {
	ctx, cancel := context.WithTimeout(ctx, pausingMax)
	defer cancel()
	if err := d.quiet(ctx, st, st.Resize.Attempt); err != nil {
		return err
	}
	if err := d.settle(ctx, st); err != nil {
		return err
	}
	return d.quiet(ctx, st, st.Resize.Attempt)
}

// quiet asks all nodes. One that registers later finds the pause in the state before it serves.
func (d *Driver) quiet(ctx context.Context, st *meta.State, attempt uint64) error {
	all, ctx := errgroup.WithContext(ctx)
	ctx, cancel := context.WithTimeout(ctx, quietMax+time.Second)
	defer cancel()
	for _, id := range slices.Sorted(maps.Keys(st.Nodes)) {
		all.Go(func() error {
			_, err := quiet.Ask(ctx, d.Nodes, st.Nodes[id].Peer(), attempt)
			switch {
			case err == nil:
				return nil
			case attempt == 0 || errors.Is(err, noderpc.ErrUnknown): // as one answers that is starting
				return fmt.Errorf("%s is not serving, and a resize needs every node: start it, or evict it with `sluice nodes evict %s`", id, id)
			}
			return fmt.Errorf("%s has not paused: %w", id, err)
		})
	}
	return all.Wait()
}

// copy seals the shards and brings each its parcels.
func (d *Driver) copy(ctx context.Context, z machine.Resize, groups int) error {
	known, err := d.attempts(ctx, groups)
	if err != nil {
		return err
	}
	if slices.Contains(known, machine.Attempts{Latest: z.Attempt, Shards: z.To}) {
		return nil // one has switched: the meta group was recovered from a node that had not heard so
	}
	if err := d.tell(ctx, groups, z.Seal()); err != nil {
		return err
	}
	var pairs [][2]telemetry.ShardID
	for step := range z.To { // so that those of one moment are of different shards
		for source := range telemetry.ShardID(z.From) {
			target := (source + telemetry.ShardID(step)) % telemetry.ShardID(z.To)
			if z.Flows(source, target) || source != target && known[source].Digests {
				pairs = append(pairs, [2]telemetry.ShardID{source, target})
			}
		}
	}
	return d.steps(ctx, len(pairs), func(ctx context.Context, i int) error {
		if err := d.carry(ctx, z, pairs[i][0], pairs[i][1]); err != nil {
			return fmt.Errorf("copy from shard %d to shard %d: %w", pairs[i][0], pairs[i][1], err)
		}
		return nil
	})
}

// carry brings one parcel. The target says where it goes on: an earlier driver may have begun.
func (d *Driver) carry(ctx context.Context, z machine.Resize, source, target telemetry.ShardID) error {
	for offset := uint64(0); ; {
		piece, err := d.Shards.Parcel(ctx, z, source, target, offset)
		if err != nil {
			return err
		}
		response, err := d.Shards.Call(ctx, target, z.Deliver(source, piece))
		if err != nil {
			return err
		}
		d.note(func(p *Progress) { p.Bytes += int64(len(piece.Data)) })
		in := wire.NewReader(response)
		if offset = in.Uint(); in.Err() != nil || offset == piece.Size {
			return in.Err()
		}
	}
}

func (d *Driver) tell(ctx context.Context, groups int, request []byte) error {
	return d.each(ctx, groups, func(ctx context.Context, id telemetry.ShardID) error {
		_, err := d.Shards.Call(ctx, id, request)
		return err
	})
}

// each does something for all shards. One that fails does not keep the others from it: they may be sealed.
func (d *Driver) each(ctx context.Context, groups int, do func(context.Context, telemetry.ShardID) error) error {
	errs := make([]error, groups)
	_ = d.steps(ctx, groups, func(ctx context.Context, i int) error { // its errors are those
		errs[i] = do(ctx, telemetry.ShardID(i))
		return nil
	})
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		return errs[i]
	}
	return ctx.Err()
}

// steps does n things, some at a time, until one fails.
func (d *Driver) steps(ctx context.Context, n int, do func(context.Context, int) error) error {
	d.note(func(p *Progress) { p.Done, p.Total = 0, n })
	all, each := errgroup.WithContext(ctx)
	all.SetLimit(shardsAtOnce)
	for i := 0; i < n && each.Err() == nil; i++ {
		all.Go(func() error {
			defer d.note(func(p *Progress) { p.Done++ })
			return do(each, i)
		})
	}
	if err := all.Wait(); err != nil {
		return err
	}
	return ctx.Err() // some may have been left out
}
