package connectors

import (
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// redeliveryWait is the time after which all unacknowledged messages are due again. Until then the server sends new
// ones, so waiting keeps the order.
const redeliveryWait = ackWait + time.Second

// streamPosition is the position of a source in a JetStream stream.
type streamPosition struct {
	Sequence   uint64 `json:"sequence"`   // of the last message
	Deliveries uint64 `json:"deliveries"` // the consumer's own sequence number
	History    uint64 `json:"history"`    // see gapDetector
	Clock      int64  `json:"clock,omitempty"`
	// Scanned is the sequence number up to which messages need no report if they expire.
	Scanned uint64 `json:"scanned,omitempty"`
}

type natsReader struct {
	*natsSession
	worker      *worker
	incarnation string
	consumer    jetstream.Consumer
	puller      *puller
	gaps        gapDetector
	clock       timeline
	batch       []*nats.Msg
	pending     int64 // not yet delivered
	checked     time.Time
	caughtUp    time.Time // when a pull last left no message waiting

	durable  streamPosition
	received streamPosition // includes the batch
	// contiguous is set while every unacknowledged message is in the batch. Otherwise only the server knows the position.
	contiguous bool
}

func openNATSReader(ctx context.Context, w *worker) (reader, error) {
	s, err := dialNATS(ctx, w.def)
	if err != nil {
		return nil, err
	}
	r := &natsReader{natsSession: s, worker: w, incarnation: s.stream.CachedInfo().Created.UTC().Format(time.RFC3339Nano)}
	if err = r.attach(ctx); err == nil {
		r.puller, err = newPuller(s, w.def.Domain, r.consumer.CachedInfo())
	}
	if err != nil {
		s.close()
		return nil, s.explain("set up consumer "+w.def.group(), err)
	}
	r.puller.redelivering = !r.contiguous
	if !r.contiguous && !retry.Wait(ctx, redeliveryWait) {
		s.close()
		return nil, ctx.Err()
	}
	return r, nil
}

// begin continues the timeline of the saved position, unless the consumer is going to repeat earlier messages.
func (r *natsReader) begin(info *jetstream.ConsumerInfo, saved *streamPosition) {
	if saved != nil && info.Delivered.Stream >= saved.Sequence {
		r.durable, r.clock.last = *saved, saved.Clock
	}
	r.follow(info)
}

// follow takes the position from the server. The batch must be empty.
func (r *natsReader) follow(info *jetstream.ConsumerInfo) {
	r.pending = int64(info.NumPending)
	r.contiguous = info.NumAckPending == 0
	r.received = streamPosition{Sequence: info.Delivered.Stream, Deliveries: info.Delivered.Consumer, History: r.gaps.history, Clock: r.clock.last}
	if !r.contiguous {
		r.received.Sequence = max(info.AckFloor.Stream, r.durable.Sequence)
	}
	r.durable = r.received
	r.gaps.pass(r.durable.Sequence)
	r.durable.Scanned = r.gaps.accounted
}

func (r *natsReader) read(ctx context.Context) (records []record, err error) {
	if r.batch, err = r.puller.next(ctx); err != nil {
		return nil, r.explain("read stream", err)
	}
	metadata := make([]*nats.MsgMetadata, len(r.batch))
	for i, msg := range r.batch {
		if metadata[i], err = msg.Metadata(); err != nil {
			return nil, fmt.Errorf("read stream: %w", err)
		}
		if r.contiguous && metadata[i].Sequence.Consumer != r.received.Deliveries+uint64(i)+1 {
			r.pending = int64(metadata[i].NumPending) + int64(i) + 1
			return nil, r.awaitRedelivery(ctx)
		}
	}
	for i, meta := range metadata {
		if i == 0 && r.contiguous && meta.Sequence.Stream > r.gaps.accounted+1 && r.mayHaveMissed() {
			if _, err := r.checkStream(ctx, meta.Sequence.Stream); err != nil {
				return nil, err
			}
		}
		if r.accept(meta) {
			records = append(records, r.recordOf(r.batch[i], meta))
		}
	}
	if len(r.batch) == 0 && (r.serverError.Load() != nil || time.Since(r.checked) >= checkInterval) {
		err = r.check(ctx)
	}
	if r.pending == 0 {
		r.caughtUp = time.Now()
	}
	return records, err
}

// awaitRedelivery handles messages that were delivered to another client, usually the source's previous node, which may
// stop without storing them. The batch is left unacknowledged, so that the server repeats all of them in order.
func (r *natsReader) awaitRedelivery(ctx context.Context) error {
	r.batch = nil
	r.contiguous = false
	r.puller.redelivering = true
	r.worker.setLag(r.lag())
	if !retry.Wait(ctx, redeliveryWait) {
		return ctx.Err()
	}
	if r.stream.CachedInfo().Config.Retention != jetstream.LimitsPolicy { // the other client's acknowledgements remove messages
		return nil
	}
	_, err := r.checkStream(ctx, math.MaxUint64)
	return err
}

// mayHaveMissed is false for a filtered source that keeps up, because the messages that it skips are of other subjects.
func (r *natsReader) mayHaveMissed() bool {
	return !r.gaps.filtered || r.pending > 0 || time.Since(r.caughtUp) > checkInterval
}

// accept returns false for the redelivery of a message that this session has already received.
func (r *natsReader) accept(meta *nats.MsgMetadata) bool {
	r.pending = int64(meta.NumPending)
	if !r.contiguous {
		return true
	}
	r.received.Deliveries = meta.Sequence.Consumer
	if meta.Sequence.Stream <= r.received.Sequence && meta.NumDelivered > 1 {
		return false
	}
	r.received.Sequence = meta.Sequence.Stream
	r.gaps.delivered(meta.Sequence.Stream)
	return true
}

func (r *natsReader) recordOf(msg *nats.Msg, meta *nats.MsgMetadata) record {
	return record{
		id:    fmt.Sprintf("nats:%s:%d:%d", meta.Stream, meta.Sequence.Stream, meta.Timestamp.UnixNano()),
		topic: strings.ReplaceAll(msg.Subject, ".", "/"),
		key:   []byte(msg.Subject[strings.LastIndexByte(msg.Subject, '.')+1:]),
		value: valueOf(msg),
		time:  meta.Timestamp.UnixMicro(),
		clock: &r.clock,
	}
}

// valueOf returns nil only for the empty messages with which JetStream marks a deleted key or an expired subject.
func valueOf(msg *nats.Msg) []byte {
	switch {
	case len(msg.Data) > 0:
		return msg.Data
	case msg.Header.Get("KV-Operation") != "", msg.Header.Get("Nats-Marker-Reason") != "":
		return nil
	}
	return []byte{}
}

// checkStream reports expired messages before a sequence number, and returns the stream's last sequence number.
func (r *natsReader) checkStream(ctx context.Context, before uint64) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	info, err := r.stream.Info(ctx)
	if err != nil {
		return 0, r.explain("look up stream", err)
	}
	if r.mayHaveMissed() {
		r.gaps.missingBefore(min(before, info.State.FirstSeq))
	}
	return info.State.LastSeq, nil
}

