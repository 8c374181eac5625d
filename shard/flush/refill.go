package flush

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// fallback describes a database that has lost rows which it had committed: it failed over to a
// replica without the latest ones, or was restored. The leader writes them again from the log. A
// new leader finds out for itself.
type fallback struct {
	on     bool
	have   uint64 // where the database stands
	target uint64 // where it stood; it may have moved on in the log since then
	gapEnd uint64 // of the gap in the database, in the backlog lane
	// Entries behind lostFrom and up to lostTo are not in the log any more; equal
	// when nothing is lost.
	lostFrom, lostTo uint64
	before           time.Time // when the first rows that the log still has were received
	accepted         bool      // an operator lets them go
}

// lost is what is neither in the database nor in the log.
func (fb *fallback) lost(shard telemetry.ShardID, lane telemetry.Lane) *LostError {
	return &LostError{Shard: shard, Lane: lane, From: fb.lostFrom, To: fb.lostTo, Before: fb.before}
}

// LostError says which rows are neither in the database nor in the log.
type LostError struct {
	Shard    telemetry.ShardID
	Lane     telemetry.Lane
	From, To uint64 // log indexes, From exclusive
	// Before is when the first rows were received that are not lost. Those that are lost were
	// received earlier, and after the moment to which the database was restored.
	Before time.Time
}

func (e *LostError) Error() string {
	hint := ""
	if e.From == 0 {
		hint = " as described in docs/guides/backup.md (TimescaleDB needs timescaledb_pre_restore())"
	}
	return fmt.Sprintf("the database has lost the rows of entries %d to %d of shard %d (%s lane, received before %s), and the log no longer has them: restore the database%s, or accept the loss with `sluice shards accept-loss %d`",
		e.From+1, e.To, e.Shard, e.Lane, e.Before.UTC().Format(time.RFC3339Nano), hint, e.Shard)
}

// errTrimmed says that the log has let go of entries while they were read for a refill.
var errTrimmed = errors.New("the log no longer has the entries needed for the refill")

// trimmed takes note of what the log still has: all behind kept. What it has let go of since the
// last look is lost, and an operator has not accepted that. more reports that there is some.
func (fb *fallback) trimmed(kept uint64) (more bool) {
	to := min(kept, fb.target)
	if more = to > fb.have && to > fb.lostTo; more {
		fb.lostFrom, fb.lostTo, fb.accepted = fb.have, to, false
	}
	return more
}

// fallenTo compares what the log knows of a lane with what the database has.
func fallenTo(l *lane, known, have telemetry.Watermarks) fallback {
	if l.lane == telemetry.LaneBacklog {
		lost := gapLost(known, have)
		return fallback{on: lost.Open(), have: lost.From, target: lost.To, gapEnd: have.Gap.To}
	}
	return fallback{on: have.To[l.lane] < known.To[l.lane], have: have.To[l.lane], target: known.To[l.lane]}
}

// fallBack notes that the database has lost rows; false if that is already known.
func (f *Flusher) fallBack(l *lane, fallen fallback) bool {
	fallen.lostFrom, fallen.lostTo = fallen.have, max(fallen.have, min(f.machine.Progress().Kept, fallen.target))
	fallen.before = f.receivedBehind(fallen.lostTo, l.readings(), time.Now())
	f.mu.Lock()
	fb := &l.fallback
	if fb.on && fb.have == fallen.have {
		l.suspect = false
		f.mu.Unlock()
		return false
	}
	*fb = fallen
	lost := fb.lostTo - fb.lostFrom
	for i := range f.lanes {
		f.lanes[i].suspect = &f.lanes[i] != l
	}
	f.mu.Unlock()
	if f.OnFallback != nil {
		f.OnFallback()
	}
	f.node.incidents.Add(1)
	f.node.metrics.fallbacks.Inc()
	f.logger.Error("the database has lost committed rows, rewriting them from the log",
		"lane", l.lane, "have", fallen.have, "committed", fallen.target, "lost_entries", lost)
	for i := range f.lanes {
		f.lanes[i].wake()
	}
	return true
}

// suspectBacklog makes the backlog lane look at once: the gap in the database is
// larger than it should be.
func (f *Flusher) suspectBacklog() {
	l := &f.lanes[telemetry.LaneBacklog]
	f.mu.Lock()
	l.suspect = l.suspect || !l.fallback.on
	f.mu.Unlock()
	l.wake()
}

