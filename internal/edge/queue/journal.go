package queue

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/sluice-iot/sluice/internal/edge/disklog"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/internal/protocol/stamp"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// recordMessagesMax bounds the memory in which the worker decodes a record, and the cost of a damaged one.
	recordMessagesMax = 256
	// A commit closes to further publishes at these sizes.
	commitPublishesMax = 1024
	commitBytesMax     = 64 << 10
	// quarantineBytesMax of an invalid payload fit into a record together with a full batch.
	quarantineBytesMax = 256 << 10
)

// journal parses publishes and syncs them in group commits.
type journal struct {
	log     *disklog.Log
	outbox  *Outbox
	space   *space
	pending signal // to run
	written signal // to the worker
	losses  losses

	mu       sync.Mutex
	scanner  *telemetry.Scanner
	stamper  stamp.Stamper
	parsed   []telemetry.Message
	retries  retries
	stamp    int64 // the latest Received that identifies a message
	encoder  edgeproto.Encoder
	from, to moment  // of the messages in encoder
	next     *commit // nil after run has returned
	end      cursor
}

// commit is the unit of one sync.
type commit struct {
	records []*record
	bytes   int
	waiters []waiter
	taken   chan struct{}
}

func newCommit() *commit { return &commit{taken: make(chan struct{})} }

type waiter struct {
	result telemetry.Result
	done   func(telemetry.Result)
}

var stopping = telemetry.Result{Unknown: 1, Reason: "the agent is stopping"}

// recover finds the end of the journal and its recent keys. If damage has removed records up to the index known, it
// appends empty ones, because new messages with those indexes would count as processed.
func (j *journal) recover(known uint64) error {
	first, last := j.log.Bounds(laneJournal)
	var decoder edgeproto.Decoder
	for j.end.Index = first - 1; ; {
		r, _, err := nextRecord(j.log, laneJournal, j.end.Index, cursor{Index: last})
		if err != nil {
			return err
		}
		if r == nil {
			break
		}
		j.end = r.cursor
		if r.messages == 0 && len(r.body) == len(exchange{}) {
			j.retries.exchanges.release(exchange(r.body))
			continue
		}
		_ = decoder.Decode(r.body, func(m *edgeproto.Message) { j.retries.repeats(&m.Message) }) // the worker reports errors
	}
	j.retries.pin()
	for j.end.Index = last; j.end.Index < known; {
		padding := make([]*record, min(known-j.end.Index, commitPublishesMax))
		for i := range padding {
			padding[i] = &record{cursor: j.end, from: j.end.To}
		}
		if err := j.append(padding); err != nil {
			return err
		}
	}
	return nil
}

func (j *journal) publish(ctx context.Context, p *telemetry.Publish, done func(telemetry.Result)) {
	for j.space.await(ctx) == nil {
		result, busy := j.add(p, done)
		if result != nil {
			done(*result)
		}
		if busy == nil {
			return
		}
		select {
		case <-busy:
			continue
		case <-ctx.Done():
		}
		break
	}
	done(telemetry.Result{Refused: 1, Refusal: telemetry.RefusalQuota, Reason: "the agent's queue is full"})
}

// add puts a publish into the next commit. Otherwise it returns the result, or a channel to wait on before a retry.
func (j *journal) add(p *telemetry.Publish, done func(telemetry.Result)) (*telemetry.Result, <-chan struct{}) {
	j.mu.Lock()
	defer j.mu.Unlock()
	c := j.next
	if c == nil {
		return &stopping, nil
	}
	if len(c.waiters) >= commitPublishesMax || c.bytes >= commitBytesMax {
		return nil, c.taken
	}
	now := j.outbox.clock.now()
	p.Received = now.Time
	messages, err := p.Messages(j.scanner, j.parsed[:0])
	if cap(messages) <= recordMessagesMax {
		j.parsed = messages
	}
	if errors.As(err, new(*telemetry.DeniedError)) {
		return &telemetry.Result{Refused: 1, Refusal: telemetry.RefusalDenied, Reason: err.Error()}, nil
	} else if err != nil {
		return &telemetry.Result{Refused: 1, Refusal: telemetry.RefusalTopic, Reason: err.Error()}, nil
	}
	j.stamper.Stamp(p, messages)
	stamp.AddPackets(p, messages)
	stamp.AddChanges(p, messages)
	if p.Number > 0 {
		exchangeOf(p.Client, p.PacketID).mark(messages)
	}
	// A retransmission waits too, because its original may not be synced yet.
	c.waiters = append(c.waiters, waiter{j.accept(messages, now), done})
	j.pending.notify()
	return nil, nil
}

