package faults

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const (
	// controlEvery is the pause between two steps of the control.
	controlEvery = 20 * time.Millisecond
	// controlSlack is the delay of a step that an idle machine may have.
	controlSlack = 30 * time.Millisecond
)

// control does the least that an acknowledgement needs, beside the cluster and without its faults: it wakes up, and syncs a write
// on the same disk. Its delays are those of the machine, so they are added to every limit on a time.
type control struct {
	stop func()

	mu     sync.Mutex
	stalls []stall
}

// stall is a period in which the control was overdue.
type stall struct{ from, to time.Time }

func startControl(ctx context.Context, dir string) (*control, error) {
	file, err := os.Create(filepath.Join(dir, "control"))
	if err != nil {
		return nil, err
	}
	return newControl(ctx, func() error {
		_, err := file.WriteAt([]byte{1}, 0)
		return errors.Join(err, file.Sync())
	}, file.Close), nil
}

func newControl(ctx context.Context, step, release func() error) *control {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	c := &control{}
	c.stop = func() {
		cancel()
		running.Wait()
		_ = release() // the content does not matter
	}
	running.Go(func() {
		for ctx.Err() == nil {
			due := time.Now().Add(controlEvery + controlSlack)
			retry.Wait(ctx, controlEvery)
			if step() != nil {
				return // without a control, the limits apply as they are
			}
			c.record(due, time.Now())
		}
	})
	return c
}

func (c *control) record(due, ended time.Time) {
	if !ended.After(due) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stalls = append(c.stalls, stall{due, ended})
}

// delays returns the sum and the longest of the stalls that overlap a period.
func (c *control) delays(from, to time.Time) (sum, longest time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.stalls {
		if s.from.Before(to) && s.to.After(from) {
			sum += s.to.Sub(s.from)
			longest = max(longest, s.to.Sub(s.from))
		}
	}
	return sum.Round(time.Millisecond), longest.Round(time.Millisecond)
}
