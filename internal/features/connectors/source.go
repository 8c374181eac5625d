package connectors

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/telemetry"
)

// openBytesMax bounds what a source has in flight, well below the limit that it shares with the node's clients.
const openBytesMax = 8 << 20

// Mapper converts foreign payloads to telemetry. It is implemented by *mapping.Mapper.
type Mapper interface {
	Covers(topic string) bool
	ReadsEmpty(topic string) bool
	Map(p *telemetry.Publish, user string) bool
}

// record is a Kafka record, a JetStream message or an MQTT message.
type record struct {
	id    string // the same in every redelivery, and different for every other record
	topic string // with slashes between the tokens of a NATS subject
	key   []byte
	value []byte    // nil for a tombstone
	time  int64     // microseconds, as stored by the other system
	clock *timeline // of its partition or stream

	message *mqttMessage // replaces the other fields
}

// reader is a session with the system that a source reads.
type reader interface {
	// read waits briefly and returns the next batch, which may be empty. It fails if the system is unreachable.
	read(context.Context) ([]record, error)
	// commit marks the last batch as consumed.
	commit(context.Context) error
	// position returns the point before which all records are durable, or false if it is not known yet.
	position() (position, bool)
	// lag returns the number of uncommitted records, or -1 if it is unknown.
	lag() int64
	close()
}

// runSource runs one session. It returns only with an error.
func (w *worker) runSource(ctx context.Context) error {
	open := openKafkaReader
	switch w.def.Type {
	case v1.ConnectorNATS:
		open = openNATSReader
	case v1.ConnectorMQTT:
		open = openMQTTReader
	}
	r, err := open(ctx, w)
	if err != nil {
		w.setLag(-1)
		return err
	}
	defer r.close()
	defer w.notePosition(r)
	for {
		w.notePosition(r)
		records, err := r.read(ctx)
		if err != nil {
			return err
		}
		w.setLag(r.lag())
		p, err := w.ingest(ctx, records)
		if err != nil {
			return err
		}
		if err := r.commit(ctx); err != nil {
			return err
		}
		w.setLag(r.lag())
		w.advance(p)
	}
}

// ingest returns without an error only if all records are durable or skipped.
func (w *worker) ingest(ctx context.Context, records []record) (progress, error) {
	p := progress{records: int64(len(records))}
	var publishes []*telemetry.Publish
	for i := range records {
		if pub := w.convert(&records[i]); pub != nil {
			publishes = append(publishes, pub)
		} else {
			p.skipped++
		}
	}
	ctx, cancel := context.WithTimeout(ctx, batchTimeout)
	defer cancel()
	type outcome struct {
		publish *telemetry.Publish
		telemetry.Result
	}
	outcomes := make(chan outcome, len(publishes))
	var open, openBytes int64
	submit := func(pub *telemetry.Publish) {
		open, openBytes = open+1, openBytes+pub.Cost()
		w.deps.Publish(pub, func(r telemetry.Result) { outcomes <- outcome{pub, r} })
	}
	for open > 0 || len(publishes) > 0 {
		for ; len(publishes) > 0 && openBytes < openBytesMax; publishes = publishes[1:] {
			submit(publishes[0])
		}
		select {
		case <-ctx.Done():
			return p, fmt.Errorf("store records: %d are not durable yet: %w", open, ctx.Err())
		case o := <-outcomes:
			open, openBytes = open-1, openBytes-o.publish.Cost()
			switch {
			case o.Refused > 0 && o.Refusal != telemetry.RefusalQuota && o.publish.Quarantine == "":
				// No retry can succeed, and there is no publisher to tell.
				whole := *o.publish
				if whole.Quarantine = o.Reason; whole.Source != nil {
					whole.Payload = whole.Source
				}
				submit(&whole)
			case o.Refused+o.Unknown > 0:
				return p, fmt.Errorf("store record %s: %s", o.publish.Client, cmp.Or(o.Reason, "its shard did not answer"))
			case o.Quarantined > 0:
				p.quarantined++
			}
		}
	}
	return p, nil
}

