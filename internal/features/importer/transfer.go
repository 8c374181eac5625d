package importer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/protocol/publisher"
)

// tickEvery bounds how long a batch waits for its end, and how long an idle
// importer does not look around.
const tickEvery = 200 * time.Millisecond

// unpublishedPrefix selects basic ingest, which stores a message without giving it to subscribers.
const unpublishedPrefix = "$aws/rules/import/"

// syncEvery is how often the state file is forced to the disk.
const syncEvery = time.Second

// transfer sends all lines and waits for their answers.
func (r *run) transfer(ctx context.Context) error {
	reading, stop := context.WithCancel(context.WithoutCancel(ctx))
	chunks := make(chan chunk, chunksAhead)
	var wg sync.WaitGroup
	wg.Go(func() { r.maker.read(reading, chunks) })
	defer func() {
		stop()
		r.src.Close()                // ends a read of a pipe
		if r.cfg.Input.Path != "-" { // a read of standard input may last for ever
			wg.Wait()
		}
	}()
	err := r.pump(ctx, chunks)
	if err == nil {
		err = r.settle(ctx)
	}
	if err != nil && !errors.Is(err, errState) {
		// What is under way may still be answered: the less is sent twice.
		drain, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.cfg.DrainTimeout)
		defer cancel()
		_ = r.settle(drain) // the first error is the one to tell
		if ctx.Err() != nil {
			err = fmt.Errorf("%w after line %d", ErrInterrupted, r.ledger.at.line)
		}
		return errors.Join(err, r.store(true))
	}
	if err != nil {
		return err
	}
	if err := r.maker.account(r.im.Progress().Counts); err != nil {
		return err
	}
	r.state.Complete = true
	return r.store(true)
}

