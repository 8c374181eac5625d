package broker

import (
	"context"
	"time"
)

// chargePartial precedes the reading of more of a packet that has outgrown the read buffer. It blocks until there is room.
// The charge lasts until the packet is handled.
func (c *conn) chargePartial(head []byte) error {
	_, size, _ := frame(head)
	if c.b.partials.TryGrow(&c.reader.charge, int64(min(size, bufferGrowth*len(head)))) {
		return nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	c.cancelOnClose(ctx, cancel)
	if c.b.partials.AwaitWhole(ctx, &c.reader.charge, int64(size)) != nil {
		return errEnding
	}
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
func (c *conn) releasePartial() { c.b.partials.Release(&c.reader.charge) }