// forget drops the fallback of a lane, because the database has the rows again or another
// replica leads.
func (f *Flusher) forget(l *lane) {
	f.mu.Lock()
	defer f.mu.Unlock()
	l.fallback, l.suspect = fallback{}, false
}

// refill writes the next range of the lost rows; true means that it should be called again at
// once.
func (f *Flusher) refill(ctx context.Context, l *lane, term uint64) (bool, error) {
	now := f.machine.Progress()
	f.mu.Lock()
	more := l.fallback.trimmed(now.Kept)
	fb := l.fallback
	f.mu.Unlock()
	if more {
		fb.before = f.receivedBehind(fb.lostTo, l.readings(), time.Now())
		f.mu.Lock()
		l.fallback.before = fb.before
		f.mu.Unlock()
	}
	if !fb.on {
		return false, nil
	}
	at := now.Watermarks.To[l.readings()]
	if l.lane == telemetry.LaneBacklog {
		at = fb.target
	}
	r := span{from: fb.have, to: at, gapEnd: fb.gapEnd}
	lost := fb.have < fb.lostTo
	switch {
	case lost && !fb.accepted:
		return f.restored(ctx, l, &fb)
	case lost:
		r.to = min(fb.lostTo, at)
	default:
		r.to = f.machine.Cut(r.from, r.to, f.node.cfg.RowsMax, l.rows)
	}
	_, err := f.write(ctx, l, r, func(b *telemetry.Batch) error {
		if !lost && f.machine.Progress().Kept > r.from {
			return errTrimmed
		}
		b.Term, b.Lost, b.Refill = term, lost, !lost
		if r.to == at && l.lane == telemetry.LaneLive {
			b.Updates, b.Anomalies = f.machine.Everything()
		}
		return nil
	})
	if errors.Is(err, errTrimmed) {
		return true, nil // the next call says what is lost
	}
	if err != nil {
		err = f.uncertain(ctx, l, err)
		return err == nil, err
	}
	f.refilled(l, r.to, at)
	return true, nil
}

// restored looks whether an operator has restored the database, after it was said what it has
// lost. The error says that again.
func (f *Flusher) restored(ctx context.Context, l *lane, fb *fallback) (bool, error) {
	known := f.machine.Progress().Watermarks
	have, err := f.node.shared.Watermarks(ctx, f.id)
	if err != nil {
		return false, fmt.Errorf("%w: %w", errNoAnswer, err)
	}
	if now := fallenTo(l, known, have); now.on && now.have == fb.have {
		return false, fb.lost(f.id, l.lane)
	}
	err = f.look(ctx, l, nil)
	return err == nil, err
}

func (f *Flusher) refilled(l *lane, to, at uint64) {
	done := to >= at
	f.mu.Lock()
	l.fallback.have = to
	if done {
		l.fallback = fallback{}
	}
	f.mu.Unlock()
	if done {
		f.logger.Info("lost database rows rewritten", "lane", l.lane, "committed", at)
		f.Wake()
	}
}

// AcceptLoss gives up rows that neither the database nor the log has any more, so that flushing
// continues. The loss is recorded in the database among the refused rows. The error is
// device.ErrNotFound if nothing is lost.
func (f *Flusher) AcceptLoss() error {
	if l := f.node.local; l != nil {
		return l.AcceptLoss(f.id)
	}
	f.mu.Lock()
	accepted := false
	for i := range f.lanes {
		fb := &f.lanes[i].fallback
		if fb.on && fb.have < fb.lostTo {
			fb.accepted, accepted = true, true
		}
	}
	f.mu.Unlock()
	if !accepted {
		return fmt.Errorf("shard %d has lost nothing: %w", f.id, device.ErrNotFound)
	}
	f.Wake()
	return nil
}

// Lost describes what is lost and not accepted, in all lanes; "" when nothing is.
func (f *Flusher) Lost() string {
	if l := f.node.local; l != nil {
		return l.Lost(f.id)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	var all []string
	for i := range f.lanes {
		l := &f.lanes[i]
		if fb := &l.fallback; fb.on && fb.have < fb.lostTo && !fb.accepted {
			all = append(all, fb.lost(f.id, l.lane).Error())
		}
	}
	return strings.Join(all, "; ")
}
