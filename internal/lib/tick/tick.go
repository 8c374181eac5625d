// Package tick makes the periodic loops of a process wake together. Waking a process that sleeps costs ten times what
// most loops do then, so it is how often that happens, not how many loops there are, that decides what an idle node costs.
//
// All ticks of a period fall on its multiples since the process began. Choose periods that are multiples of 50 ms. A loop
// that is quicker than [AtRest] should [Ticker.Rest] while it has nothing to watch.
//
//	t := tick.New(time.Second)
//	defer t.Stop()
//	for {
//		select {
//		case now := <-t.Next():
//		case <-ctx.Done():
//			return
//		}
//	}
package tick

import "time"

var origin = time.Now()

// Until is the time until the next tick of a period: more than 0, and the period at most.
func Until(period time.Duration) time.Duration { return after(time.Now(), period) }

func after(t time.Time, period time.Duration) time.Duration {
	return period - (t.Sub(origin)%period+period)%period // simulated time may be before the origin
}

// AtRest is the period of a loop that rests, and so of a process that does.
const AtRest = 250 * time.Millisecond

// Ticker belongs to one loop. Ticks that pass while the loop works are left out.
type Ticker struct {
	period time.Duration
	timer  *time.Timer
	due    time.Time
	rest   time.Time     // until then it ticks as AtRest
	asked  time.Time     // when Late was called
	worked time.Duration // from then until the loop waited again
}

// New makes a ticker, whose first tick is less than a period away as a rule.
func New(period time.Duration) *Ticker {
	wait := Until(period)
	return &Ticker{period: period, timer: time.NewTimer(wait), due: time.Now().Add(wait)}
}

// Next is where the next tick comes. One that the loop has not taken, because it had something else to do, stays.
func (t *Ticker) Next() <-chan time.Time {
	now := time.Now()
	due := now.Add(after(now, t.period))
	if t.period < AtRest && t.rest.After(due) {
		due = now.Add(min(after(now, AtRest), t.rest.Sub(now)+after(t.rest.Add(-early), t.period)-early))
	}
	if !t.asked.IsZero() {
		t.worked, t.asked = now.Sub(t.asked), time.Time{}
	}
	if taken := !t.timer.Stop(); taken || due.Before(t.due) {
		t.due = due
	}
	t.timer.Reset(t.due.Sub(now))
	return t.timer.C
}

// early: a rest that was meant to end with a tick does, although the clock has gone on while it was computed.
const early = time.Millisecond

// Rest leaves out the ticks of the next d, but for those of AtRest. It replaces an earlier rest; 0 ends that.
func (t *Ticker) Rest(d time.Duration) { t.rest = time.Now().Add(d) }

// Late is how long the process may have stood still since the tick before: while the loop worked, and since this tick was due. A loop
// that wants to know calls it first thing after every tick.
func (t *Ticker) Late() time.Duration {
	t.asked = time.Now()
	return t.worked + t.asked.Sub(t.due)
}

// Stop ends the ticks.
func (t *Ticker) Stop() { t.timer.Stop() }
