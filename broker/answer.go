package broker

import (
	"encoding/binary"
	"unicode/utf8"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/protocol/mqttingest"
	"github.com/sluice-iot/sluice/telemetry"
)

// answer says what a result means for the publisher.
type answer uint8

const (
	answerSuccess answer = iota
	answerCode           // a negative ack with the code
	answerNever          // its fate is unknown: no answer, ever
)

// judge turns a result into an answer. Success claims that everything in the
// publish is durable; a negative code claims that nothing of it is; whatever is in
// between, or adds up to nothing, is not answered, so that the client sends it
// again and deduplication sorts it out.
func judge(r *telemetry.Result) (answer, packets.Code, int) {
	switch code, known := mqttingest.ReasonCode(r); {
	case !known:
		return answerNever, packets.CodeSuccess, outcomeUnknown
	case r.Refused > 0:
		return answerCode, code, outcomeRefused
	case code != packets.CodeSuccess:
		return answerCode, code, outcomeQuarantined
	case r.Quarantined > 0:
		return answerSuccess, packets.CodeSuccess, outcomeMixed
	case r.Applied > 0:
		return answerSuccess, packets.CodeSuccess, outcomeApplied
	default:
		return answerSuccess, packets.CodeSuccess, outcomeDuplicate
	}
}

// outcome says how p is answered, once its result is known.
func (p *publish) outcome() (answer, packets.Code, int) {
	switch {
	case p.refusal.Code != 0:
		return answerCode, p.refusal, outcomeRefused
	case p.answerOnly:
		return answerSuccess, packets.CodeSuccess, outcomeLocal
	}
	what, code, outcome := judged(&p.result, p.custom)
	if p.forwardOnly && what == answerSuccess {
		outcome = outcomeLocal
		if !p.request && p.delivery.Unwanted && !p.delivery.Retain {
			code = mqttingest.NoSubscribers(p.Topic)
		}
	}
	if p.unheard && what == answerSuccess {
		code = mqttingest.NoSubscribers(p.Topic)
	}
	return what, code, outcome
}

// answerLocked answers the publish at the head of the FIFO; false means that it
// must stay there because nothing may be said about it.
//
// MQTT 3.1.1 has no negative ack: a quarantined payload is acknowledged, because it
// is stored, and a refused one ends the connection, because it is not. A publish to a
// topic of the server, or to one that its client has no right to, is acknowledged and goes
// nowhere: its client would send it again after every connect.
func (c *conn) answerLocked(p *publish) bool {
	what, code, outcome := p.outcome()
	if p.refusal.Code != 0 {
		c.b.refused.Add(1)
	}
	if what == answerNever && p.QoS > 0 && c.life.canSend() {
		return false
	}
	c.b.metrics.publishes[p.QoS][outcome].Inc()
	if code.Code != 0 && !p.unheard {
		p.traceAnswer(code)
	}
	if outcome == outcomeRefused {
		c.b.metrics.refused.WithLabelValues("publish", reasonLabel(code)).Inc()
	}
	if p.QoS == 0 || !c.life.canSend() {
		return true
	}
	c.ids.answer()
	if what == answerCode && c.version < 5 {
		if outcome != outcomeQuarantined && code != codeServersTopic && code != codeNoPublish && !p.request {
			c.failLocked(code)
			c.life.mute() // nothing behind it may be answered: order
			return true
		}
		code = packets.CodeSuccess
	}
	kind := packets.Puback
	if p.QoS == 2 {
		kind = packets.Pubrec
		if code.Code >= packets.ErrUnspecifiedError.Code {
			c.ids.reject(p.PacketID)
		} else if !p.repeated {
			c.ids.record(p.PacketID)
		}
	}
	if code.Code == 0 {
		var warned bool
		if c.out.buffer, warned = c.appendWarningAck(c.out.buffer, kind, p.PacketID, &p.result); warned {
			return true
		}
	}
	if code.Code == 0 && len(p.result.Writes) > 0 {
		c.out.buffer = c.appendTokenAck(c.out.buffer, kind, p.PacketID, p.result.Writes)
		return true
	}
	c.out.buffer = c.appendAck(c.out.buffer, kind, p.PacketID, code)
	return true
}

