package tap

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/clock"
)

const (
	// watchesMax bounds the comparisons for each publish, and the memory.
	watchesMax = 32
	// lease outlasts the time for which somebody leaves a page to publish from a terminal.
	lease = 2 * time.Minute
	// idleAfter is the time without a reader after which a watch gives way to a new one.
	idleAfter = 10 * time.Second
)

// ErrFull refuses a further watch.
var ErrFull = errors.New("too many topic filters are being watched: close another watch, and retry in 10 seconds")

// Tap has the watches of one node.
type Tap struct {
	matches func(filter, topic string) bool
	start   time.Time

	mu      sync.Mutex               // serializes changes of watches
	watches atomic.Pointer[[]*watch] // nil without any; the slice never changes
}

// New returns a Tap that compares filters and topics with matches.
func New(matches func(filter, topic string) bool) *Tap {
	return &Tap{matches: matches, start: time.Now()}
}

// Active reports whether anybody watches, so that callers need not build an Event otherwise.
func (t *Tap) Active() bool { return t != nil && t.watches.Load() != nil }

// Offer gives an event to the matching watches. It never waits for a reader, and keeps nothing of e.
func (t *Tap) Offer(e *Event) {
	if !t.Active() {
		return
	}
	now := time.Since(t.start)
	var copied *Message
	for _, w := range t.current() {
		switch {
		case w.unread(now) > lease:
			t.removeExpired(now)
		case !w.covers(e.Publish, t.matches):
		case !w.admit(now):
			w.unsampled.Add(1)
		default:
			if copied == nil {
				copied = e.Copy()
			}
			w.add(copied)
		}
	}
}

// Read returns the latest messages of a valid filter after a position, at most limit. It starts or prolongs the watch.
// The zero Position selects all messages that the watch still has.
func (t *Tap) Read(filter string, after Position, limit int) (Batch, error) {
	w, err := t.open(filter, time.Since(t.start))
	if err != nil {
		return Batch{}, err
	}
	return w.read(after, limit), nil
}

func (t *Tap) open(filter string, now time.Duration) (*watch, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	list := t.unexpired(now)
	i := slices.IndexFunc(list, func(w *watch) bool { return w.filter == filter })
	if i >= 0 {
		list[i].lastRead.Store(int64(now))
		return list[i], nil
	}
	if len(list) == watchesMax {
		idlest := slices.MaxFunc(list, func(a, b *watch) int { return cmp.Compare(a.unread(now), b.unread(now)) })
		if idlest.unread(now) < idleAfter {
			return nil, ErrFull
		}
		list = slices.DeleteFunc(list, func(w *watch) bool { return w == idlest })
	}
	w := &watch{filter: filter, id: rand.Uint32() | 1, since: clock.Micros(time.Now())}
	w.device, w.unaddressed = deviceOf(filter, t.matches)
	w.lastRead.Store(int64(now))
	w.paidUntil.Store(int64(now - burst))
	t.set(append(list, w))
	return w, nil
}

func (t *Tap) removeExpired(now time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.set(t.unexpired(now))
}

// unexpired returns a new slice.
func (t *Tap) unexpired(now time.Duration) []*watch {
	return slices.DeleteFunc(slices.Clone(t.current()), func(w *watch) bool { return w.unread(now) > lease })
}

func (t *Tap) current() []*watch {
	if list := t.watches.Load(); list != nil {
		return *list
	}
	return nil
}

func (t *Tap) set(list []*watch) {
	if len(list) == 0 {
		t.watches.Store(nil)
		return
	}
	t.watches.Store(&list)
}
