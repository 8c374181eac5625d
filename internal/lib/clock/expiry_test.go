package clock

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

const day = 24 * time.Hour

// runNode starts a node of three whose machine's clock is off, and which hears the two others after a delay.
func runNode(t *testing.T, path string, off, hearsAfter time.Duration) (c *Clock, stop func()) {
	c = &Clock{}
	c.Set(off)
	k := Keep(slog.New(slog.DiscardHandler), nil, c, filepath.Dir(path))
	k.Resume(path)
	ctx, cancel := context.WithCancel(t.Context())
	began, done := time.Now(), make(chan struct{})
	go func() {
		defer close(done)
		k.Run(ctx, func() ([]Reading, bool, int) {
			if time.Since(began) < hearsAfter {
				return nil, false, 3
			}
			r := Reading{Micros: time.Now().UnixMicro(), At: time.Now()}
			return []Reading{r, r}, false, 3
		})
	}()
	return c, func() { cancel(); <-done }
}

func TestAgreedTimeAfterARestart(t *testing.T) {
	const never = 1000 * day
	for name, tc := range map[string]struct {
		before, after time.Duration // by which the machine's clock is off
		down          time.Duration
		hearsAfter    time.Duration
		want          error
	}{
		"behind, and waits for the majority": {after: -day, down: 2 * day, hearsAfter: 3 * time.Second},
		"ahead, and waits for the majority":  {after: day, hearsAfter: 3 * time.Second},
		"cut off with a right clock":         {down: day, hearsAfter: never},
		"cut off and before its last run":    {after: -day, hearsAfter: never, want: ErrUnknown},
		"cut off and wrong in its last run":  {before: -day, after: -day, down: 2 * day, hearsAfter: never, want: ErrUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				path := filepath.Join(t.TempDir(), File)
				_, stop := runNode(t, path, tc.before, 0)
				time.Sleep(10 * time.Second)
				stop()
				stopped := time.Now()
				time.Sleep(tc.down)

				c, stop := runNode(t, path, tc.after, tc.hearsAfter)
				defer stop()
				if now := c.Now(); now.Before(stopped.Add(-Bound)) {
					t.Errorf("Now is %v, before the last run ended at %v", now, stopped)
				}
				got, err := c.Agreed(t.Context())
				if !errors.Is(err, tc.want) || err == nil && time.Since(got).Abs() > Bound {
					t.Errorf("Agreed is %v, %v; want %v, %v", got, err, time.Now(), tc.want)
				}
			})
		})
	}
}
