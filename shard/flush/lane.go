package flush

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// lateIntervals is for how many intervals the late lane gathers rows. They are late
	// anyway, and fewer, larger batches open fewer chunks.
	lateIntervals = 5
	// checkInterval is how often an idle leader looks whether the database still
	// has what was committed.
	checkInterval = 30 * time.Second
)

// lane is what the leader knows about one lane of a shared database. Its fields belong to its
// goroutine, except signal, leading and those that mu guards.
type lane struct {
	lane    telemetry.Lane
	signal  chan struct{}
	leading atomic.Bool   // at the lane's last pass
	since   time.Time     // when the rows now pending began to wait
	retry   time.Duration // pause after an error
	checked time.Time     // when the database was last heard to have what it should
	// incidents is Node.incidents at the last check.
	incidents uint64
	// caughtUp is when the live lane last had nothing to write, or wrote all.
	caughtUp time.Time
	devices  deviceRows
	repeats  *gapRepeats // of the backlog lane
	window   windowState
	complete completeness

	// Guarded by the flusher's mu: others look at it.
	fallback fallback
	suspect  bool // another lane has fallen back: look at once
}

// readings is the lane of the readings that this one writes: the backlog has live ones.
func (l *lane) readings() telemetry.Lane {
	if l.lane == telemetry.LaneBacklog {
		return telemetry.LaneLive
	}
	return l.lane
}

func (l *lane) wake() {
	select {
	case l.signal <- struct{}{}:
	default:
	}
}

// runLane flushes one lane until the shard closes.
func (f *Flusher) runLane(ctx context.Context, l *lane) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.signal:
		}
		switch err := f.flushLane(ctx, l); {
		case err == nil || ctx.Err() != nil:
			if l.retry > 0 {
				f.node.incidents.Add(1)
			}
			l.retry = 0
		case f.replica.Leading() == 0:
			f.logger.Debug("leadership moved during a flush", "err", err)
			l.wake()
		default:
			f.pause(ctx, &l.retry, err)
			l.wake()
		}
	}
}

// flushLane commits what is due to the database, as the leader.
func (f *Flusher) flushLane(ctx context.Context, l *lane) error {
	f.fillWindow(ctx, l)
	if err := f.answers(ctx, l); err != nil {
		return err
	}
	for ctx.Err() == nil {
		term := f.replica.Leading()
		l.leading.Store(term > 0)
		if term == 0 {
			f.forget(l)
			l.caughtUp = time.Time{}
			l.devices, l.repeats = deviceRows{}, nil
			f.fillWindow(ctx, l) // empties it
			return nil
		}
		if err := f.claim(ctx, term); err != nil {
			return err
		}
		if refilling, err := f.refill(ctx, l, term); err != nil || refilling {
			if err != nil {
				return err
			}
			continue
		}
		now := time.Now()
		if l.lane == telemetry.LaneLive && l.caughtUp.IsZero() {
			l.caughtUp = f.waitingSince(now)
		}
		if err := f.sweepDevices(ctx, l, term, now); err != nil {
			return err
		}
		f.noteComplete(ctx, l, term, now)
		if due, err := f.flushDue(ctx, l, term, now); err != nil {
			return err
		} else if !due {
			return f.check(ctx, l)
		}
	}
	return nil
}

// flushDue writes the next range or window of a lane, if one is due.
func (f *Flusher) flushDue(ctx context.Context, l *lane, term uint64, now time.Time) (due bool, err error) {
	if f.usesWindow(l, now) {
		if !f.windowDue(l, term, now) {
			return false, nil
		}
		return true, f.flushWindow(ctx, l, term)
	}
	r, due := f.laneDue(l, now)
	if !due {
		return false, nil
	}
	if err := f.flushRange(ctx, l, term, r); err != nil {
		return true, err
	}
	l.since = time.Time{}
	if r.last {
		l.caughtUp = now
	}
	return true, nil
}

// errNoAnswer wraps errors of a database that does not even tell its watermarks. The cause is
// not in this shard, so another one may find out that the database is back.
var errNoAnswer = errors.New("database still unreachable")

