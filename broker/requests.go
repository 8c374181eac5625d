package broker

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/shard/device/session"
)

const (
	// connWorkersMax partitions of one connection are served at a time: enough to fill the batches of the logs.
	connWorkersMax = 256
	// nodeWorkersMax bounds the goroutines of all connections, beyond the one that each of them can always have.
	nodeWorkersMax = 4096

	// abandonedMax is how long after its receipt a request of QoS 1 or 2 is still served for a client that has gone without a good-bye.
	// Scripts end without waiting for the acknowledgement; devices send it again, and then later ones, which it must not follow.
	abandonedMax = 500 * time.Millisecond
)

// requests are those that connections wait for. Few connections ever have one. The window of a connection and the byte
// budget of the node bound their number, and the FIFO of the connection keeps the acknowledgements in order.
type requests struct {
	ctx  context.Context // ends with Close
	stop context.CancelFunc

	mu    sync.Mutex // also guards the requestQueues and inbound.stalled
	of    map[*conn]*requestQueue
	extra int // workers beyond the first of each connection
}

// requestQueue has the requests of one connection. A partition with requests either has one worker or is ready.
type requestQueue struct {
	conn       *conn
	partitions map[string][]*publish // the requests that no worker has taken yet
	ready      []string
	workers    int
	lost       context.Context // ends if the connection does, without a good-bye
	abandon    context.CancelFunc
}

func newRequests() *requests {
	r := &requests{of: map[*conn]*requestQueue{}}
	r.ctx, r.stop = context.WithCancel(context.Background())
	return r
}

// add queues p after the others of its partition, and reports whether the caller has to start a worker for that partition.
func (r *requests) add(p *publish, partition string) (q *requestQueue, start bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if q = r.of[p.conn]; q == nil {
		q = &requestQueue{conn: p.conn, partitions: map[string][]*publish{}}
		q.lost, q.abandon = context.WithCancel(context.Background())
		r.of[p.conn] = q
	}
	list, known := q.partitions[partition]
	q.partitions[partition] = append(list, p)
	switch {
	case known:
		return q, false
	case q.workers == 0:
	case q.workers < connWorkersMax && r.extra < nodeWorkersMax:
		r.extra++
	default:
		q.ready = append(q.ready, partition)
		return q, false
	}
	q.workers++
	return q, true
}

// next takes the next request of a worker's partition, or else of one that is ready. After nil the worker ends.
func (r *requests) next(q *requestQueue, partition string) (*publish, string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(q.partitions[partition]) == 0 {
		delete(q.partitions, partition)
		if len(q.ready) == 0 {
			if q.workers--; q.workers > 0 {
				r.extra--
			} else {
				delete(r.of, q.conn)
			}
			return nil, ""
		}
		partition, q.ready = q.ready[0], q.ready[1:]
	}
	list := q.partitions[partition]
	p := list[0]
	list[0], q.partitions[partition] = nil, list[1:]
	return p, partition
}

func (r *requests) abandon(c *conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if q := r.of[c]; q != nil {
		q.abandon()
	}
}

// stall marks c as having a request that will not be acknowledged if now is true, and reports whether c is marked.
func (r *requests) stall(c *conn, now bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	c.in.stalled = c.in.stalled || now
	return c.in.stalled
}

// request has p served after the earlier requests of its connection and partition.
func (b *Broker) request(p *publish) {
	partition := ""
	if b.cfg.Reserved != nil {
		partition = b.cfg.Reserved.Partition(p.Topic)
	}
	q, start := b.requests.add(p, partition)
	if !start {
		return
	}
	if !b.track() {
		for p, partition = b.requests.next(q, partition); p != nil; p, partition = b.requests.next(q, partition) {
			p.forwarded(context.Canceled) // nothing is answered any more
		}
		return
	}
	go func() {
		defer b.running.Done()
		b.work(q, partition)
	}()
}

// work serves partitions of a connection until none is ready. The commit deadline of a request does not include the time
// in which those before it were served. After a failure it runs on, so that a queue for a dead shard expires at once.
func (b *Broker) work(q *requestQueue, partition string) {
	var since time.Time
	for failed := false; ; {
		p, next := b.requests.next(q, partition)
		if p == nil {
			return
		}
		if !failed || next != partition {
			since = time.Now()
		}
		if p.at.After(since) {
			since = p.at
		}
		err := b.serveInOrder(q.lost, p, since)
		if partition, failed = next, err != nil; p.deferred {
			continue
		}
		if !failed {
			q.conn.progressed()
		}
		p.forwarded(err)
	}
}

// progressed restarts the commit deadline of a connection that waits for its requests, after one of them has been served.
func (c *conn) progressed() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if oldest := c.in.active.first; oldest != nil && oldest.request && oldest.result.Unknown == 0 {
		c.rateLocked().held = c.b.elapsed()
	}
}

// serveInOrder starts no request of QoS 1 or 2 after one that is left without an acknowledgement. The client sends both
// again, and the earlier one would then take effect last. One of QoS 0 does not come again, so it is served.
func (b *Broker) serveInOrder(lost context.Context, p *publish, since time.Time) error {
	if p.QoS == 0 {
		return b.serveRequest(b.requests.ctx, p, since)
	}
	last := p.at.Add(abandonedMax)
	if b.requests.stall(p.conn, lost.Err() != nil && time.Now().After(last)) {
		return ErrOutcomeUnknown
	}
	ctx, cancel := context.WithCancel(b.requests.ctx)
	defer cancel()
	defer context.AfterFunc(lost, func() { time.AfterFunc(time.Until(last), cancel) })()
	err := b.serveRequest(ctx, p, since)
	b.requests.stall(p.conn, err != nil && !errors.Is(err, session.ErrFull)) // which is answered
	return err
}

// serveRequest serves p within the commit deadline, counted from since. An overloaded node extends it as for telemetry.
func (b *Broker) serveRequest(ctx context.Context, p *publish, since time.Time) error {
	began := time.Now()
	ctx, cancel := b.commitContext(ctx, since)
	defer cancel()
	err := b.guard(ctx, p.conn, func(ctx context.Context) error {
		err := b.cfg.Reserved.Serve(ctx, &Request{Client: p.conn.who(), Topic: p.Topic, Payload: p.Payload, Received: p.at, publish: p})
		if refusal := (*Refusal)(nil); errors.As(err, &refusal) {
			p.refusal = packets.Code{Code: refusal.Code, Reason: refusal.Reason}
			return nil
		}
		return err
	})
	if err == nil && p.refusal.Code == 0 && ctx.Err() == nil && time.Since(began) >= b.cfg.CommitDeadline/2 {
		b.lateCommit.Store(int64(time.Since(b.started)))
	}
	return err
}

func (r *Refusal) code() packets.Code {
	return packets.Code{Code: r.Code, Reason: clip(r.Reason, reasonBytesMax)}
}
