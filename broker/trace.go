package broker

import (
	"bytes"
	"cmp"
	"strings"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/protocol/bridge"
	"github.com/sluice-iot/sluice/internal/protocol/mqttingest"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/trace"
	"github.com/sluice-iot/sluice/telemetry"
)

// traceParent is the user property by which a client makes a publish part of its trace (W3C Trace Context); "" if there is none.
func traceParent(pk *packets.Packet) string {
	for i := range pk.Properties.User {
		if p := &pk.Properties.User[i]; strings.EqualFold(p.Key, "traceparent") {
			return p.Val
		}
	}
	return ""
}

// traceAnswer notes a publish whose answer is not plain success, unless the ingest path knows of it.
func (p *publish) traceAnswer(code packets.Code) {
	rec := p.conn.b.cfg.Trace
	switch {
	case code == codeServersTopic && bridge.IsStateTopic(p.Topic): // every Mosquitto bridge sends it
	case code == mqttingest.CodeUnwanted && p.atEdge: // its readings are stored
	case code == mqttingest.CodeUnwanted:
		if strings.HasSuffix(p.Topic, "/commands") { // to a device, not from it
			return
		}
		rec.Unrouted(&p.Publish, code.Reason)
	case code.Code >= packets.ErrUnspecifiedError.Code && (p.answerOnly || p.forwardOnly):
		rec.Refused(&p.Publish, &telemetry.Result{Refused: 1, Reason: reasonOf(code)})
	}
}

// traceUnread samples a delivered publish that is not telemetry and had no subscriber, except to all topics. A retained
// message may be meant for later subscribers, so it counts only if it could hold a number.
func (p *publish) traceUnread(m *session.Message) {
	if !p.forwardOnly || p.atEdge {
		return
	}
	if !m.Unwanted && !m.Unclaimed || strings.HasSuffix(p.Topic, "/commands") || m.Retain && !bytes.ContainsAny(p.Payload, "0123456789") {
		return
	}
	p.conn.b.cfg.Trace.Unread(p.conn.identity.Name, &p.Publish)
}

// traceEnd notes that the node ends a connection, unless it does so with all of them.
func (c *conn) traceEnd(cause packets.Code) {
	if cause.Code >= packets.ErrUnspecifiedError.Code && cause.Code != packets.ErrServerShuttingDown.Code && cause != codeShed && cause != codeElsewhere {
		c.b.cfg.Trace.Closed(trace.Connection, c.client, c.RemoteAddr(), reasonOf(cause))
	}
}

// reasonOf is a code in words, for operators.
func reasonOf(code packets.Code) string {
	if code == codeServersTopic {
		return "topics that begin with $ are reserved, and this one is not supported"
	}
	return cmp.Or(code.Reason, strings.ReplaceAll(reasonLabel(code), "_", " "))
}