// convert returns nil for a record that has nothing to store.
func (w *worker) convert(r *record) *telemetry.Publish {
	if r.message != nil {
		return w.convertMessage(r.message)
	}
	if r.value == nil {
		return nil
	}
	key, now := keyText(r.key), clock.Micros(time.Now())
	topic := strings.NewReplacer("{topic}", r.topic, "{key}", key).Replace(w.def.mappingTopic())
	if key == "" {
		topic = strings.TrimSuffix(topic, "/")
	}
	if len(r.value) == 0 && !w.deps.Mapper.ReadsEmpty(topic) {
		return nil
	}
	stored := r.time
	if stored < telemetry.UptimeMax { // a producer set no timestamp
		stored = now
	}
	pub := &telemetry.Publish{Client: key, Topic: strings.ToValidUTF8(topic, "?"), Payload: withoutSchemaHeader(r.value), Received: stored, QoS: 1}
	switch t := telemetry.ParseTopic(pub.Topic); {
	case len(r.value) > telemetry.PayloadBytesMax:
		pub.Payload, pub.Quarantine = r.value[:telemetry.WholeBytesMax], telemetry.ErrPayloadTooLarge.Error()
	case t.Kind == telemetry.TopicInvalid && !(t.Nested() && w.deps.Mapper.Covers(pub.Topic)):
		pub.Quarantine = telemetry.ErrDeviceID.Error()
	case t.Kind == telemetry.TopicDevice:
		pub.Device = t.ID
		w.deps.Mapper.Map(pub, w.def.stateName()) // native telemetry stays as it is
	case t.Kind == telemetry.TopicGateway:
	case w.deps.Mapper.Covers(pub.Topic):
		if !w.deps.Mapper.Map(pub, w.def.stateName()) {
			return nil
		}
	case telemetry.ValidDeviceID(string(r.key)) && !bytes.Contains(r.value, []byte(`"device_id"`)):
		pub.Device = key
	}
	// With the group in its identity, a record that was quarantined can be read again after the mapping is corrected.
	pub.Client, pub.Dup, pub.Received = w.def.group()+"/"+r.id, true, now
	pub.Time = r.clock.reserve(stored, messagesMax(pub.Payload))
	return pub
}

// schemaHeaderBytes is the length of a zero byte and a schema ID, which serializers for Confluent's Schema Registry prepend.
const schemaHeaderBytes = 5

// withoutSchemaHeader removes the header only from a JSON object or array, so other binary payloads stay intact.
func withoutSchemaHeader(value []byte) []byte {
	if len(value) <= schemaHeaderBytes || value[0] != 0 {
		return value
	}
	if body := bytes.TrimSpace(value[schemaHeaderBytes:]); json.Valid(body) && (body[0] == '{' || body[0] == '[') {
		return body
	}
	return value
}

// keyBytesMax bounds the part of a record's key that appears in its topic.
const keyBytesMax = 512

// keyText returns a binary key in hexadecimal.
func keyText(key []byte) string {
	if len(key) > keyBytesMax || !utf8.Valid(key) || bytes.ContainsFunc(key, unicode.IsControl) {
		return hex.EncodeToString(key[:min(len(key), keyBytesMax/2)])
	}
	return string(key)
}

// messagesMax is an upper bound of the valid messages in a payload.
func messagesMax(payload []byte) int64 {
	if bytes.HasPrefix(payload, []byte("{")) {
		return 1
	}
	return int64(min(max(bytes.Count(payload, []byte("{")), 1), telemetry.MessagesMax))
}

// timeline gives the records of a partition distinct times. Kafka's timestamps count milliseconds, and equal readings
// with the same time would become one row.
type timeline struct{ last int64 }

// shiftMax bounds how far a record's time is moved forward, in microseconds.
const shiftMax = 100_000

// reserve returns the first of n consecutive microseconds, at or shortly after t.
func (l *timeline) reserve(t, n int64) int64 {
	if t <= l.last && l.last-t < shiftMax {
		t = l.last + 1
	}
	l.last = t + n - 1
	return t
}
