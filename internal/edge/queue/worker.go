package queue

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/edge/disklog"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/telemetry"
)

// housekeepingInterval paces the processor's timers and the storing of acknowledgements.
const housekeepingInterval = time.Second

// worker turns the journal into batches and alerts. It is the edge.Output of its processor.
type worker struct {
	logger  *slog.Logger
	log     *disklog.Log
	journal *journal
	outbox  *Outbox
	space   *space
	deps    Deps
	calls   chan func(context.Context) error

	interval atomic.Int64 // of batches, as a time.Duration
	// accounted is the journal's message count at position, minus the messages that are not yet in the Outbox.
	accounted      atomic.Uint64
	bypassed       atomic.Bool // the processor has panicked
	snapshotFailed atomic.Bool

	// The rest belongs to run.
	position        cursor
	sealed, alerted uint64 // the output up to these indexes was stored by an earlier process
	processed       uint64 // the processor has seen the records up to this index, but their output is lost
	journalBytes    int64  // processed since the journal was trimmed
	decoder         edgeproto.Decoder
	messages        []edgeproto.Message
	current         *record
	encoder         edgeproto.Encoder
	from            moment    // of the messages in encoder
	opened          time.Time // likewise
	unmonitored     bool      // likewise
	batches         []*record
	alerts          []edge.Alert
}

func (w *worker) run(ctx context.Context) error {
	housekeeping := time.NewTicker(housekeepingInterval)
	defer housekeeping.Stop()
	batchDue := time.NewTimer(0)
	defer batchDue.Stop()
	var written signal // nil until the processor is configured
	for err := error(nil); ; {
		select {
		case <-ctx.Done():
			return w.checkpoint(ctx) // a later version need not replay identically
		case call := <-w.calls:
			err, written = call(ctx), w.journal.written
		case <-housekeeping.C:
			err = w.housekeep(ctx)
		case <-written:
			err = w.step(ctx)
		case <-w.outbox.wanted:
		case <-batchDue.C:
		}
		if err == nil && w.encoder.Len() > 0 {
			if wait := time.Duration(w.interval.Load()) - time.Since(w.opened); wait > 0 {
				batchDue.Reset(wait)
			} else if w.outbox.wantsBatch() {
				err = w.seal(ctx)
			}
		}
		if err != nil {
			return err
		}
	}
}

func (w *worker) housekeep(ctx context.Context) error {
	idle := w.position.Index == w.journal.position().Index
	if idle && w.space.longJournal() { // space has shrunk, so there may be no room for the record that would cause this
		return w.compact(ctx)
	}
	if idle && !w.bypassed.Load() && !w.space.full() {
		if due := w.deps.Processor.Due(); due != 0 && due <= w.outbox.clock.now().Time {
			w.journal.tick()
		}
	}
	if err := w.outbox.flush(); err != nil {
		return err
	}
	if err := w.space.reclaim(); err != nil {
		return err
	}
	return w.outbox.expire(w.space.config.Load().KeepDelivered.Duration)
}

// advance processes the next record of the journal, if there is one.
func (w *worker) advance() error {
	end := w.journal.position()
	r, skipped, err := nextRecord(w.log, laneJournal, w.position.Index, end)
	if err != nil {
		return err
	}
	if r != nil && w.decode(r) != nil {
		r, skipped = nil, r.cursor
	}
	if skipped.Index > max(w.position.Index, w.sealed) {
		if err := w.outbox.loseJournal(w.position, skipped); err != nil {
			return err
		}
	}
	if w.position = skipped; r != nil {
		w.process(r)
		w.position = r.cursor
	}
	if w.position.Index < end.Index {
		w.journal.written.notify()
	}
	return nil
}

// step advances, and stores the output.
func (w *worker) step(ctx context.Context) error {
	if err := w.advance(); err != nil {
		return err
	}
	if err := w.store(ctx); err != nil || w.position.Index <= w.sealed || w.journalBytes < w.space.checkpointBytes() {
		return err
	}
	return w.compact(ctx)
}

