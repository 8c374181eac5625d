package querymem

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync"
)

// DefaultBytes is a limit that allows queries of 100,000 devices.
const DefaultBytes = 768 << 20

// processShare divides the process's memory limit.
const processShare = 4

// LimitError refuses a query. Retrying does not help.
type LimitError struct{ Bytes int64 }

func (e *LimitError) Error() string {
	return fmt.Sprintf("the query needs more than %d MiB of memory: select fewer series or a shorter period, or increase the step", e.Bytes>>20)
}

// Pool is the memory of one kind of query.
type Pool struct {
	bytes      int64
	concurrent int64
	large      chan struct{} // holds the token of the large query
}

// NewPool returns a pool with a limit per query. The caller runs at most concurrent queries at a time.
func NewPool(bytes int64, concurrent int) *Pool {
	return &Pool{bytes: bytes, concurrent: int64(concurrent), large: make(chan struct{}, 1)}
}

// Allowance is the memory of one query.
type Allowance struct {
	pool  *Pool
	limit int64

	mu      sync.Mutex // held while the query waits, which stops all its goroutines
	isLarge bool
}

// Open begins a query. The caller closes the allowance.
func (p *Pool) Open() *Allowance {
	return &Allowance{pool: p, limit: min(p.bytes, debug.SetMemoryLimit(-1)/processShare)}
}

// Limit returns the most bytes that the query may use.
func (a *Allowance) Limit() int64 { return a.limit }

// Reserve waits until the query may use that many bytes in total. It returns a *LimitError or the error of ctx.
func (a *Allowance) Reserve(ctx context.Context, bytes int64) error {
	if bytes > a.limit {
		return &LimitError{a.limit}
	}
	if bytes*2*a.pool.concurrent <= a.limit {
		return ctx.Err()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.isLarge {
		select {
		case a.pool.large <- struct{}{}:
			a.isLarge = true
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// Close ends the query.
func (a *Allowance) Close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.isLarge {
		a.isLarge = false
		<-a.pool.large
	}
}
