package tick

import (
	"sync"
	"time"
)

// Group collects items and handles all of them at the same moment, a delay after the first was added.
// It is safe for concurrent use.
type Group[T any] struct {
	delay  func() time.Duration
	handle func(T)

	mu           sync.Mutex
	timer        *time.Timer
	items, spare []T
}

// NewGroup returns an empty Group. delay must not block. handle runs on a timer's goroutine and may call Add.
func NewGroup[T any](delay func() time.Duration, handle func(T)) *Group[T] {
	return &Group[T]{delay: delay, handle: handle}
}

// Add schedules one call of the handler for an item.
func (g *Group[T]) Add(item T) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch g.items = append(g.items, item); {
	case len(g.items) > 1:
	case g.timer == nil:
		g.timer = time.AfterFunc(g.delay(), g.fire)
	default:
		g.timer.Reset(g.delay())
	}
}

func (g *Group[T]) fire() {
	g.mu.Lock()
	items := g.items
	g.items, g.spare = g.spare, nil
	g.mu.Unlock()
	for _, item := range items {
		g.handle(item)
	}
	clear(items)
	g.mu.Lock()
	g.spare = items[:0]
	g.mu.Unlock()
}

// Stop cancels the scheduled calls. The Group must not be used afterwards.
func (g *Group[T]) Stop() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.timer != nil {
		g.timer.Stop()
	}
}
