package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const (
	watchEvery = 500 * time.Millisecond
	// stuckMax is how long nothing may be able to go on: longer than a node takes to restart.
	stuckMax = 2 * time.Minute
	// leadersMax is how long no leadership may move; a node hands two over every two seconds.
	leadersMax = 20 * time.Second
)

// moveWatch follows what the cluster moves by itself, and shows how far that is.
type moveWatch struct {
	*progress.Meter
	cl        *client.Client
	plan      v1.Rebalance // the latest
	seen      int          // moves that were seen
	seenBytes int64        // of these
}

func newMoveWatch(cl *client.Client, quiet bool) *moveWatch {
	return &moveWatch{Meter: progress.Start(quiet, "moving replicas"), cl: cl}
}

func (w *moveWatch) summary() string {
	if w.seen == 0 {
		return "no moves needed"
	}
	return fmt.Sprintf("%d moves, about %s, in %v", w.seen, output.Size(w.seenBytes), time.Since(w.Began).Round(time.Second))
}

// until looks at the plan again and again. It bears with a cluster that does not answer for a while.
func (w *moveWatch) until(ctx context.Context, done func() (bool, error)) error {
	for answered := time.Now(); ; {
		plan, err := w.cl.Rebalance(ctx, v1.RebalanceQuery{})
		var problem *client.Error
		switch {
		case err == nil:
			w.plan, answered = plan, time.Now()
			if ok, err := done(); ok || err != nil {
				return err
			}
		case ctx.Err() != nil:
		case errors.As(err, &problem) && problem.Status < http.StatusInternalServerError, time.Since(answered) > stuckMax:
			return err
		default:
			w.Set(0, 0, "waiting for a response: "+err.Error())
		}
		if !retry.Wait(ctx, watchEvery) {
			return errors.New("interrupted: the operation continues in the background, and it is safe to repeat the command")
		}
	}
}

// moves waits until none is left, or check, which may be nil, fails.
func (w *moveWatch) moves(ctx context.Context, check func(*v1.Rebalance) error) error {
	w.Step("moving replicas")
	left, leftBytes, able := 0, int64(0), time.Now()
	return w.until(ctx, func() (bool, error) {
		if check != nil {
			if err := check(&w.plan); err != nil {
				return false, err
			}
		}
		if more := len(w.plan.Moves) - left; more > 0 {
			w.seen, w.seenBytes = w.seen+more, w.seenBytes+max(0, w.plan.Bytes-leftBytes)
		}
		left, leftBytes = len(w.plan.Moves), w.plan.Bytes
		note := fmt.Sprintf("%d of %d, %s to go", w.seen-left, w.seen, output.Size(leftBytes))
		if why := obstacle(&w.plan); why == "" {
			able = time.Now()
		} else if note += "; " + why; time.Since(able) > stuckMax {
			return false, fmt.Errorf("no progress for %v, with %d moves left: %s: see sluice status; the cluster resumes automatically when it can", stuckMax, left, why)
		}
		w.Set(int64(w.seen-left), int64(w.seen), note)
		return left == 0 && len(w.plan.Joining) == 0, nil
	})
}

// obstacle says why nothing can move, "" if something can or nothing has to.
func obstacle(plan *v1.Rebalance) string {
	switch {
	case slices.ContainsFunc(plan.Moves, func(m v1.PlannedMove) bool { return m.State != v1.MoveWaiting }):
		return ""
	case len(plan.Moves) > 0:
		return plan.Moves[0].Why
	case len(plan.Joining) > 0:
		return join(plan.Joining, ", ") + " is running but has not joined yet"
	}
	return ""
}

// leaders waits until all shards are led where they should be, or that gets no better.
func (w *moveWatch) leaders(ctx context.Context) error {
	w.Step("balancing leaders")
	total, fewest, better := w.plan.Leaders, w.plan.Leaders, time.Now()
	return w.until(ctx, func() (bool, error) {
		left := w.plan.Leaders
		if total = max(total, left); left < fewest {
			fewest, better = left, time.Now()
		}
		w.Set(int64(total-left), int64(total), fmt.Sprintf("%d to go", left))
		return left == 0 || time.Since(better) > leadersMax, nil
	})
}