// appendAck encodes PUBACK, PUBREC, PUBREL or PUBCOMP.
func (c *conn) appendAck(dst []byte, kind byte, id uint16, code packets.Code) []byte {
	first := kind << 4
	if kind == packets.Pubrel {
		first |= 2
	}
	if c.version < 5 || code.Code == 0 {
		return append(dst, first, 2, byte(id>>8), byte(id))
	}
	reason := clip(code.Reason, reasonBytesMax)
	size := 3
	if c.problemInfo && reason != "" {
		size = 3 + sizeVarint(3+len(reason)) + 3 + len(reason)
	}
	if c.packetMax > 0 && 1+sizeVarint(size)+size > int(c.packetMax) {
		size = 3
	}
	dst = appendVarint(append(dst, first), size)
	dst = append(binary.BigEndian.AppendUint16(dst, id), code.Code)
	if size > 3 {
		dst = appendVarint(dst, 3+len(reason))
		dst = appendString(append(dst, packets.PropReasonString), reason)
	}
	return dst
}

// clip shortens s to at most n bytes without cutting a character, and keeps out
// what MQTT does not allow in a string.
func clip(s string, n int) string {
	if len(s) > n {
		s = s[:n]
		for len(s) > 0 && !utf8.ValidString(s) {
			s = s[:len(s)-1]
		}
	}
	for i := 0; i < len(s); i++ {
		if s[i] == 0 {
			return s[:i]
		}
	}
	if !utf8.ValidString(s) {
		return ""
	}
	return s
}

func appendVarint(dst []byte, n int) []byte {
	for n > 127 {
		dst = append(dst, byte(n)|0x80)
		n >>= 7
	}
	return append(dst, byte(n))
}

func sizeVarint(n int) int {
	size := 1
	for ; n > 127; n >>= 7 {
		size++
	}
	return size
}

func appendString(dst []byte, s string) []byte {
	return append(binary.BigEndian.AppendUint16(dst, uint16(len(s))), s...)
}

// reasonLabel names a reason code in metrics.
func reasonLabel(code packets.Code) string {
	switch code {
	case codeCommitDeadline:
		return "commit_deadline"
	case codeSlow:
		return "slow"
	case codeShed:
		return "rebalance"
	case codeElsewhere:
		return "elsewhere"
	case codeGivenUp:
		return "given_up"
	case codeMissed:
		return "messages_missed"
	}
	switch code.Code {
	case packets.ErrTopicNameInvalid.Code:
		return "topic"
	case packets.ErrTopicFilterInvalid.Code:
		return "filter"
	case packets.ErrQuotaExceeded.Code:
		return "quota"
	case packets.ErrNotAuthorized.Code, packets.ErrBadUsernameOrPassword.Code, packets.ErrBanned.Code:
		return "not_authorized"
	case packets.ErrPayloadFormatInvalid.Code:
		return "payload"
	case packets.ErrServerBusy.Code, packets.ErrServerUnavailable.Code, packets.ErrUseAnotherServer.Code:
		return "busy"
	case packets.ErrClientIdentifierNotValid.Code:
		return "client_id"
	case packets.ErrMalformedPacket.Code:
		return "malformed"
	case packets.ErrProtocolViolation.Code, packets.ErrUnsupportedProtocolVersion.Code, packets.ErrBadAuthenticationMethod.Code:
		return "protocol"
	case packets.ErrReceiveMaximum.Code:
		return "receive_maximum"
	case packets.ErrTopicAliasInvalid.Code:
		return "topic_alias"
	case packets.ErrPacketTooLarge.Code:
		return "too_large"
	case packets.ErrSessionTakenOver.Code:
		return "taken_over"
	case packets.ErrServerShuttingDown.Code:
		return "shutdown"
	case packets.ErrKeepAliveTimeout.Code:
		return "keep_alive"
	default:
		return "other"
	}
}
