package ingest

import (
	"github.com/sluice-iot/sluice/internal/protocol/mqttingest"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// isShared reports whether refusing one message of a publish would hold up others. MQTT cannot refuse part of a publish.
func isShared(pub *telemetry.Publish, messages int) bool {
	return pub.Shared || pub.Parsed != nil || pub.PacketID != 0 && messages > 1
}

// overBudget handles the messages of one block that the shard's memory budget has refused.
type overBudget struct {
	queue   *queue
	data    []byte
	decoded *block.Block // nil until it is needed
}

// quarantine submits message i again, for the quarantine. If it returns false, the refusal is final.
func (o *overBudget) quarantine(i int, t *publication) bool {
	t.mu.Lock()
	t.result.Reason = telemetry.ReasonNoMemory
	t.overBudget = true
	t.mu.Unlock()
	if !t.shared {
		return false
	}
	if o.decoded == nil {
		decoded := new(block.Block)
		if decoded.Decode(o.data) != nil {
			return false
		}
		o.decoded = decoded
	}
	var m telemetry.Message
	o.decoded.Message(i, &m)
	if m.Reason != "" { // the quarantine has refused it, too
		return false
	}
	o.queue.add(&telemetry.Message{
		Device: m.Device, Received: m.Received, Dup: m.Dup, Retry: m.Retry, Packet: m.Packet,
		Reason: telemetry.ReasonNoMemory, Topic: "devices/" + m.Device + "/telemetry", Payload: mqttingest.Payload(&m),
	}, t, false)
	return true
}

// reportOverBudget completes the result of a publish with refused messages, so that its sender retries later.
func (t *publication) reportOverBudget() {
	t.result.Refusal = telemetry.RefusalQuota
	if t.result.Applied+t.result.Duplicate == 0 { // the recorder attributes a refusal to every device of the publish
		t.pipeline.cfg.Trace.Refused(t.publish, &t.result)
	}
}
