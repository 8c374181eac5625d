package faults

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

// Wall clocks that are wrong, each node's by another amount, and jump; monotonic
// time goes on. A container has the clock of its machine, so the nodes are builds
// whose clock follows a file, see package clock.

// ErrNoClocks says that there is no binary whose clock can be moved.
var ErrNoClocks = errors.New("clocks cannot be moved: name a binary built with -tags mutations")

const (
	clockMost  = 10 * time.Minute
	clockJumps = 10
	// clockSlack is how far a time of receipt may be from the right one: nodes put up with 2 s.
	clockSlack = 10 * time.Second
	alarmMax   = 30 * time.Second // until every node's status has an alarm, on a busy machine
)

// clockFile comes before the command of node i.
func (r *Run) clockFile(i int) []string { return []string{"env", clock.Env + "=" + r.clockPath(i)} }

func (r *Run) clockPath(i int) string { return filepath.Join(r.dir, "clock-"+strconv.Itoa(i)) }

// setClock makes a node's clock wrong.
func (r *Run) setClock(i int, off time.Duration) error {
	path := r.clockPath(i)
	if err := vfs.ReplaceFileUnsynced(path, []byte(strconv.FormatInt(off.Milliseconds(), 10)), 0o600); err != nil {
		return fmt.Errorf("move the clock of node %d: %w", i, err)
	}
	return nil
}

func wrongClocks(ctx context.Context, r *Run) error {
	r.strikes()
	for i, off := range []time.Duration{clockMost, -clockMost} {
		if err := r.clockIs(ctx, i, off); err != nil {
			return err
		}
	}
	retry.Wait(ctx, away)
	r.lasts(ctx)
	for k := range clockJumps {
		off := time.Duration(r.rng.Int64N(int64(2*clockMost))) - clockMost
		if err := r.setClock(r.rng.IntN(nodesCount), off); err != nil {
			return err
		}
		if k == clockJumps/2 { // leaders change while clocks disagree
			most, err := r.busiest(ctx)
			if err == nil {
				err = r.kill(most)
			}
			if err == nil {
				err = r.startNodes(most)
			}
			if err != nil {
				return err
			}
		}
		retry.Wait(ctx, r.upTo(time.Second))
	}
	retry.Wait(ctx, away)
	for i := range nodesCount {
		if err := r.setClock(i, 0); err != nil {
			return err
		}
	}
	r.note = fmt.Sprintf("%d jumps", clockJumps+2)
	return nil
}

// wrongClock moves the clock of one node. What its clients send has to be dated as if it were right.
func wrongClock(ctx context.Context, r *Run) error {
	r.strikes()
	victim := r.rng.IntN(nodesCount)
	const year = 365 * 24 * time.Hour
	for _, off := range []time.Duration{year, -15 * time.Minute, -time.Since(time.Unix(0, 0))} {
		if err := r.clockIs(ctx, victim, off); err != nil {
			return err
		}
		if err := r.datedRight(ctx, victim); err != nil {
			return fmt.Errorf("a clock is off by %v: %w", off.Round(time.Minute), err)
		}
	}
	r.lasts(ctx)
	if err := r.setClock(victim, 0); err != nil {
		return err
	}
	return r.alarmed(ctx, victim, "clock", false)
}

// clockIs makes a node's clock wrong and waits until the others say so: without that the fault
// would prove nothing.
func (r *Run) clockIs(ctx context.Context, node int, off time.Duration) error {
	if err := r.setClock(node, off); err != nil {
		return err
	}
	what := "ahead"
	if off < 0 {
		what = "behind"
	}
	if time.Now().Add(off).Year() < 1990 {
		what = "not been set"
	}
	return r.alarmed(ctx, node, what, true)
}

// datedRight sends a reading without and one with a time through a node.
func (r *Run) datedRight(ctx context.Context, node int) error {
	cl, err := r.Cluster.Nodes()[node].Client()
	if err != nil {
		return err
	}
	defer cl.Close()
	const device = "dated"
	now := time.Now()
	lines := fmt.Appendf(nil, `{"device_id":%q,"sensors":{"untimed":1}}`+"\n"+`{"device_id":%q,"timestamp":%d,"sensors":{"timed":1}}`, device, device, now.UnixMilli())
	if _, err := cl.Publish(ctx, lines, ""); err != nil {
		return err
	}
	d, err := cl.Device(ctx, device)
	if err != nil {
		return err
	}
	for _, at := range []v1.Time{d.LastSeen, d.Latest[0].Time, d.Latest[len(d.Latest)-1].Time} {
		if off := time.UnixMicro(int64(at)).Sub(now); off.Abs() > clockSlack {
			return fmt.Errorf("a reading sent just now through %s is dated %v off: %+v", r.Cluster.Nodes()[node].ID, off.Round(time.Second), d)
		}
	}
	return nil
}

// alarmed waits until the status of every other node has an alarm about a node that says what, or
// has none any more.
func (r *Run) alarmed(ctx context.Context, node int, what string, want bool) error {
	about := "node " + r.Cluster.Nodes()[node].ID + ":"
	for i, n := range r.Cluster.Nodes() {
		if i == node {
			continue
		}
		cl, err := n.Client()
		if err != nil {
			return err
		}
		var st v1.Status
		for end := time.Now().Add(alarmMax); ; retry.Wait(ctx, 100*time.Millisecond) {
			st, err = cl.Status(ctx)
			if err == nil && want == slices.ContainsFunc(st.Alarms, func(a string) bool { return strings.HasPrefix(a, about) && strings.Contains(a, what) }) {
				break
			}
			if time.Now().After(end) || ctx.Err() != nil {
				cl.Close()
				return fmt.Errorf("status of %s: an alarm %q ... %q is %t, want %t; %q: %w", n.ID, about, what, !want, want, st.Alarms, err)
			}
		}
		cl.Close()
	}
	return nil
}
