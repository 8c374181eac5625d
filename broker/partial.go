package broker

import (
	"context"
	"time"

	"golang.org/x/sync/semaphore"
)

// partialBudget bounds the packets that outgrow the read buffer, from their first bytes until their publish is admitted.
//
// A packet takes room in growing as its bytes arrive, so a slow link or a false length holds little. Packets that could only fill
// that half would block each other, so one that finds no room there waits for its full length in whole, and then always completes.
type partialBudget struct{ growing, whole *semaphore.Weighted }

func newPartialBudget(cfg *Config) partialBudget {
	half := cfg.PartialBytesMax / 2
	return partialBudget{semaphore.NewWeighted(half), semaphore.NewWeighted(max(half, int64(cfg.PacketBytesMax)))}
}

// partialCharge is the share of the packet that is being read.
type partialCharge struct{ growing, whole int32 }

// chargePartial precedes the reading of more of a packet. It blocks until there is room.
func (c *conn) chargePartial(head []byte) error {
	charge := &c.reader.charge
	_, size, _ := frame(head)
	more := int64(min(size, bufferGrowth*len(head))) - int64(charge.growing)
	if charge.whole > 0 || more <= 0 {
		return nil
	}
	if c.b.partials.growing.TryAcquire(more) {
		charge.growing += int32(more)
		return nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	c.cancelOnClose(ctx, cancel)
	if c.b.partials.whole.Acquire(ctx, int64(size)) != nil {
		return errEnding
	}
	charge.whole = int32(size)
	c.reader.lastInput = c.b.elapsed() // the wait was no silence of the client
	return nil
}

func (c *conn) cancelOnClose(ctx context.Context, cancel context.CancelFunc) {
	time.AfterFunc(departureLook, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.life.isClosing() {
			cancel()
		} else if ctx.Err() == nil {
			c.cancelOnClose(ctx, cancel)
		}
	})
}

// releasePartial follows the handling of a packet, and the end of the reader.
func (c *conn) releasePartial() {
	if charge := c.reader.charge; charge != (partialCharge{}) {
		c.reader.charge = partialCharge{}
		c.b.partials.growing.Release(int64(charge.growing))
		c.b.partials.whole.Release(int64(charge.whole))
	}
}
