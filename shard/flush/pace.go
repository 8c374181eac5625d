package flush

import (
	"context"
	"sync/atomic"
	"time"
)

const (
	// lateRowsMax bounds a transaction of the late lane while no live rows flow.
	lateRowsMax = 20_000
	// lateRowsMin is how small batches of the late lane become while live rows flow. In
	// smaller ones, the fixed cost of a transaction is higher than that of its rows.
	lateRowsMin = 2_000
	// lateTakesMax is how long a batch of the late lane should take while live rows
	// flow, or an eighth of the interval if that is less. It can delay a live flush by no
	// more than that.
	lateTakesMax = 200 * time.Millisecond
	// lateRest is how long the late lane of a node rests after a batch, as a
	// multiple of the time that took, while live rows flow.
	lateRest = 2
	// liveFlow is for how long live rows flow after the last one.
	liveFlow = 5 * time.Second
	// beatShare is the part of an interval after a beat that belongs to the live
	// lanes, whether they have begun to write or not.
	beatShare = 8
	// calmMax is how many intervals the late lane waits for a calm moment, so that live
	// lanes that never pause do not hold it up for ever.
	calmMax = 2
	// calmLook is how often it looks whether the live lanes are done.
	calmLook = 10 * time.Millisecond
	// suspension is how long pacing stays off after Flusher.Expedite. It exceeds the
	// retry interval of a resize.
	suspension = 10 * time.Second
)

// pace keeps the late lanes of a node out of the way of its live lanes: they write between the
// beats, and only as much as can be done by the next one.
type pace struct {
	busy   atomic.Int32              // live lanes that gather, wait or write
	liveAt atomic.Pointer[time.Time] // when a live lane last wrote; nil: never
	rows   atomic.Int64              // of the next late batch, about; 0: lateRowsMin
	took   atomic.Int64              // time.Duration of the last late batch
	resume atomic.Pointer[time.Time] // end of the latest suspension, or nil

	liveRows atomic.Int64 // since weighed
	weighed  atomic.Int64 // in Unix nanoseconds
	light    atomic.Bool  // live rows leave the database nearly idle
}

// begins counts a live batch; the function it returns ends it.
func (p *pace) begins() (ends func()) {
	p.busy.Add(1)
	return func() { p.busy.Add(-1) }
}

// wrote notes that live rows flow.
func (p *pace) wrote(now time.Time) { p.liveAt.Store(&now) }

// weigh follows a late batch. Live rows are light if an interval has fewer than the smallest late batch.
func (p *pace) weigh(now time.Time, interval time.Duration) {
	since := now.Sub(time.Unix(0, p.weighed.Load()))
	if since < interval {
		return
	}
	p.weighed.Store(now.UnixNano())
	rows := p.liveRows.Swap(0)
	p.light.Store(since <= liveFlow+calmMax*interval && float64(rows) < lateRowsMin*float64(since)/float64(interval))
}

// flows reports whether live rows flow.
func (p *pace) flows(now time.Time) bool {
	at := p.liveAt.Load()
	return at != nil && now.Sub(*at) <= liveFlow
}

// suspend lets the late lanes write at full speed for a while.
func (p *pace) suspend(now time.Time) {
	resume := now.Add(suspension)
	p.resume.Store(&resume)
}

// applies reports whether the late lanes must give way to the live lanes.
func (p *pace) applies(now time.Time) bool {
	if resume := p.resume.Load(); resume != nil && now.Before(*resume) {
		return false
	}
	return p.flows(now)
}

// lateRows is how many rows the next late batch should have.
func (p *pace) lateRows(now time.Time) int {
	if !p.applies(now) {
		return lateRowsMax
	}
	return int(max(p.rows.Load(), lateRowsMin))
}

// late learns from a late batch how large the next one should be.
func (p *pace) late(rows int, took, interval time.Duration) {
	p.took.Store(int64(took))
	most := min(lateTakesMax, interval/beatShare)
	if p.light.Load() { // it still ends before the next beat, see untilCalm
		most = interval / 2
	}
	was := max(p.rows.Load(), lateRowsMin)
	switch {
	case took > most:
		was /= 2
	case took < most/2 && int64(rows) >= was/2: // that a much smaller batch was fast says nothing
		was += was / 2
	}
	p.rows.Store(min(max(was, lateRowsMin), lateRowsMax))
}

// calm waits until no live lane is at work and the next beat is further away than
// a late batch takes, for calmMax intervals at most.
func (p *pace) calm(ctx context.Context, interval time.Duration) {
	for end := time.Now().Add(calmMax * interval); ; {
		now := time.Now()
		if !p.applies(now) || !now.Before(end) {
			return
		}
		wait := calmLook
		if p.busy.Load() == 0 {
			if wait = p.untilCalm(now, interval); wait == 0 {
				return
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(min(wait, time.Until(end))):
		}
	}
}

// untilCalm is how long to wait because of the last or the next beat; 0: not at all.
func (p *pace) untilCalm(now time.Time, interval time.Duration) time.Duration {
	began := beat(now, interval)
	lead := interval / beatShare // after a beat
	if since := now.Sub(began); since < lead && p.liveAt.Load().Before(began) {
		return lead - since
	}
	takes := min(time.Duration(p.took.Load()), interval/2)
	if next := began.Add(interval); next.Sub(now) < takes {
		return next.Sub(now) + time.Millisecond
	}
	return 0
}

// rest keeps the node's late lanes waiting after a batch while live rows flow.
func (p *pace) rest(ctx context.Context, took time.Duration) {
	if !p.applies(time.Now()) || p.light.Load() {
		return
	}
	select {
	case <-ctx.Done():
	case <-time.After(lateRest * took):
	}
}
