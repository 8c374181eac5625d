package broker

import (
	"encoding/binary"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/telemetry"
)

// warningOf describes the first part of an acknowledged publish that is not stored as it was sent.
func warningOf(r *telemetry.Result) string {
	if r.Quarantined > 0 && r.Reason != "" {
		return "quarantined: " + r.Reason
	}
	return r.Note
}

// appendWarningAck encodes a successful PUBACK or PUBREC whose reason string is a warning, with the write token if there is one.
// It reports false if there is no warning, or the client does not accept it.
func (c *conn) appendWarningAck(dst []byte, kind byte, id uint16, r *telemetry.Result) ([]byte, bool) {
	if !c.problemInfo {
		return dst, false
	}
	warning := clip(warningOf(r), reasonBytesMax)
	if warning == "" {
		return dst, false
	}
	props := appendString([]byte{packets.PropReasonString}, warning)
	if len(r.Writes) > 0 {
		props = appendString(append(props, packets.PropUser), userWriteToken)
		props = appendString(props, telemetry.WriteToken(c.b.cfg.ClusterID, r.Writes))
	}
	size := 2 + 1 + sizeVarint(len(props)) + len(props)
	if c.packetMax > 0 && 1+sizeVarint(size)+size > int(c.packetMax) {
		return dst, false
	}
	dst = appendVarint(append(dst, kind<<4), size)
	dst = append(binary.BigEndian.AppendUint16(dst, id), packets.CodeSuccess.Code)
	return append(appendVarint(dst, len(props)), props...), true
}