func (r *natsReader) consumerInfo(ctx context.Context) (*jetstream.ConsumerInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	info, err := r.consumer.Info(ctx)
	if err != nil {
		return nil, r.explain("look up consumer", err)
	}
	return info, nil
}

// check tells an idle stream from a purged one, or from a consumer that is deleted or paused.
func (r *natsReader) check(ctx context.Context) error {
	if cause := r.serverError.Load(); cause != nil {
		return fmt.Errorf("read stream: %w", *cause)
	}
	last, err := r.checkStream(ctx, math.MaxUint64)
	if err != nil {
		return err
	}
	info, err := r.consumerInfo(ctx)
	if err != nil {
		return err
	}
	if info.Paused {
		return fmt.Errorf("consumer %s is paused: resume it in NATS", info.Name)
	}
	r.checked = time.Now()
	wasContiguous := r.contiguous
	r.follow(info)
	if wasContiguous && !r.contiguous {
		r.pending += int64(info.NumAckPending)
		return r.awaitRedelivery(ctx)
	}
	if r.contiguous && r.pending == 0 && r.gaps.filtered { // the rest of the stream is of other subjects
		r.gaps.pass(last)
		r.durable.Scanned = last
	}
	return nil
}

func (r *natsReader) commit(ctx context.Context) error {
	if len(r.batch) == 0 {
		return nil
	}
	if r.contiguous {
		r.durable = r.received
		r.durable.Clock = r.clock.last
		r.durable.Scanned = r.gaps.accounted
	}
	if err := r.acknowledge(ctx); err != nil {
		return r.explain("acknowledge messages", err)
	}
	r.batch = nil
	if r.contiguous {
		return nil
	}
	info, err := r.consumerInfo(ctx)
	if err == nil {
		r.follow(info)
	}
	return err
}

// acknowledge confirms the batch with one round trip.
func (r *natsReader) acknowledge(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	last := len(r.batch) - 1
	for _, msg := range r.batch[:last] {
		if err := msg.Ack(); err != nil {
			return err
		}
	}
	return r.batch[last].AckSync(nats.Context(ctx))
}

func (r *natsReader) position() (position, bool) {
	return position{Incarnation: r.incarnation, Stream: new(r.durable)}, true
}

func (r *natsReader) lag() int64 { return r.pending + int64(len(r.batch)) }
