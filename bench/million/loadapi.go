package million

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/api/client"
)

const (
	apiRetryPause     = time.Second
	loadProgressEvery = 5 * time.Second
	// apiAttemptMax ends a request to a node that has stalled. It allows for the longest export.
	apiAttemptMax = 10 * time.Minute
)

// errPermanent marks a failure that a retry would repeat.
var errPermanent = errors.New("cannot run the load test")

// clusterAPI calls the API of a cluster whose nodes may be killed at any time.
type clusterAPI struct {
	Target
	patience time.Duration
	current  atomic.Int64 // index into APIs
	reached  atomic.Bool  // a call has succeeded

	mu   sync.Mutex // guards Progress and said
	said time.Time
}

// do repeats an operation on one address after the other. It waits only for a cluster that has responded before.
func (a *clusterAPI) do(ctx context.Context, what string, operation func(context.Context, *client.Client) error) error {
	var failing time.Time
	for attempts := 1; ; attempts++ {
		at := a.current.Load()
		attempt, cancel := context.WithTimeout(ctx, apiAttemptMax)
		err := operation(attempt, a.APIs[at])
		cancel()
		if err == nil {
			a.reached.Store(true)
			return nil
		}
		if errors.Is(err, errPermanent) {
			return err
		}
		if failing.IsZero() {
			failing = time.Now()
		}
		hopeless := attempts >= len(a.APIs) && (!a.reached.Load() || time.Since(failing) > a.patience)
		if hopeless || isRejection(err) || sleep(ctx, apiRetryPause) != nil {
			return fmt.Errorf("%s: %w", what, err)
		}
		a.progress("retrying: %s: %v", what, err)
		a.current.CompareAndSwap(at, (at+1)%int64(len(a.APIs)))
	}
}

func isRejection(err error) bool {
	problem, ok := errors.AsType[*client.Error](err)
	return ok && problem.Status < http.StatusInternalServerError && problem.Status != http.StatusTooManyRequests
}

// progress prints a line, unless it has printed one recently.
func (a *clusterAPI) progress(format string, args ...any) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now := time.Now(); now.Sub(a.said) >= loadProgressEvery {
		a.said = now
		fmt.Fprintln(a.Progress, now.Format(time.TimeOnly), fmt.Sprintf(format, args...))
	}
}
