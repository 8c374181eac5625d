package flush

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/tick"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store/window"
	"github.com/sluice-iot/sluice/telemetry"
)

// With a batch window, the live lane holds rows back and writes them once per window, see DESIGN.md.
const (
	// runRowsDefault takes 20 MB while it is sorted, and is the most that a query has to search in unsorted blocks.
	runRowsDefault = 250_000
	// runsMax bounds a transaction and the buffer's file, to 32 million rows and 800 MB by default.
	runsMax = 128
	// windowReserve is the part of a window that is left for waiting for the node's turn, and for writing.
	windowReserve = 8
	// lateShare ends a window early if the late rows behind it are more than this part of its own, as during an import.
	lateShare = 4
)

// windowState belongs to the live lane.
type windowState struct {
	term      uint64
	from, to  uint64    // the range in the buffer
	rows      uint64    // of that range, including deleted ones
	since     time.Time // when the oldest row began to wait; zero if none waits
	caughtUp  time.Time // when the latest window that had all waiting rows was closed
	suspended time.Time // the buffer has failed, and is not used before this time
}

// BatchWindow returns how long live rows are held back, or 0.
func (f *Flusher) BatchWindow() time.Duration {
	if store := f.node.shared; store != nil && f.Window != nil {
		return store.BatchWindow()
	}
	return 0
}

func (f *Flusher) usesWindow(l *lane, now time.Time) bool {
	return l.lane == telemetry.LaneLive && f.BatchWindow() > 0 && !now.Before(l.window.suspended)
}

func (n *Node) runRows() int {
	if n.sized {
		return runRowsDefault
	}
	return n.cfg.RowsMax
}

// fillWindow sorts the waiting rows into full runs. It needs no database, so that queries stay fast after an outage.
func (f *Flusher) fillWindow(ctx context.Context, l *lane) {
	for f.usesWindow(l, time.Now()) && ctx.Err() == nil {
		p := f.alignWindow(l, f.replica.Leading())
		w := &l.window
		if w.term == 0 || p.Rows[telemetry.LaneLive] < w.rows+uint64(f.node.runRows()) || len(f.Window.Runs()) == runsMax {
			return
		}
		if err := f.addRun(ctx, l, p.Last); err != nil {
			return // the flush of the window reports it
		}
	}
}

// alignWindow empties the buffer unless it begins at the watermark and belongs to the term.
func (f *Flusher) alignWindow(l *lane, term uint64) machine.Progress {
	p := f.machine.Progress()
	w := &l.window
	if from := p.Watermarks.To[telemetry.LaneLive]; w.term != term || w.from != from {
		f.Window.Reset()
		*w = windowState{term: term, from: from, to: from, caughtUp: w.caughtUp}
	}
	return p
}

// addRun appends the next entries up to an index to the buffer.
func (f *Flusher) addRun(ctx context.Context, l *lane, upTo uint64) error {
	if err := f.turn(ctx, f.node.sorting); err != nil {
		return err
	}
	defer func() { <-f.node.sorting }()
	w := &l.window
	to := f.machine.Cut(w.to, upTo, f.node.runRows(), l.rows)
	blocks := f.liveBlocks(w.to, to)
	b, err := f.batch(background.Steady(), w.to, to, blocks, liveLane, nil)
	if err != nil {
		return fmt.Errorf("gather rows %d..%d: %w", w.to, to, err)
	}
	defer f.node.memory.give(b.Rows)
	if err := f.Window.Append(b); err != nil {
		f.suspendWindow(l, err)
		return err
	}
	w.to = to
	for _, p := range blocks {
		w.rows += uint64(p.Rows(telemetry.LaneLive))
	}
	return nil
}

func (f *Flusher) liveBlocks(from, to uint64) []*machine.Block {
	blocks := slices.Collect(f.machine.Blocks(from, to).All())
	return slices.DeleteFunc(blocks, func(p *machine.Block) bool { return !p.Brings(telemetry.LaneLive) })
}

// suspendWindow returns to ordinary flushes for a while. They need no disk space, and free that of the log.
func (f *Flusher) suspendWindow(l *lane, cause error) {
	f.logger.Warn("cannot use the batch window, writing rows without it", "err", cause, "for", f.BatchWindow())
	f.Window.Reset()
	l.window = windowState{suspended: time.Now().Add(f.BatchWindow())}
}

