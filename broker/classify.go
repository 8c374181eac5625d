package broker

import (
	"strings"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/protocol/mqttingest"
	"github.com/sluice-iot/sluice/telemetry"
)

// classify decides whether a publish is telemetry, a message for subscribers, a request to a reserved topic, or refused.
func (c *conn) classify(p *publish) {
	topic := telemetry.ParseTopic(p.Topic)
	switch {
	case topic.Kind == telemetry.TopicInvalid && !(topic.Nested() && c.b.servesNested(p)):
		p.refusePermanently(mqttingest.CodeBadDevice)
	case strings.HasPrefix(p.Topic, "$"):
		c.reserve(p)
	case !mqttingest.ValidTopic(p.Topic):
		p.refusePermanently(mqttingest.CodeBadTopic)
	case !c.mayPublish(p.Topic, p.retain()):
		c.deny(p, false)
	case c.reader.oversize != nil || len(p.Payload) > c.b.cfg.PayloadBytesMax:
		p.Device, _ = c.peek(p)
		p.refusePermanently(mqttingest.CodeTooLarge) // 0x95 is not among the codes of an ack
	case p.retain() && len(p.Payload) == 0 && (p.atEdge || topic.Kind != telemetry.TopicOther): // it only clears
		p.forwardOnly = true
	case p.atEdge && topic.Custom():
		p.forwardOnly = true
	case topic.Nested() && !c.b.covers(p.Topic): // a replay can store it once there is a mapping
		p.Quarantine = mqttingest.CodeBadDevice.Reason
		p.custom = true
		p.mustDeliver = true
	case topic.Custom():
		p.mustDeliver = c.mapped(p)
		p.forwardOnly = !p.mustDeliver
		if p.mustDeliver {
			p.May = mayStore(c.rights, p.Topic, c.mayWrite)
		} else if c.awaitsMapping(p) && !c.addressesDevice(p.Topic) && !c.b.hasAudience(p) {
			c.keepUnmapped(p)
		}
	case topic.Kind == telemetry.TopicDevice:
		p.Device = topic.ID
		if m := c.b.cfg.Mapper; m != nil && m.MapsDeviceTopics() && c.mapped(p) {
			p.May = c.mayWrite
		}
	default:
		p.May = c.mayWrite
	}
}

// codeServersTopic refuses a topic of the server. The code needs no reason string.
var codeServersTopic = packets.Code{Code: packets.ErrTopicNameInvalid.Code}

// refuse makes p a publish that is only answered, with a code and in its turn.
func (p *publish) refuse(code packets.Code) {
	p.refusal = code
	p.answerOnly = true
	if u, ok := p.conn.rights.(Uplink); ok {
		u.Refused(p.Topic)
	}
}

// refusePermanently refuses p for a cause that a resend will not change. MQTT 3.1.1 has no negative acknowledgement, and a
// disconnected client would resend p for ever. Its publish is therefore quarantined and acknowledged.
func (p *publish) refusePermanently(code packets.Code) {
	if p.QoS == 0 || p.conn.version == 5 {
		p.refuse(code)
		return
	}
	p.Quarantine = code.Reason
}

// deny refuses a publish that no policy allows. The refusal is permanent for telemetry, for any payload that the client has
// declared to be telemetry, and for a message that a later mapping may read.
func (c *conn) deny(p *publish, declared bool) {
	if p.QoS > 0 && c.version < 5 {
		if device, ok := c.peek(p); ok || declared {
			p.Device = device
			p.refusePermanently(codeNoPublish)
			return
		}
		if c.awaitsMapping(p) {
			p.Device = c.ownDevice()
			p.refusePermanently(codeNoPublish)
			return
		}
	}
	p.refuse(codeNoPublish)
}

// quarantineRefused is refusePermanently for a refusal by the ingest path. It reports whether p was submitted again.
func (p *publish) quarantineRefused(r *telemetry.Result) bool {
	if p.Quarantine != "" || !mqttingest.PermanentlyRefused(r) {
		return false
	}
	// A negative acknowledgement means that nobody has received the publish.
	delivered := p.mustDeliver && (p.QoS == 0 || p.conn.b.hasAudience(p))
	if !delivered && (p.QoS == 0 || p.conn.version == 5) {
		return false
	}
	if p.Source != nil { // a replay maps it again
		p.Payload, p.Source = p.Source, nil
		p.Device, _ = p.conn.peek(p)
	}
	p.Quarantine = r.Reason
	p.custom = p.mustDeliver // subscribers do not get refused native telemetry
	p.conn.b.ingest.Publish(&p.Publish, p.done)
	return true
}
