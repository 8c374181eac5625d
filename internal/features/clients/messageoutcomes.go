package clients

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/broker/tap"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// readingsShown fit a few lines of a page or a terminal.
const readingsShown = 20

const reasonNothingMapped = "a mapping covers the topic, but takes no readings from this message"

func (b *Service) describeLive(m *tap.Message) v1.Message {
	out := v1.Message{
		Received: new(v1.Time(m.Received)), Topic: m.Topic, QoS: int(m.QoS), Retain: m.Retain,
		Outcome: v1.MessageOutcome(m.Outcome), Reason: m.Reason,
	}
	if m.Topic != "" { // otherwise it is an idempotency key
		out.From = m.Client
	}
	out.SetPayload(m.Payload, m.Bytes)
	addReadings(&out, m.Telemetry())
	out.ReadingCount = cmp.Or(out.ReadingCount, m.Readings) // a long payload is not parsed again
	if m.Outcome == tap.NoMapping && b.Mapper != nil && b.Mapper.Covers(m.Topic) {
		out.Reason = reasonNothingMapped
	}
	return out
}

// describeKept reads a retained message by the current mappings, because its original outcome is not stored.
func (b *Service) describeKept(m *session.Message, size int) v1.Message {
	out := v1.Message{Topic: m.Topic, From: m.Origin, QoS: int(m.QoS), Retain: true, Outcome: v1.MessageNoMapping}
	out.SetPayload(m.Payload, size)
	if out.Truncated {
		out.Outcome = v1.MessageUnknown
		out.Reason = "the payload is too long to be examined here"
		return out
	}
	now := clock.Micros(time.Now())
	var e mapping.Explanation
	if b.Mapper != nil && b.Mapper.Covers(m.Topic) {
		e = b.Mapper.ExplainDetached(mapping.Message{Topic: m.Topic, Payload: m.Payload, Client: m.Origin, User: m.Origin, Received: now})
		out.Reason = reasonNothingMapped
	}
	if e.Reason == "" && len(e.Messages) == 0 {
		e.Messages = parseNative(m, now)
	}
	if e.Reason == "" && len(e.Messages) == 0 {
		return out
	}
	out.Outcome = v1.MessageQuarantined
	out.Reason = e.Reason
	for i := range e.Messages {
		out.Reason = cmp.Or(out.Reason, e.Messages[i].Reason)
		if e.Messages[i].Reason == "" {
			out.Outcome = v1.MessageReadings
		}
	}
	addReadings(&out, e.Messages)
	return out
}

// parseNative returns nil unless the topic is that of a device's or gateway's telemetry.
func parseNative(m *session.Message, now int64) []telemetry.Message {
	device := ""
	switch topic := telemetry.ParseTopic(m.Topic); topic.Kind {
	case telemetry.TopicDevice:
		device = topic.ID
	case telemetry.TopicGateway:
	default:
		return nil
	}
	parsed, err := telemetry.NewScanner().Parse(device, m.Payload, now, nil)
	if err != nil {
		return []telemetry.Message{{Reason: err.Error()}}
	}
	return parsed
}

func addReadings(out *v1.Message, messages []telemetry.Message) {
	for i := range messages {
		m := &messages[i]
		for _, r := range slices.Concat(m.Readings, m.Marked) {
			out.ReadingCount++
			if len(out.Readings) < readingsShown {
				out.Readings = append(out.Readings, describeReading(m.Device, r))
			}
		}
	}
}

func describeReading(device string, r telemetry.Reading) v1.MessageReading {
	key := telemetry.ParseKey(r.Sensor)
	out := v1.MessageReading{Device: device, Sensor: key.Sensor, Value: string(r.Value.AppendJSON(nil))}
	if key.IsText {
		out.Value = strconv.Quote(key.Text)
	}
	if key.Status != "" {
		out.Value += " (" + string(key.Status) + ")"
	}
	return out
}