// windowDue reports whether the window should be written now.
func (f *Flusher) windowDue(l *lane, term uint64, now time.Time) bool {
	p := f.alignWindow(l, term)
	w := &l.window
	if p.Last == w.from || f.Refilling() || f.node.held() {
		return false
	}
	if w.since.IsZero() {
		w.since = f.waitingSince(now)
		if w.since.Before(w.caughtUp) { // it was on its way when the shard had its turn
			w.since = w.caughtUp
		}
	}
	length := f.BatchWindow()
	if w.from < f.hurry.Load() || len(f.Window.Runs()) == runsMax || !now.Before(f.nextTurn(w.since, length-length/windowReserve)) {
		return true
	}
	live, late := p.Rows[telemetry.LaneLive], p.Rows[telemetry.LaneLate]
	lateWaits := p.Durable >= w.from && late >= max(uint64(f.node.runRows()), live/lateShare)
	return (live == 0 || lateWaits) && now.Sub(w.since) >= f.node.cfg.Interval
}

// flushWindow writes the waiting rows in one transaction, and records that in the log.
func (f *Flusher) flushWindow(ctx context.Context, l *lane, term uint64) error {
	inTerm, stop := f.whileLeading(ctx, term)
	defer stop()
	if err := f.turn(inTerm, f.node.windows); err != nil {
		return context.Cause(inTerm)
	}
	f.writingWindow.Store(true)
	defer f.writingWindow.Store(false)
	defer func() { <-f.node.windows }()
	f.node.windowWrites.add(1)
	defer f.node.windowWrites.add(-1)
	start := time.Now()
	w := &l.window
	last := f.machine.Progress().Last
	for w.to < last && len(f.Window.Runs()) < runsMax && inTerm.Err() == nil {
		if err := f.addRun(ctx, l, last); err != nil {
			return err
		}
	}
	flush := f.windowFlush(w)
	if f.machine.Progress().Term > term || inTerm.Err() != nil {
		return errDeposed
	}
	if err := f.node.shared.WriteWindow(inTerm, flush); err != nil {
		if inTerm.Err() != nil {
			return context.Cause(inTerm) // the next term begins by reading the watermarks
		}
		if errors.Is(err, window.ErrUnreadable) {
			f.suspendWindow(l, err)
		}
		return f.uncertain(ctx, l, err)
	}
	f.node.answered()
	f.node.metrics.flushed(int(w.rows), time.Since(start))
	f.node.metrics.repeats.Add(float64(flush.Duplicates()))
	if l.devices.term == term {
		l.devices.written(flush.Head.Updates)
	}
	if w.to == last {
		w.caughtUp = start
	}
	at := f.machine.Progress().Watermarks
	at.To[telemetry.LaneLive] = w.to
	return f.record(ctx, l, at, flush.Duplicates())
}

// whileLeading returns a context that ends with a term. A window takes long, and one that can no longer commit would keep
// the node's other shards from their turns.
func (f *Flusher) whileLeading(ctx context.Context, term uint64) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for f.replica.Leading() == term {
			if retry.Sleep(ctx, tick.Until(tick.AtRest)) != nil {
				return
			}
		}
		cancel(errDeposed)
	})
	return ctx, func() {
		cancel(nil)
		watcher.Wait()
	}
}

// WritingWindow reports whether a change of leader would abort the write of a batch window.
func (f *Flusher) WritingWindow() bool { return f.writingWindow.Load() }

func (f *Flusher) windowFlush(w *windowState) *window.Flush {
	head := &telemetry.Batch{Namespace: device.Namespace, Shard: f.id, From: w.from, To: w.to, Term: w.term}
	if f.machine.ResizedIn(w.from, w.to) { // see flushRange
		head.Updates, head.Anomalies = f.machine.Everything()
	} else {
		head.Updates, head.Anomalies = f.machine.Changes()
	}
	flush := &window.Flush{Head: head, Runs: f.Window.Runs(), Since: w.since, PartRows: f.node.cfg.RowsMax}
	if f.machine.LatestDeletion() > w.from {
		flush.Deleted = func(id string) window.Deletion {
			d, _ := f.machine.Deletion(id)
			return window.Deletion{Index: d.Index, Ranges: f.machine.DeletedRanges(id)}
		}
	}
	flush.Prepare = func(part *telemetry.Batch) {
		if slices.ContainsFunc(part.Rows, func(r telemetry.Row) bool { return r.Again }) {
			part.Rows = unique(part.Rows, func(r *telemetry.Row) { flush.Omit(part, r) })
		}
		part.Deleted = f.machine.DeletedRangesByDevice(part.Devices)
		part.Sources = func(rows []int, give func(int, *telemetry.Source) error) error {
			return f.sources(part, f.liveBlocks(head.From, head.To), liveLane, rows, give)
		}
	}
	return flush
}
