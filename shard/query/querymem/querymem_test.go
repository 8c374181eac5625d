package querymem

import (
	"context"
	"errors"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"
)

func TestLargeQueriesTakeTurnsAndSmallOnesPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := NewPool(800, 4)
		first, second := pool.Open(), pool.Open()
		reserve := func(a *Allowance, bytes int64, want error) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if err := a.Reserve(ctx, bytes); !errors.Is(err, want) {
				t.Errorf("%d bytes: got %v, want %v", bytes, err, want)
			}
		}
		reserve(first, 101, nil)
		reserve(first, 800, nil)
		reserve(second, 100, nil)
		reserve(second, 101, context.DeadlineExceeded)
		time.AfterFunc(time.Second, first.Close)
		reserve(second, 800, nil)
	})
}

func TestLimitFollowsThatOfTheProcess(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(400 << 20))
	err := NewPool(DefaultBytes, 1).Open().Reserve(t.Context(), 101<<20)
	if refused, ok := errors.AsType[*LimitError](err); !ok || refused.Bytes != 100<<20 {
		t.Errorf("got %v, want a limit of 100 MiB", err)
	}
}