// answers asks a database that has failed for its watermarks, before another batch is gathered.
// With a long backlog a batch is 100,000 rows read from the log. While the database is away,
// every shard would do that at every attempt for nothing.
func (f *Flusher) answers(ctx context.Context, l *lane) error {
	term := f.replica.Leading()
	if l.retry == 0 || term == 0 {
		return nil
	}
	if err := f.claim(ctx, term); err != nil {
		return err
	}
	if _, err := f.node.shared.Watermarks(ctx, f.id); err != nil {
		return fmt.Errorf("%w: %w", errNoAnswer, err)
	}
	f.node.answered()
	return nil
}

func (f *Flusher) claim(ctx context.Context, term uint64) error {
	if f.Claim == nil {
		return nil
	}
	if err := f.Claim(ctx, term); err != nil {
		return fmt.Errorf("%w: %w", errNoAnswer, err)
	}
	return nil
}

// Recheck makes all lanes compare the watermarks of the database with the log at once. It does not block.
func (f *Flusher) Recheck() {
	f.mu.Lock()
	for i := range f.lanes {
		f.lanes[i].suspect = true
	}
	f.mu.Unlock()
	f.Wake()
}

// errDeposed stops a batch that may contain entries of the next leader. The database would take them for part of this leader's timeline.
var errDeposed = errors.New("another replica has become the leader")

// Refilling reports whether one lane is being refilled. Then nothing new is flushed, and the log
// keeps what it has, because the refill still needs it.
func (f *Flusher) Refilling() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range f.lanes {
		if f.lanes[i].fallback.on {
			return true
		}
	}
	return false
}

// refills reports whether the lane is being refilled.
func (f *Flusher) refills(l *lane) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return l.fallback.on
}

// laneDue reports the range of a lane that should be flushed now.
func (f *Flusher) laneDue(l *lane, now time.Time) (span, bool) {
	if l.lane == telemetry.LaneBacklog {
		return f.backlogDue(l)
	}
	interval, rowsMax := f.node.cfg.Interval, f.node.cfg.RowsMax
	p := f.machine.Progress()
	rows, from, to := p.Rows[l.lane], p.Watermarks.To[l.lane], p.Last
	if l.lane == telemetry.LaneLate {
		// Only what has rows moves this watermark.
		// Live rows go before: what was sent again late may equal one of them.
		interval, rowsMax, to = interval*lateIntervals, min(rowsMax, f.node.pace.lateRows(now)), max(from, min(p.LastLate, p.Watermarks.Low()))
	}
	if to == from || l.caughtUp.IsZero() {
		l.caughtUp = now
	}
	if to == from || f.Refilling() || f.node.held() {
		l.since = time.Time{}
		return span{}, false
	}
	switch {
	case !l.since.IsZero():
	case l.lane == telemetry.LaneLive:
		l.since = f.node.stagger.liveBeat(now, interval, f.id)
	default:
		l.since = beat(now, interval)
	}
	if rows < uint64(rowsMax) && now.Sub(l.since) < interval && max(from, p.Durable) >= f.hurry.Load() {
		return span{}, false
	}
	r := span{from: from, to: to}
	if l.lane == telemetry.LaneLive {
		r.gapEnd = f.gapEnd(l, p, now)
	}
	begin, _ := r.rows(l.lane)
	r.to = f.machine.Cut(begin, to, rowsMax, l.rows)
	r.last = r.to == to
	return r, true
}

// beat is the latest multiple of an interval. Lanes that count from there are due together, in
// all shards of a node, and share a transaction. It is computed as a difference to now, which
// keeps the monotonic clock, so that setting the wall clock back does no harm.
func beat(now time.Time, interval time.Duration) time.Time {
	return now.Add(-time.Duration(now.UnixNano() % int64(interval)))
}

func (l *lane) rows(b *machine.Block) int { return b.Weight(l.readings()) }

