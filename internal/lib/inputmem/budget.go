// Package inputmem bounds the memory of the packets and request bodies that a node is reading.
//
// An input takes room in one half of a [Budget] as its bytes arrive, so a slow link or a false length holds little. Inputs that
// have filled that half would block each other. One that finds no room there therefore waits for its full size in the other
// half, and then always completes.
package inputmem

import (
	"context"

	"golang.org/x/sync/semaphore"
)

// Budget is safe for concurrent use.
type Budget struct {
	growing, whole *semaphore.Weighted
	half           int64
}

// NewBudget returns a budget of the given size, which must be below 4 GiB.
func NewBudget(bytes int64) *Budget {
	half := bytes / 2
	return &Budget{semaphore.NewWeighted(half), semaphore.NewWeighted(half), half}
}

// Charge is the share of one input. Its zero value holds nothing.
type Charge struct{ growing, whole int32 }

// TryGrow raises a charge to the given size, and reports whether the input may be read further.
func (b *Budget) TryGrow(c *Charge, size int64) bool {
	more := size - int64(c.growing)
	if c.whole > 0 || more <= 0 {
		return true
	}
	if !b.growing.TryAcquire(more) {
		return false
	}
	c.growing += int32(more)
	return true
}

// AwaitWhole follows a failed TryGrow. An input that exceeds half of the budget waits until it is the only one of its kind.
func (b *Budget) AwaitWhole(ctx context.Context, c *Charge, size int64) error {
	size = min(size, b.half)
	if err := b.whole.Acquire(ctx, size); err != nil {
		return err
	}
	c.whole = int32(size)
	return nil
}

// Release returns a charge, which can then be used again.
func (b *Budget) Release(c *Charge) {
	if *c != (Charge{}) {
		b.growing.Release(int64(c.growing))
		b.whole.Release(int64(c.whole))
		*c = Charge{}
	}
}