func (w *worker) decode(r *record) error {
	w.messages = w.messages[:0]
	if r.messages == 0 {
		return nil
	}
	return w.decoder.Decode(r.body, func(m *edgeproto.Message) {
		var spare edgeproto.Message
		if n := len(w.messages); n < cap(w.messages) {
			spare = w.messages[:n+1][n]
		}
		spare.Readings, spare.Attributes = append(spare.Readings[:0], m.Readings...), append(spare.Attributes[:0], m.Attributes...)
		clone := *m
		clone.Readings, clone.Attributes = spare.Readings, spare.Attributes
		clone.Dup = telemetry.DupKey{}
		w.messages = append(w.messages, clone)
	})
}

// recordOverhead is about the size of a record's headers.
const recordOverhead = 56

func (w *worker) process(r *record) {
	w.current = r
	if r.Index > w.sealed {
		w.journalBytes += int64(len(r.body)) + recordOverhead
	}
	if !w.bypassed.Load() && r.Index > w.processed && w.runProcessor(r) {
		return
	}
	_ = w.decode(r) // it succeeded before the processor modified the messages
	for i := range w.messages {
		w.Message(&w.messages[i])
	}
}

// runProcessor contains a panic, which would otherwise recur at each start and strand the journal.
func (w *worker) runProcessor(r *record) (ok bool) {
	defer func() {
		if cause := recover(); cause != nil {
			w.logger.Error("processing failed", "err", cause, "stack", string(debug.Stack()))
			w.bypassed.Store(true)
			select {
			case w.deps.Panics <- cause:
			default:
			}
		}
	}()
	w.deps.Processor.Process(r.To.Time, r.To.Epoch, w.messages, w)
	return true
}

// Message implements edge.Output.
func (w *worker) Message(m *edgeproto.Message) {
	if w.current.Index <= w.sealed {
		return
	}
	if w.encoder.Full() {
		w.cut()
	}
	if w.encoder.Len() == 0 {
		w.from, w.opened = w.current.from, time.Now()
	}
	stored := *m
	if !needsStamp(m) {
		stored.Received = 0
		w.unmonitored = w.unmonitored || !m.Monitored && m.Backfill != telemetry.BackfillQuiet
	}
	w.encoder.Add(&stored)
}

// Alert implements edge.Output.
func (w *worker) Alert(a *edge.Alert) {
	if w.current.Index > max(w.sealed, w.alerted) {
		w.alerts = append(w.alerts, *a)
	}
}

// cut ends the current batch. If that splits the output of a record, a restart repeats the first part, and the cluster
// deduplicates it.
func (w *worker) cut() {
	if w.encoder.Len() == 0 {
		return
	}
	r := &record{cursor: cursor{To: w.current.To}, from: w.from, messages: uint64(w.encoder.Len()), journal: w.position.Index}
	r.body, r.unmonitored, w.unmonitored = w.encoder.Finish(nil), w.unmonitored, false
	w.encoder.Reset()
	w.batches = append(w.batches, r)
}

func (w *worker) seal(ctx context.Context) error {
	w.cut()
	return w.store(ctx)
}

// store moves alerts and finished batches to the Outbox.
func (w *worker) store(ctx context.Context) error {
	if len(w.alerts) > 0 {
		if err := w.storeAlerts(ctx); err != nil {
			return err
		}
		w.opened = time.Time{} // the readings that explain an alert follow at once
	}
	if w.encoder.Len() > edgeproto.BatchMessages-recordMessagesMax {
		w.cut() // between two records
	}
	if len(w.batches) > 0 {
		if err := w.space.write(ctx, func() error { return w.outbox.append(laneLive, w.batches...) }); err != nil {
			return err
		}
	}
	w.alerts, w.batches = nil, nil
	w.accounted.Store(w.position.Total - uint64(w.encoder.Len()))
	return nil
}

// storeAlerts publishes locally first, so that a crash repeats an alert instead of losing it.
func (w *worker) storeAlerts(ctx context.Context) error {
	records := make([]*record, len(w.alerts))
	for i, a := range w.alerts {
		body, err := json.Marshal(event{Alert: &a})
		if err != nil {
			return fmt.Errorf("encode alert %s: %w", a.Anomaly.ID, err)
		}
		records[i] = &record{cursor: cursor{To: w.current.To}, from: w.current.To, messages: 1, body: body}
		if a.Local != nil {
			w.deps.Announce(a.Local)
		}
	}
	records[len(records)-1].journal = w.position.Index
	return w.space.write(ctx, func() error { return w.outbox.append(laneEvents, records...) })
}