// flushRange writes one range of a lane and records it in the log.
func (f *Flusher) flushRange(ctx context.Context, l *lane, term uint64, r span) error {
	var updates []telemetry.DeviceUpdate
	repeats, err := f.write(ctx, l, r, func(b *telemetry.Batch) error {
		b.Term = term
		switch {
		case l.lane == telemetry.LaneBacklog:
			b.Repeating = f.repeating(l, r.gapEnd)
		case l.lane != telemetry.LaneLive:
		case f.machine.ResizedIn(r.from, r.to): // if the database has just lost the devices that arrive, no other shard has them any more
			b.Updates, b.Anomalies = f.machine.Everything()
		default:
			b.Updates, b.Anomalies = f.machine.Changes()
			if l.devices.term == term {
				updates = l.devices.filter(b.Updates, time.Now())
				b.Updates = updates
			}
		}
		return nil
	})
	if err != nil {
		return f.uncertain(ctx, l, err)
	}
	l.devices.written(updates)
	f.node.metrics.repeats.Add(float64(repeats))
	if l.lane == telemetry.LaneBacklog {
		return f.record(ctx, l, r.drained(), repeats)
	}
	at := f.machine.Progress().Watermarks
	at.To[l.lane] = r.to
	if r.gapEnd > 0 {
		f.node.metrics.gaps.Inc()
		f.logger.Info("the database is lagging: writing new rows first", "backlog_from", r.from, "backlog_to", r.gapEnd)
		at.Gap = telemetry.Gap{From: r.from, To: r.gapEnd}
	}
	return f.record(ctx, l, at, repeats)
}

// turnOf returns the turns that a lane waits for.
func (f *Flusher) turnOf(l *lane) chan struct{} {
	switch l.lane {
	case telemetry.LaneLate:
		return f.node.late
	case telemetry.LaneBacklog:
		return f.node.backlog
	}
	return f.node.any
}

// write gathers and writes a range when it is the lane's turn. complete adds what
// is not in the blocks. repeats counts the rows that are left out because an equal one is stored.
func (f *Flusher) write(ctx context.Context, l *lane, r span, complete func(*telemetry.Batch) error) (repeats int, err error) {
	kind := f.turnOf(l)
	if l.lane == telemetry.LaneLive {
		defer f.node.pace.begins()()
		groups, _ := f.node.stagger.groups(time.Now(), f.node.cfg.Interval)
		f.node.rowWrites.add(groups)
		defer f.node.rowWrites.add(-groups)
	}
	if err := f.turn(ctx, kind); err != nil {
		return 0, err
	}
	defer func() { <-kind }()
	if l.lane == telemetry.LaneLate {
		f.node.pace.calm(ctx, f.node.cfg.Interval)
	}
	start := time.Now()
	b, err := f.gather(l, r)
	if err != nil {
		return 0, fmt.Errorf("gather rows %d..%d: %w", r.from, r.to, err)
	}
	if err := complete(b); err != nil {
		return 0, err
	}
	if b.Term > 0 && f.machine.Progress().Term > b.Term {
		return 0, errDeposed
	}
	if slices.ContainsFunc(b.Rows, func(r telemetry.Row) bool { return r.Again }) {
		b.Rows = unique(b.Rows, func(*telemetry.Row) { repeats++ })
	}
	if l.lane == telemetry.LaneLate {
		byDay(b.Rows)
	}
	known := 0
	b.Known = func(rows int) { known = rows }
	if err := f.node.shared.Write(ctx, b); err != nil {
		return 0, err
	}
	f.node.answered()
	took := time.Since(start)
	f.node.metrics.flushed(len(b.Rows), took)
	switch l.lane {
	case telemetry.LaneLate:
		f.node.metrics.late.Add(float64(len(b.Rows)))
		f.node.pace.weigh(time.Now(), f.node.cfg.Interval)
		f.node.pace.late(len(b.Rows), took, f.node.cfg.Interval)
		f.node.pace.rest(ctx, min(took, f.node.cfg.GapAfter)) // a longer write has waited for a lock
	case telemetry.LaneBacklog:
		f.node.metrics.backlog.Add(float64(len(b.Rows)))
	default:
		f.node.stagger.wrote(time.Now(), f.node.cfg.Interval, f.id, len(b.Rows)+len(b.Changes))
		if len(b.Rows) > 0 {
			f.node.pace.wrote(time.Now())
			f.node.pace.liveRows.Add(int64(len(b.Rows)))
		}
	}
	return repeats + known, nil
}

