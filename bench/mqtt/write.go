package mqtt

import "encoding/binary"

// Version is a protocol level.
type Version byte

// Supported protocol levels.
const (
	V311 Version = 4
	V5   Version = 5
)

// Type is a control packet type.
type Type byte

// Control packet types.
const (
	Connect     Type = 1
	Connack     Type = 2
	Publish     Type = 3
	Puback      Type = 4
	Subscribe   Type = 8
	Suback      Type = 9
	Unsubscribe Type = 10
	Unsuback    Type = 11
	Pingreq     Type = 12
	Pingresp    Type = 13
	Disconnect  Type = 14
)

// Flags of the fixed header.
const (
	flagQoS1 = 0x02
	maskQoS  = 0x06
	flagDup  = 0x08
)

// FlagRetain can be set in the first byte of a PUBLISH.
const FlagRetain = 0x01

// AppendPublish appends a PUBLISH with QoS 1. It allocates only to grow b.
func (v Version) AppendPublish(b []byte, id uint16, topic string, payload []byte, dup bool) []byte {
	flags := byte(flagQoS1)
	if dup {
		flags |= flagDup
	}
	rest := v.appendID(make([]byte, 0, 3), id)
	b = appendHeader(b, Publish, flags, 2+len(topic)+len(rest)+len(payload))
	return append(append(appendString(b, topic), rest...), payload...)
}

// Subscribe returns a SUBSCRIBE that requests QoS 1 for each filter.
func (v Version) Subscribe(id uint16, filters ...string) []byte {
	body := v.appendID(nil, id)
	for _, filter := range filters {
		body = append(appendString(body, filter), 1)
	}
	return append(appendHeader(nil, Subscribe, flagQoS1, len(body)), body...)
}

// Unsubscribe returns an UNSUBSCRIBE.
func (v Version) Unsubscribe(id uint16, filter string) []byte {
	body := appendString(v.appendID(nil, id), filter)
	return append(appendHeader(nil, Unsubscribe, flagQoS1, len(body)), body...)
}

// AppendPuback appends a successful PUBACK.
func AppendPuback(b []byte, id uint16) []byte {
	return binary.BigEndian.AppendUint16(appendHeader(b, Puback, 0, 2), id)
}

// Empty returns a packet without a body: PINGREQ or DISCONNECT.
func Empty(t Type) []byte { return appendHeader(nil, t, 0, 0) }

// appendID appends a packet identifier and, for MQTT 5, an empty property list.
func (v Version) appendID(b []byte, id uint16) []byte {
	b = binary.BigEndian.AppendUint16(b, id)
	if v == V5 {
		b = append(b, 0)
	}
	return b
}

// appendHeader appends the fixed header. MQTT's variable byte integer is a uvarint.
func appendHeader(b []byte, t Type, flags byte, size int) []byte {
	return binary.AppendUvarint(append(b, byte(t)<<4|flags), uint64(size))
}

func appendString(b []byte, s string) []byte {
	return append(binary.BigEndian.AppendUint16(b, uint16(len(s))), s...)
}
