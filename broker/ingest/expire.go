package ingest

import (
	"slices"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// patience is how long a message waits for its shard. By then the broker has closed the
	// connection of its publisher (broker.Config.CommitDeadline), who sends it again.
	patience = 10 * time.Second
	// expireEvery is the interval between checks for expired blocks.
	expireEvery = time.Second
	// discardFor covers the publishes that a connection had handed over when it was closed.
	discardFor = 100 * time.Millisecond
)

// expireIn arms the timer of expire unless it runs. mu is held.
func (q *queue) expireIn(d time.Duration) {
	if q.timed {
		return
	}
	q.timed = true
	if q.expiry == nil {
		q.expiry = time.AfterFunc(d, q.expire)
	} else {
		q.expiry.Reset(d)
	}
}

// expire reports messages that have waited for longer than patience as unknown, if the shard has been silent for as long.
// Its clients keep resending, and the copies would take the room that telemetry for other shards needs.
func (q *queue) expire() {
	q.mu.Lock()
	q.timed = false
	if q.stopped {
		q.mu.Unlock()
		return
	}
	now := time.Now()
	old := q.expired(now)
	discards := old > inFlightMax
	if q.builder.Len() > 0 && (discards || now.Sub(q.opened) >= patience) {
		q.seal(now) // a block that does not fill expires in its turn
	}
	if discards {
		old = len(q.blocks)
	}
	given, blocks := takeWaiters(q.blocks[:old])
	if discards {
		q.discardUnsent(now)
	}
	q.givenUp(now, len(given))
	if len(q.blocks) > old || q.builder.Len() > 0 {
		q.expireIn(expireEvery)
	}
	q.mu.Unlock()
	for _, data := range blocks {
		q.pipeline.cfg.Trace.GivenUp(data)
	}
	if discards {
		q.reportDiscarded(given)
	} else {
		settleAll(given, telemetry.Unknown)
	}
	q.pump()
}

// expired returns the number of blocks that have waited for too long. A shard that is only slow has none. mu is held.
func (q *queue) expired(now time.Time) (n int) {
	replayed := q.pipeline.cfg.Replayed
	silent := now.Sub(q.heard) >= patience && (replayed == nil || now.Sub(replayed()) >= patience)
	for silent && n < len(q.blocks) && now.Sub(q.blocks[n].at) >= patience {
		n++
	}
	return n
}

// takeWaiters removes the waiters from blocks. It also returns the data of the blocks that had some.
func takeWaiters(blocks []*sealed) (waiters []waiter, data [][]byte) {
	for _, b := range blocks {
		if len(b.waiters) > 0 {
			waiters = append(waiters, b.waiters...)
			data = append(data, b.data)
			b.waiters, b.traced = nil, nil
		}
	}
	return waiters, data
}

// discardUnsent removes the blocks beyond inFlightMax; the shard may have the others. Recent blocks go too: they would overtake
// the resent messages, whose attribute changes and rule actions would then be ignored as outdated. mu is held.
func (q *queue) discardUnsent(now time.Time) {
	q.blocks = slices.Delete(q.blocks, inFlightMax, len(q.blocks))
	q.seq = q.blocks[inFlightMax-1].seq
	q.resume = now.Add(patience) // until reportDiscarded
}

// discardAdded discards the message that was just added. It releases mu.
func (q *queue) discardAdded(now time.Time) {
	kept, seq := len(q.blocks), q.seq
	q.seal(now) // the trace needs a block
	given, blocks := takeWaiters(q.blocks[kept:])
	q.blocks = slices.Delete(q.blocks, kept, len(q.blocks))
	q.seq = seq
	q.givenUp(now, len(given))
	q.mu.Unlock()
	for i, t := range given {
		q.pipeline.cfg.Trace.GivenUp(blocks[i])
		t.discard()
	}
	q.pump()
}

// reportDiscarded accepts messages again once the connections of the discarded ones are closed.
func (q *queue) reportDiscarded(waiters []waiter) {
	for _, t := range waiters {
		t.discard()
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.resume = time.Now().Add(discardFor)
}

// discard settles a message as unknown, and stops its connection. It cannot wait for the result of the publish, whose other
// messages may wait for other shards.
func (t *publication) discard() {
	if sender := t.publish.Sender; sender != nil {
		sender.Interrupt()
	}
	t.settle(telemetry.Unknown)
}
