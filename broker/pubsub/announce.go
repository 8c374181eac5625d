package pubsub

import (
	"bytes"
	"sync"

	"github.com/tidwall/gjson"

	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

var scanners = sync.Pool{New: func() any { return telemetry.NewScanner() }}

// Announce brings telemetry that does not arrive over MQTT to its subscribers. It returns the callback to submit p with,
// which publishes the messages after their commit and then calls done. If that is uncertain, so is the result: the
// sender retries, and the duplicate is published again.
func (h *Hub) Announce(p *telemetry.Publish, done func(telemetry.Result)) func(telemetry.Result) {
	return h.AnnounceFunc(func() []*session.Message { return messagesOf(p) }, done)
}

// AnnounceFunc is Announce for the messages that build returns. It calls build only if there are subscribers.
func (h *Hub) AnnounceFunc(build func() []*session.Message, done func(telemetry.Result)) func(telemetry.Result) {
	if !h.Wanted() {
		return done
	}
	messages := build()
	if len(messages) == 0 {
		return done
	}
	return func(r telemetry.Result) {
		if r.Applied+r.Duplicate == 0 || r.Unknown+r.Refused > 0 {
			done(r)
			return
		}
		g := &gathering{left: len(messages)}
		for _, m := range messages {
			h.Publish(m, session.Key{}, func(err error) {
				if last, err := g.one(err); last && err != nil {
					done(telemetry.Result{Unknown: r.Applied + r.Duplicate + r.Quarantined, Reason: "stored, but not delivered to all subscribers: " + err.Error()})
				} else if last {
					done(r)
				}
			})
		}
	}
}

// messagesOf returns what subscribers get of p. Without a telemetry topic, each valid message goes to its device's topic.
func messagesOf(p *telemetry.Publish) (out []*session.Message) {
	if kind := telemetry.ParseTopic(p.Topic).Kind; p.Source == nil && (kind == telemetry.TopicDevice || kind == telemetry.TopicGateway) {
		return []*session.Message{{Topic: p.Topic, Payload: bytes.Clone(p.Payload), QoS: 1}}
	}
	scanner := scanners.Get().(*telemetry.Scanner)
	defer scanners.Put(scanner)
	var parsed []telemetry.Message
	for _, payload := range elements(p.JSON()) {
		parsed, _ = scanner.Parse(p.Device, payload, p.Received, parsed[:0]) // after an error there is no message
		if len(parsed) > 0 && parsed[0].Reason == "" {
			out = append(out, &session.Message{Topic: "devices/" + parsed[0].Device + "/telemetry", Payload: payload, QoS: 1})
		}
	}
	return out
}

// elements copies the objects of a payload: those of an array, one per line, or a single one.
func elements(payload []byte) (out [][]byte) {
	add := func(_, value gjson.Result) bool {
		out = append(out, []byte(value.Raw))
		return true
	}
	gjson.ForEachLine(string(payload), func(value gjson.Result) bool {
		if value.IsArray() {
			value.ForEach(add)
			return true
		}
		return add(value, value)
	})
	return out
}
