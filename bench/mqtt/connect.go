package mqtt

import (
	"encoding/binary"
	"fmt"
	"io"
)

// Options are the fields of a CONNECT.
type Options struct {
	ClientID           string
	Username, Password string // the password is sent only with a user name
	Clean              bool
	KeepAliveSeconds   uint16
	ExpirySeconds      uint32 // session expiry, MQTT 5 only

	WillTopic, WillPayload string // sent with QoS 1; an empty topic means no will
	WillDelaySeconds       uint32 // MQTT 5 only
}

// Flags and properties of a CONNECT.
const (
	flagClean    = 0x02
	flagWillQoS1 = 0x0c
	flagPassword = 0x40
	flagUsername = 0x80

	propertySessionExpiry = 0x11
	propertyWillDelay     = 0x18
)

// Connect returns a CONNECT.
func (v Version) Connect(o Options) []byte {
	body := append(appendString(nil, "MQTT"), byte(v), 0)
	flags := len(body) - 1
	body = binary.BigEndian.AppendUint16(body, o.KeepAliveSeconds)
	body = appendString(v.appendProperty(body, propertySessionExpiry, o.ExpirySeconds), o.ClientID)
	if o.Clean {
		body[flags] |= flagClean
	}
	if o.WillTopic != "" {
		body[flags] |= flagWillQoS1
		body = v.appendProperty(body, propertyWillDelay, o.WillDelaySeconds)
		body = appendString(appendString(body, o.WillTopic), o.WillPayload)
	}
	if o.Username != "" {
		body[flags] |= flagUsername
		body = appendString(body, o.Username)
		if o.Password != "" {
			body[flags] |= flagPassword
			body = appendString(body, o.Password)
		}
	}
	return append(appendHeader(nil, Connect, 0, len(body)), body...)
}

// appendProperty appends a property list with at most one entry.
func (v Version) appendProperty(b []byte, property byte, value uint32) []byte {
	switch {
	case v != V5:
		return b
	case value == 0:
		return append(b, 0)
	}
	return binary.BigEndian.AppendUint32(append(b, 5, property), value)
}

// Refusal is the reason code of a rejected CONNECT or SUBSCRIBE.
type Refusal byte

func (r Refusal) Error() string { return fmt.Sprintf("refused with 0x%02x", byte(r)) }

// Request sends a packet and reads the next one, which must have type want. A negative reply is a [Refusal].
func (v Version) Request(conn io.ReadWriter, packet []byte, want Type) (Packet, error) {
	if _, err := conn.Write(packet); err != nil {
		return Packet{}, fmt.Errorf("send packet %#x: %w", packet[0], err)
	}
	p, err := v.Read(conn)
	switch {
	case err != nil:
		return p, fmt.Errorf("read reply to packet %#x: %w", packet[0], err)
	case p.Type != want:
		return p, fmt.Errorf("got packet type %d, want %d", p.Type, want)
	case p.Refusal != 0:
		return p, p.Refusal
	}
	return p, nil
}
