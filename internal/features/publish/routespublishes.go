package publish

import (
	"cmp"
	"context"
	"net/http"
	"time"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/protocol/mqttingest"
	"github.com/sluice-iot/sluice/telemetry"
)

// publishesBytesMax bounds the body of a PublishBatch.
const publishesBytesMax = 8 << 20

// The limits in the schema of a PublishBatch.
const (
	clientCharactersMax = 128
	publishesMax        = 1024
)

// Reason codes of MQTT 5.
const (
	codeInvalidTopic = 0x90
	codeTooLarge     = 0x95
	codeQuarantined  = 0x99
)

var refusalCodes = map[telemetry.Refusal]byte{
	telemetry.RefusalDenied: 0x87, telemetry.RefusalTopic: codeInvalidTopic, telemetry.RefusalTooLarge: codeTooLarge, telemetry.RefusalQuota: 0x97,
}

func (s *routes) publishesRoute() {
	httpapi.Receive(s.Server, rbac.Telemetry, huma.Operation{
		OperationID: "publish-batch", Method: http.MethodPost, Path: "/api/v1/telemetry/publishes", Summary: "Publish telemetry by topic, with one acknowledgement for each publish",
		Description:   "For programs with an API token but no MQTT credentials, such as sluice import. A topic that begins with $aws/rules/NAME/ reaches no subscriber. Returns 503 if an outcome is unknown: resend the batch with dup set.",
		DefaultStatus: http.StatusOK, MaxBodyBytes: publishesBytesMax,
		SkipValidateBody: true, // matching each payload against a pattern for base64 costs more than storing it
	}, s.publishBatch)
}

func (s *routes) publishBatch(ctx context.Context, b *v1.PublishBatch) (v1.PublishAcks, error) {
	if b.Client == "" || utf8.RuneCountInString(b.Client) > clientCharactersMax || b.Publishes == nil || len(b.Publishes) > publishesMax {
		return v1.PublishAcks{}, httpapi.Problemf(http.StatusBadRequest, "a batch needs a client of 1 to %d characters, and a list of at most %d publishes", clientCharactersMax, publishesMax)
	}
	ctx, cancel := context.WithTimeout(ctx, s.Config.CommitTimeout)
	defer cancel()
	type outcome struct {
		at     int
		result telemetry.Result
	}
	out := v1.PublishAcks{Acks: make([]v1.PublishAck, len(b.Publishes))}
	outcomes := make(chan outcome, len(b.Publishes))
	open := 0
	for i, p := range b.Publishes {
		publish := s.publish
		if as := mqttingest.BasicIngest(p.Topic); as != "" {
			p.Topic = as
			publish = s.publishUnannounced
		}
		topic, weight := telemetry.ParseTopic(p.Topic), int64(len(p.Payload))
		pub := &telemetry.Publish{Client: b.Client, Topic: p.Topic, Payload: p.Payload, Received: clock.Micros(time.Now()), QoS: 1, PacketID: p.PacketID, Dup: p.Dup}
		switch {
		case topic.Kind != telemetry.TopicDevice && topic.Kind != telemetry.TopicGateway:
			out.Acks[i] = v1.PublishAck{Code: codeInvalidTopic, Reason: "invalid topic: use devices/ID/telemetry or gateways/ID/telemetry"}
			continue
		case len(p.Payload) > s.Config.MessageBytesMax:
			out.Acks[i] = v1.PublishAck{Code: codeTooLarge, Reason: s.reader.TooLong("", p.Payload, "")}
			continue
		case topic.Kind == telemetry.TopicDevice:
			pub.Device = topic.ID
		}
		if err := s.reader.Inflight().Acquire(ctx, weight); err != nil {
			return out, errOutcomeUnknown("too many messages are in flight")
		}
		open++
		publish(ctx, pub, func(r telemetry.Result) {
			s.reader.Inflight().Release(weight)
			outcomes <- outcome{i, r}
		})
	}
	for ; open > 0; open-- {
		select {
		case <-ctx.Done():
			return out, errOutcomeUnknown("timeout")
		case o := <-outcomes:
			var known bool
			if out.Acks[o.at], known = ackOf(&o.result); !known {
				return out, errOutcomeUnknown(cmp.Or(o.result.Reason, "not committed"))
			}
		}
	}
	return out, nil
}

func errOutcomeUnknown(cause string) error {
	p := httpapi.Problemf(http.StatusServiceUnavailable, "the outcome of some publishes is unknown (%s): send the batch again with dup set", cause)
	p.RetryAfter = httpapi.RetryAfterDefault
	return p
}

// ackOf follows the broker: a publish of which only a part was refused has no acknowledgement.
func ackOf(r *telemetry.Result) (ack v1.PublishAck, known bool) {
	stored := r.Applied + r.Duplicate
	switch {
	case r.Unknown > 0 || r.Refused > 0 && stored+r.Quarantined > 0 || stored+r.Quarantined+r.Refused == 0:
		return ack, false
	case r.Refused > 0:
		return v1.PublishAck{Code: cmp.Or(refusalCodes[r.Refusal], refusalCodes[telemetry.RefusalQuota]), Reason: r.Reason}, true
	case stored == 0 && r.Quarantined > 0:
		return v1.PublishAck{Code: codeQuarantined, Reason: r.Reason}, true
	}
	return ack, true
}