func (j *journal) accept(messages []telemetry.Message, now moment) (result telemetry.Result) {
	for i := range messages {
		m := &messages[i]
		result.Reason, result.Note = cmp.Or(result.Reason, m.Reason), cmp.Or(result.Note, m.Warning())
		if m.Loss != "" {
			j.losses.note(m)
		}
		repeated := j.retries.repeats(m)
		switch {
		case m.Reason != "":
			result.Quarantined++
		case repeated:
			result.Duplicate++
		default:
			result.Applied++
		}
		if !repeated {
			j.encode(edgeproto.Message{Message: *m}, now)
		}
	}
	return result
}

func (j *journal) encode(m edgeproto.Message, now moment) {
	if now.Epoch != j.to.Epoch {
		j.stamp = 0
		j.cut()
	}
	if j.encoder.Len() == 0 {
		j.from = now
	}
	j.to = now
	if m.NoTime {
		m.Epoch = now.Epoch
	}
	if needsStamp(&m) {
		j.stamp = max(j.stamp+1, m.Received)
		m.Received = j.stamp
	}
	m.Payload = m.Payload[:min(len(m.Payload), quarantineBytesMax)]
	j.encoder.Add(&m)
	if j.encoder.Full() || j.encoder.Len() == recordMessagesMax {
		j.cut()
	}
}

// needsStamp reports whether the cluster cannot recognize a retransmission of m by its readings.
func needsStamp(m *edgeproto.Message) bool { return len(m.Readings) == 0 }

// cut ends the current record.
func (j *journal) cut() {
	if j.encoder.Len() == 0 {
		return
	}
	r := &record{cursor: cursor{To: j.to}, from: j.from, messages: uint64(j.encoder.Len())}
	r.body = j.encoder.Finish(nil)
	j.encoder.Reset()
	j.next.records, j.next.bytes = append(j.next.records, r), j.next.bytes+len(r.body)
}

// tick journals the time, so that a replay sees the processor's timers fire in the same order.
func (j *journal) tick() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if c := j.next; c != nil && len(c.records) == 0 && j.encoder.Len() == 0 {
		now := j.outbox.clock.now()
		c.records = append(c.records, &record{cursor: cursor{To: now}, from: now})
		j.pending.notify()
	}
}

// take returns the pending commit, and replaces it.
func (j *journal) take(next *commit) *commit {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.cut()
	c := j.next
	j.next = next
	close(c.taken)
	return c
}

func (j *journal) run(ctx context.Context) (err error) {
	for err == nil && ctx.Err() == nil {
		select {
		case <-j.pending:
			err = j.write(ctx, j.take(newCommit()))
		case <-ctx.Done():
		}
		if delay := j.space.config.Load().CommitDelay.Duration; delay > 0 {
			retry.Wait(ctx, delay)
		}
	}
	if err != nil {
		j.take(nil).finish(err)
		return err
	}
	return j.write(ctx, j.take(nil))
}

func (j *journal) write(ctx context.Context, c *commit) error {
	err := j.outbox.saveClock()
	if err == nil && len(c.records) > 0 {
		err = j.space.admit(ctx, func() error { return j.append(c.records) })
	}
	c.finish(err)
	return err
}

func (c *commit) finish(err error) {
	for _, w := range c.waiters {
		if err != nil {
			w.result = stopping
		}
		w.done(w.result)
	}
}

func (j *journal) append(records []*record) error {
	last, err := appendRecords(j.log, laneJournal, j.position().Total, records)
	if err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.end = last.cursor
	j.written.notify()
	return nil
}

// position returns the end of the synced records.
func (j *journal) position() cursor {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.end
}
