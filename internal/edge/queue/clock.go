package queue

import (
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/edge/edgeclock"
)

// sharedClock guards an edgeclock.Clock, and tracks whether its latest change is durable.
type sharedClock struct {
	sample func() edgeclock.Sample

	mu             sync.Mutex
	clock          *edgeclock.Clock
	changes, saved uint64
}

// now has whole milliseconds, because microseconds would be ten bits of noise in each message.
func (c *sharedClock) now() moment {
	c.mu.Lock()
	defer c.mu.Unlock()
	return moment{c.clock.Now(c.observe()) / 1000 * 1000, c.clock.Epoch}
}

func (c *sharedClock) observe() edgeclock.Sample {
	s := c.sample()
	if c.clock.Observe(s) {
		c.changes++
	}
	return s
}

// confirm returns the correction of the current time.
func (c *sharedClock) confirm(now time.Time, uncertainty time.Duration) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.observe()
	before := c.clock.Offset
	if c.clock.Confirm(s, now.UnixMicro(), uncertainty.Microseconds()) {
		c.changes++
	}
	return time.Duration(c.clock.Offset-before) * time.Microsecond
}

// beginEpoch starts an epoch with the same corrections, as a restart does.
func (c *sharedClock) beginEpoch() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clock.Epoch++
	c.changes++
}

func (c *sharedClock) snapshot() (clock *edgeclock.Clock, version uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.clock.Clone(), c.changes
}

func (c *sharedClock) markSaved(version uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.saved = version
}

func (c *sharedClock) dirty() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.saved != c.changes
}

// Time returns the agent's time if it is confirmed. Otherwise it returns the latest time that is known to have passed.
func (o *Outbox) Time() (t time.Time, confirmed bool) {
	now := o.clock.now()
	if clock, _ := o.clock.snapshot(); clock.Pending() {
		return time.UnixMicro(clock.Confirmed), false
	}
	return time.UnixMicro(now.Time), true
}

// ConfirmTime takes the cluster's time, and repairs the times of the stored messages.
func (o *Outbox) ConfirmTime(now time.Time, uncertainty time.Duration) error {
	if shift := o.clock.confirm(now, uncertainty); shift != 0 {
		o.logger.Warn("corrected the agent's time from the cluster", "offset", shift.Round(time.Millisecond))
	}
	return o.saveClock()
}

func (o *Outbox) saveClock() error {
	if !o.clock.dirty() {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.save()
}
