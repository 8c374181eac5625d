package parquet

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/time/rate"

	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// pace bounds the bytes per second of background work.
type pace struct{ limiter *rate.Limiter }

// newPace lets a quarter of a second's bytes through at once.
func newPace(bytesPerSecond int) pace {
	return pace{rate.NewLimiter(rate.Limit(bytesPerSecond), max(bytesPerSecond/4, 1))}
}

// wait fails only when ctx has ended. Limiter.WaitN already fails ahead of a deadline, which a caller would take for a damaged file.
func (p pace) wait(ctx context.Context, n int64) error {
	for n > 0 {
		step := min(n, int64(p.limiter.Burst()))
		reservation := p.limiter.ReserveN(time.Now(), int(step))
		if delay := reservation.Delay(); delay > 0 {
			retry.Wait(ctx, delay)
		}
		if err := ctx.Err(); err != nil {
			reservation.Cancel()
			return fmt.Errorf("wait for the disk rate limiter: %w", err)
		}
		n -= step
	}
	return nil
}