// gather makes the batch of a range.
func (f *Flusher) gather(l *lane, r span) (*telemetry.Batch, error) {
	readings := l.readings()
	var blocks []*machine.Block
	messages := uint64(0)
	for p := range f.machine.Blocks(r.rows(l.lane)).All() {
		messages += p.Messages(readings)
		if p.Brings(readings) {
			blocks = append(blocks, p)
		}
	}
	want := lanes(1 << readings)
	b, err := f.batch(nil, r.from, r.to, blocks, want, nil)
	if err != nil {
		return nil, err
	}
	b.Lane, b.GapEnd, b.Messages = l.lane, r.gapEnd, messages
	b.Deleted = f.machine.DeletedRangesByDevice(b.Devices)
	b.Sources = func(rows []int, give func(int, *telemetry.Source) error) error {
		return f.sources(b, blocks, want, rows, give)
	}
	return b, nil
}

// uncertain finds out what became of a write that failed, by the watermarks in the database. It
// returns nil if that explains the failure: the database is ahead of the log, or has lost rows.
func (f *Flusher) uncertain(ctx context.Context, l *lane, cause error) error {
	err := f.look(ctx, l, cause)
	if err == nil || errors.Is(err, cause) {
		return err
	}
	return errors.Join(cause, err)
}

// look compares the lane's watermarks in the database with those in the log, and acts on the
// difference. cause is the error that gave reason to look, or nil. It is returned if there is
// no difference. What the log does not know yet is believed only after a commit that the
// standbys have confirmed: the log lets go of it.
func (f *Flusher) look(ctx context.Context, l *lane, cause error) error {
	known := f.machine.Progress().Watermarks // before the database is asked: it may only have more
	have, err := f.node.shared.Watermarks(ctx, f.id)
	if err != nil {
		return fmt.Errorf("check the watermarks of shard %d: %w", f.id, err)
	}
	if l.news(known, have) || f.refills(l) {
		if have, err = f.node.shared.Confirm(ctx, f.id); err != nil {
			return fmt.Errorf("log truncation is waiting for the standbys: %w", err)
		}
	}
	last, readings := f.machine.Progress().Applied, l.readings()
	if at := have.To[readings]; at > last {
		return errors.Join(fmt.Errorf("the database holds the %s lane of shard %d up to %d, beyond its log's %d: a copy of this cluster writes to it, or this replica is no longer the leader", readings, f.id, at, last), cause)
	}
	if fallen := fallenTo(l, known, have); fallen.on {
		if f.fallBack(l, fallen) {
			return nil
		}
		return cause
	}
	l.checked = time.Now()
	f.forget(l)
	if gapLost(known, have).Open() {
		f.suspectBacklog()
	}
	if !l.news(known, have) {
		return cause
	}
	return f.record(ctx, l, have, 0)
}

// news reports whether the database has more of the lane than the log knows.
func (l *lane) news(known, have telemetry.Watermarks) bool {
	all, ok := known.Union(have)
	readings := l.readings()
	return !ok || all.To[readings] != known.To[readings] || readings == telemetry.LaneLive && all.Gap != known.Gap
}

// check looks now and then whether a database that gets nothing new still has
// what it had.
func (f *Flusher) check(ctx context.Context, l *lane) error {
	at := f.machine.Progress().Watermarks
	f.mu.Lock()
	used, suspect := at.To[l.readings()] > 0, l.suspect
	if l.lane == telemetry.LaneBacklog {
		used = suspect || at.Gap.Open()
	}
	if !used {
		l.suspect = false
	}
	f.mu.Unlock()
	incidents := f.node.incidents.Load()
	if !used || !suspect && incidents == l.incidents && time.Since(l.checked) < checkInterval {
		return nil
	}
	l.incidents = incidents
	l.checked = time.Now()
	err := f.look(ctx, l, nil)
	if err != nil {
		l.checked = time.Time{}
	}
	return err
}

// record tells all replicas, by an entry in the log, what the database has of the lane, and how many rows were left
// out because it had equal ones.
func (f *Flusher) record(ctx context.Context, l *lane, at telemetry.Watermarks, repeats int) error {
	readings, gap := l.readings(), at.Gap
	if readings != telemetry.LaneLive {
		gap = telemetry.Gap{}
	}
	entry := machine.FlushedEntry(readings, at.To[readings], gap)
	if repeats > 0 && f.machine.NamesKnown() {
		entry = machine.FlushedKnownEntry(readings, at.To[readings], gap, uint64(repeats))
	}
	if _, err := f.replica.Call(ctx, entry); err != nil {
		return fmt.Errorf("record %s watermark %d: %w", l.lane, at.To[readings], err)
	}
	l.checked = time.Now()
	return nil
}
