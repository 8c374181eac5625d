// Package background makes long computations that nobody waits for yield to acknowledgements.
//
// Go has no priorities. A goroutine that computes keeps its core for 10 ms, and while all cores are kept, sockets are
// looked at as seldom. A publish needs a dozen turns on a core, so two flushes would delay it by a tenth of a second.
// Work here computes for a slice of time, then sleeps. Its slices grow with its age, so that work which piles up takes
// what it needs, however busy the node is: nothing is put off for ever.
//
// A lower priority of the thread would not do: a thread that starves holds up each stop of the garbage collector.
//
//	ctx = background.Begin(ctx) // when the work is due, before it waits for a turn
//	work := background.Of(ctx)
//	for range pages {
//		encode()
//		work.Yield()
//	}
package background

import (
	"context"
	"io"
	"time"
)

const (
	sliceMin = 250 * time.Microsecond // about as long as an fsync
	rest     = time.Millisecond       // the shortest that an idle Go program sleeps
	// A slice doubles so often until the work is late. Then it would be longer than the scheduler's.
	doublings = 6
	soon      = 12 * time.Second // when work is late, unless it says otherwise
)

// Work is one piece of work, for one goroutine at a time. A nil Work never yields.
type Work struct {
	began, resumed time.Time
	within         time.Duration
	paused         time.Duration // during congestion, in total
	slices         int           // that have ended
	slice          time.Duration // if not 0, it does not grow
	pacer          *pacer        // of a query
}

// New is work that is due from now on.
func New() *Work { return Within(soon) }

// Within is New for work that has so much time before it stops yielding.
func Within(d time.Duration) *Work {
	now := time.Now()
	return &Work{began: now, resumed: now, within: d}
}

// steadySlice leaves work two thirds of a core.
const steadySlice = 2 * time.Millisecond

// Steady is work that must keep up with ingestion. Its slices are longer than those of new work, but never grow.
func Steady() *Work { return &Work{resumed: time.Now(), slice: steadySlice} }

type key struct{}

// Begin marks what is done with the returned context as one piece of work.
func Begin(ctx context.Context) context.Context { return BeginWithin(ctx, soon) }

// BeginWithin is Begin for work that has so much time before it stops yielding.
func BeginWithin(ctx context.Context, d time.Duration) context.Context {
	return context.WithValue(ctx, key{}, Within(d))
}

// Of is the work of a context; nil if somebody waits for it.
func Of(ctx context.Context) *Work {
	w, _ := ctx.Value(key{}).(*Work)
	return w
}

// Yield sleeps if the slice is used up. Call it every 100 us or so, and hold no lock that an acknowledgement needs.
func (w *Work) Yield() {
	if w == nil {
		return
	}
	now := time.Now()
	if w.pacer != nil {
		w.pacer.yield(now)
		return
	}
	slice := w.slice
	if age := now.Sub(w.began) - w.paused; slice == 0 && age < w.within {
		slice = sliceMin << (doublings * age / w.within)
	}
	if slice > 0 && now.Sub(w.resumed) >= slice {
		time.Sleep(rest)
		if w.slice == 0 {
			w.awaitCalm()
		}
		w.resumed = time.Now()
	}
}

// Writer yields after each write to out.
func (w *Work) Writer(out io.Writer) io.Writer { return writer{w, out} }

type writer struct {
	work *Work
	out  io.Writer
}

func (w writer) Write(b []byte) (int, error) {
	defer w.work.Yield()
	return w.out.Write(b)
}