// pump sends what comes out of chunks until its end.
func (r *run) pump(ctx context.Context, chunks <-chan chunk) error {
	tick := time.NewTicker(tickEvery)
	defer tick.Stop()
	for {
		select {
		case c, ok := <-chunks:
			if !ok {
				return nil
			}
			for i := range c.items {
				if err := r.item(ctx, &c.items[i]); err != nil {
					return err
				}
			}
			r.im.raw.Store(c.raw)
			if c.err != nil {
				return c.err
			}
			if err := r.collect(); err != nil {
				return err
			}
		case <-r.answers.ready:
			if err := r.collect(); err != nil {
				return err
			}
		case <-tick.C:
			if err := r.sendAll(ctx); err != nil {
				return err
			}
			if err := r.collect(); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// settle sends what is left and waits until nothing is under way.
func (r *run) settle(ctx context.Context) error {
	if err := r.sendAll(ctx); err != nil {
		return err
	}
	for r.flying > 0 {
		if err := r.wait(ctx); err != nil {
			return err
		}
	}
	return r.collect()
}

// item gives one row its way.
func (r *run) item(ctx context.Context, it *item) error {
	from := position{it.first - 1, it.offset}
	lines := it.last - it.first + 1
	if it.more {
		lines = 0
	}
	skip := func(c Counts) {
		c.Lines = lines
		r.ledger.entries = append(r.ledger.entries, &entry{from: from, last: it.last, conn: -1, done: true, counts: c})
		r.live(c)
	}
	conn := -1
	if it.messages > 0 {
		conn = r.connOf(it.device)
		// An interruption here must leave the position before the row.
		if err := r.room(ctx, conn, it.messages); err != nil {
			return err
		}
	}
	defer func() {
		if r.inside = it.more; !it.more {
			r.read = position{it.last, it.next}
		}
	}()
	for _, reason := range it.bad {
		r.bad(it.first, reason)
	}
	if it.err != nil {
		r.bad(it.first, it.err.Error())
	}
	if it.messages == 0 {
		c := it.unsent()
		if c.Bad == 0 && !r.inside { // otherwise it ends a line with items of its own
			c.Empty = lines
		}
		skip(c)
		return nil
	}
	if r.inventory != nil && !r.src.Rereadable() {
		r.inventory.add(it)
	}
	b := &r.batches[conn]
	if b.entry == nil {
		b.entry, b.device, b.mixed = &entry{from: from, conn: conn}, it.device, false
		r.ledger.entries = append(r.ledger.entries, b.entry)
		b.body = append(b.body, it.body...)
	} else if !r.cfg.Unpublished || r.maker.ndjson != nil || !b.merge(it) {
		b.body = append(b.body, ',')
		b.last = len(b.body)
		b.body = append(b.body, it.body...)
	}
	b.mixed = b.mixed || b.device != it.device
	b.entry.last = it.last
	b.entry.messages += it.messages
	b.entry.readings += it.readings
	b.entry.rows++
	b.entry.counts.Lines += lines
	b.entry.counts.Cells += int64(len(it.bad))
	b.entry.counts.Repeated += int64(it.repeated)
	b.entry.counts.Expired += int64(it.expired)
	r.ledger.unsaved[conn] += it.messages
	if b.entry.rows >= r.cfg.Batch || r.maker.ndjson != nil && !r.src.Format.Topics || len(b.body) > batchBytesMax {
		return r.send(ctx, conn)
	}
	return nil
}

func (r *run) bad(line int64, reason string) {
	if r.cfg.Bad != nil {
		r.cfg.Bad(line, reason)
	}
}

// live updates what Progress shows.
func (r *run) live(c Counts) {
	r.im.mu.Lock()
	defer r.im.mu.Unlock()
	r.im.counts.add(c)
}

// room waits until a connection may have so many messages more beyond the saved
// position, and until nothing is older than stallMax.
func (r *run) room(ctx context.Context, conn, messages int) error {
	blocked := func() bool {
		full := r.ledger.unsaved[conn] > 0 && r.ledger.unsaved[conn]+messages > unsavedMax
		return full || !r.ledger.oldest.IsZero() && time.Since(r.ledger.oldest) > stallMax
	}
	if !blocked() {
		return nil
	}
	// Lines in batches hold the position back.
	if err := r.sendAll(ctx); err != nil {
		return err
	}
	for blocked() {
		if err := r.collect(); err != nil {
			return err
		}
		if r.ledger.at != r.savedAt {
			if err := r.store(false); err != nil {
				return err
			}
			continue
		}
		if r.flying == 0 { // a single line has more messages than that
			return nil
		}
		if err := r.wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// wait waits for an answer.
func (r *run) wait(ctx context.Context) error {
	select {
	case <-r.answers.ready:
		return r.collect()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// sendAll sends all batches that wait.
func (r *run) sendAll(ctx context.Context) error {
	for i := range r.batches {
		if err := r.send(ctx, i); err != nil {
			return err
		}
	}
	return nil
}

// send publishes the batch of a connection, when there is one.
func (r *run) send(ctx context.Context, conn int) error {
	b := &r.batches[conn]
	if b.entry == nil {
		return nil
	}
	for r.flying >= r.cfg.InFlight {
		if err := r.wait(ctx); err != nil {
			return err
		}
	}
	e := b.entry
	topic := "devices/" + b.device + "/telemetry"
	if b.mixed {
		topic = "gateways/" + r.state.Client + "/telemetry"
	}
	if r.cfg.Unpublished {
		topic = unpublishedPrefix + topic
	}
	payload := b.body
	if e.rows > 1 {
		payload = slices.Concat([]byte{'['}, b.body, []byte{']'})
	}
	publish := r.pubs[conn].Publish
	if r.repeats[conn] > 0 {
		publish = r.pubs[conn].Repeat
		r.repeats[conn] -= e.messages
	}
	e.sent = time.Now()
	if err := publish(ctx, topic, payload, func(res publisher.Result) { r.answers.put(e, res) }); err != nil {
		return err
	}
	r.flying++
	r.im.flying.Add(1)
	*b = batch{}
	return nil
}

// errState marks errors of the state file: saving again would fail again.
var errState = errors.New("position not saved")

// collect takes the answers, moves the position, and saves it when it is time.
func (r *run) collect() error {
	r.spare = r.answers.take(r.spare)
	for _, a := range r.spare {
		r.settled(a.entry, &a.result)
	}
	clear(r.spare)
	r.ledger.advance(r.read)
	if r.ledger.at == r.savedAt {
		return nil
	}
	if time.Since(r.syncedAt) >= syncEvery {
		return r.store(true)
	}
	for i, n := range r.ledger.unsaved {
		if n > unsavedMax/2 && r.ledger.settled[i] > unsavedMax/4 {
			return r.store(false)
		}
	}
	return nil
}

// settled writes an answer into its entry.
func (r *run) settled(e *entry, res *publisher.Result) {
	r.flying--
	r.im.flying.Add(-1)
	n := int64(e.messages)
	switch {
	case errors.Is(res.Err, publisher.ErrClosed):
		return // not known: sent again by the next run
	case res.OK():
		e.counts.Messages, e.counts.Readings = n, int64(e.readings)
	case res.Err != nil:
		e.counts.Refused = n
		r.bad(e.from.line+1, res.Err.Error())
	case res.Reason == publisher.ReasonQuarantined:
		e.counts.Quarantined = n
		r.bad(e.from.line+1, "quarantined: "+res.Text)
	default:
		e.counts.Refused = n
		r.bad(e.from.line+1, fmt.Sprintf("rejected with reason 0x%02x %s", res.Reason, res.Text))
	}
	if res.OK() {
		e.counts.AcceptedRecords = int64(e.rows)
	} else {
		e.counts.RejectedRecords, e.counts.RejectedReadings = int64(e.rows), int64(e.readings)
	}
	e.done = true
	r.live(e.counts)
}

// store writes the state file.
func (r *run) store(sync bool) error {
	r.savedAt = r.ledger.at
	if sync {
		r.syncedAt = time.Now()
	}
	if r.file != nil {
		r.state.Line, r.state.Offset, r.state.Counts = r.ledger.at.line, r.ledger.at.offset, r.ledger.counts
		r.state.PacketIDs = slices.Clone(r.ledger.next)
		if err := r.file.save(&r.state, sync); err != nil {
			return fmt.Errorf("%w: %w", errState, err)
		}
	}
	r.ledger.saved()
	return nil
}
