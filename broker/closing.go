package broker

import (
	"context"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// closersMax bounds the goroutines that close idle connections. A drain or a network outage ends all connections at
// once, and a stack for each would take several times the memory of the connections themselves.
const closersMax = 1024

// closeQueue closes idle connections. A conn's mu may be held while mu is taken.
type closeQueue struct {
	mu      sync.Mutex
	workers int
	waiting []*conn
}

// add takes over a connection that is closing and has no reader. It does not block.
func (q *closeQueue) add(c *conn) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.workers == closersMax {
		c.reader.noLinger = true // otherwise each silent client would occupy a worker for a second
		q.waiting = append(q.waiting, c)
		return
	}
	q.workers++
	go func() {
		for ; c != nil; c = q.next() {
			_ = c.Conn.SetWriteDeadline(time.Now().Add(closeTimeout)) // time in the queue does not count
			c.run()
		}
	}()
}

// next returns nil when the calling worker must exit.
func (q *closeQueue) next() (c *conn) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) == 0 {
		q.waiting = nil
		q.workers--
		return nil
	}
	c, q.waiting[0] = q.waiting[0], nil
	q.waiting = q.waiting[1:]
	return c
}

func (q *closeQueue) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.waiting)
}

// wait returns when no connection waits for a worker, or ctx ends.
func (q *closeQueue) wait(ctx context.Context) {
	for q.len() > 0 {
		if retry.Sleep(ctx, pollInterval) != nil {
			return
		}
	}
}
