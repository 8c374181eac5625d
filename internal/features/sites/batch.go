package sites

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/internal/protocol/mqttingest"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// Batches that wait for their commit. Each takes about 1 MB.
const (
	connBatchesMax = 8
	nodeBatchesMax = 256
)

// quarantineBytesMax bounds the payloads that are rebuilt for one batch, in which a few bytes can repeat a long text.
// It exceeds any batch of valid messages.
const quarantineBytesMax = 64 << 20

// batch converts the messages of one frame for the log.
type batch struct {
	conn *Conn
	now  int64

	messages    []telemetry.Message
	readings    []telemetry.Reading
	attributes  []telemetry.Attribute
	writable    map[string]bool // by device
	validator   validator
	identity    []byte // scratch
	refill      bool   // the agent never mixes a refill with other messages
	quarantined int    // bytes
}

var batchPool = sync.Pool{New: func() any { return &batch{writable: map[string]bool{}} }}

func newBatch(c *Conn, now int64) *batch {
	b := batchPool.Get().(*batch)
	clear(b.writable)
	*b = batch{conn: c, now: now, messages: b.messages[:0], readings: b.readings[:0], attributes: b.attributes[:0], writable: b.writable}
	return b
}

// serveBatch returns once the messages are queued for their shards, so that commits overlap. The order is preserved.
func (s *Service) serveBatch(ctx context.Context, c *Conn, r *broker.Request) error {
	if c.missed.Load() {
		return &broker.Refusal{Code: codeRefused, Reason: "another batch of this connection was refused: check the deny rules, and that mqtt.payload_kib_max is at least 16"}
	}
	if c.broken == nil {
		c.broken = c.acquire(ctx)
	}
	if c.broken != nil {
		return c.broken
	}
	b := newBatch(c, clock.Micros(time.Now()))
	if err := c.receiver.Receive(r.Payload, b.add); err != nil {
		s.logger.Warn("cannot decode a batch from an edge site", "device", c.site, "err", err)
		c.broken = &broker.Refusal{Code: codeMalformed, Reason: err.Error()}
	}
	if c.broken == nil {
		c.broken = s.omitDeleted(ctx, b)
	}
	if c.broken != nil || len(b.messages) == 0 {
		b.release()
		return c.broken
	}
	c.backlog.Store(c.receiver.Backlog)
	done := r.Defer()
	p := &telemetry.Publish{Client: c.site, Topic: c.gatewayTopic(), Received: b.now, QoS: 1, Parsed: b.messages}
	s.deps.Ingest(p, b.forSubscribers, func(result telemetry.Result) {
		b.release()
		var err error
		if result.Unknown+result.Refused > 0 {
			err = errors.New("the batch was not stored: " + cmp.Or(result.Reason, "a shard is unavailable"))
			retryLater(r, err)
		}
		done(err)
	})
	return nil
}

func (c *Conn) gatewayTopic() string { return "gateways/" + c.site + "/telemetry" }

func (c *Conn) acquire(ctx context.Context) error {
	if err := c.batches.Acquire(ctx, 1); err != nil {
		return fmt.Errorf("wait for earlier batches: %w", err)
	}
	if err := c.service.batches.Acquire(ctx, 1); err != nil {
		c.batches.Release(1)
		return fmt.Errorf("wait for the batches of other sites: %w", err)
	}
	return nil
}

func (b *batch) release() {
	b.conn.service.batches.Release(1)
	b.conn.batches.Release(1)
	b.conn = nil
	batchPool.Put(b)
}

func (b *batch) add(in *edgeproto.Message) {
	m := &in.Message
	b.refill = in.Refill
	if reason := b.check(m); reason != "" {
		b.quarantine(m, reason)
		return
	}
	m.Dup = telemetry.DupKey{}
	if m.Retry = m.Received != 0; m.Retry {
		m.Dup = b.dupKey(m)
	}
	// With NoTime, a repeat would be looked up neither in the late lane nor in the store.
	m.Relayed, m.Received, m.NoTime = true, b.now, false
	b.messages = append(b.messages, *m)
	kept := &b.messages[len(b.messages)-1]
	kept.Readings, kept.Attributes = keep(&b.readings, m.Readings), keep(&b.attributes, m.Attributes)
}

// keep returns a copy of items at the end of an arena.
func keep[T any](arena *[]T, items []T) []T {
	*arena = append(*arena, items...)
	return slices.Clip((*arena)[len(*arena)-len(items):])
}

// check returns the reason to quarantine a message, or "".
func (b *batch) check(m *telemetry.Message) string {
	if m.Reason != "" && m.Device == "" {
		return m.Reason
	}
	if !telemetry.ValidDeviceID(m.Device) {
		return fmt.Sprintf("invalid device ID %.64q", m.Device)
	}
	writable, known := b.writable[m.Device]
	if !known {
		writable = b.conn.Writes(m.Device)
		b.writable[m.Device] = writable
	}
	switch {
	case !writable:
		return b.conn.foreign(m.Device)
	case m.Reason != "":
		return m.Reason
	}
	if err := b.validator.check(m); err != nil {
		return err.Error()
	}
	return ""
}

func (c *Conn) foreign(id string) string {
	if c.service.all.Load().owns(c.site, id) {
		return fmt.Sprintf("a policy denies site %s the telemetry of device %.128q", c.site, id)
	}
	return fmt.Sprintf("device %.128q does not belong to site %s: see sluice gateway set --devices", id, c.site)
}

func (b *batch) quarantine(m *telemetry.Message, reason string) {
	q := telemetry.Message{Received: m.Received, Reason: clip(reason), Topic: b.conn.gatewayTopic(), Retry: true}
	if telemetry.ValidDeviceID(m.Device) {
		q.Device, q.Topic = m.Device, telemetryTopic(m.Device)
	}
	if m.Reason != "" {
		q.Topic, q.Payload = clip(m.Topic), bytes.Clone(m.Payload)
	} else if b.quarantined < quarantineBytesMax {
		q.Payload = mqttingest.Payload(m)
	}
	b.quarantined += len(q.Payload)
	q.Payload = q.Payload[:min(len(q.Payload), telemetry.WholeBytesMax)]
	q.Dup = b.dupKey(&q)
	q.Received = b.now
	b.messages = append(b.messages, q)
}

// dupKey identifies a message by the agent's stamp and its content, since the parts of a reduced message share a stamp.
// It omits the time of a stamped message, which two clones may have repaired differently.
func (b *batch) dupKey(m *telemetry.Message) telemetry.DupKey {
	id := wire.AppendString(wire.AppendString(b.identity[:0], b.conn.site), m.Device)
	id = strconv.AppendBool(wire.AppendInt(id, m.Received), m.Derived)
	for _, r := range m.Readings {
		id = wire.AppendUint(wire.AppendString(id, r.Sensor), math.Float64bits(r.Value.Float64()))
	}
	for _, a := range m.Attributes {
		id = wire.AppendString(wire.AppendString(id, a.Key), a.Value)
	}
	b.identity = id
	key := telemetry.DupKey(xxh3.Hash128Seed(id, xxh3.Hash(m.Payload)).Bytes())
	key[0] |= 1 // the zero key means none
	return key
}

// forSubscribers omits a refill, and the outputs of models, which the cluster does not publish either.
func (b *batch) forSubscribers() (out []*session.Message) {
	if b.refill {
		return nil
	}
	for i := range b.messages {
		if m := &b.messages[i]; m.Reason == "" && !m.Derived {
			out = append(out, &session.Message{Topic: telemetryTopic(m.Device), Payload: mqttingest.Payload(m), QoS: 1, Origin: b.conn.site})
		}
	}
	return out
}
