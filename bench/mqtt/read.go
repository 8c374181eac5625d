package mqtt

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// packetBytesMax is far above any message of a benchmark.
const packetBytesMax = 16 << 20

// PubackBytes is the size of a PUBACK in MQTT 3.1.1.
const PubackBytes = 4

var errTruncated = errors.New("truncated MQTT packet")

// Packet is a decoded packet, without its properties.
type Packet struct {
	Type           Type
	ID             uint16  // 0 for a PUBLISH with QoS 0
	Topic, Payload string  // PUBLISH
	Dup            bool    // PUBLISH
	SessionPresent bool    // CONNACK
	Codes          []byte  // SUBACK, one per filter
	Refusal        Refusal // CONNACK and SUBACK; 0 on success
}

// Read reads one packet, and no byte beyond it.
func (v Version) Read(r io.Reader) (Packet, error) {
	var head [2]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return Packet{}, err
	}
	size := int(head[1] & 0x7f)
	for shift := 7; head[1]&0x80 != 0; shift += 7 {
		if _, err := io.ReadFull(r, head[1:]); err != nil {
			return Packet{}, err
		}
		if size |= int(head[1]&0x7f) << shift; shift > 21 || size > packetBytesMax {
			return Packet{}, fmt.Errorf("MQTT packet exceeds %d bytes", packetBytesMax)
		}
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(r, body); err != nil {
		return Packet{}, err
	}
	return v.decode(head[0], body)
}

func (v Version) decode(first byte, body []byte) (Packet, error) {
	p, d := Packet{Type: Type(first >> 4)}, decoder{rest: body}
	switch p.Type {
	case Connack:
		fields := d.take(2)
		p.SessionPresent, p.Refusal = fields[0] == 1, Refusal(fields[1])
	case Publish:
		p.Topic, p.Dup = string(d.take(int(d.uint16()))), first&flagDup != 0
		if first&maskQoS != 0 {
			p.ID = d.uint16()
		}
		d.skipProperties(v)
		p.Payload = string(d.rest)
	case Suback:
		p.ID = d.uint16()
		d.skipProperties(v)
		p.Codes = d.take(max(len(d.rest), 1))
		if code := slices.Max(p.Codes); code >= 0x80 {
			p.Refusal = Refusal(code)
		}
	case Puback, Unsuback:
		p.ID = d.uint16()
	}
	return p, d.err
}

// ParsePuback returns the identifier of the PUBACK in the first [PubackBytes] of b. Unlike Read, it does not allocate.
func ParsePuback(b []byte) (id uint16, ok bool) {
	return binary.BigEndian.Uint16(b[2:]), b[0] == byte(Puback)<<4 && b[1] == 2
}

// decoder consumes a packet body. Past its end it returns zeros and sets err.
type decoder struct {
	rest []byte
	err  error
}

func (d *decoder) take(n int) (b []byte) {
	if n > len(d.rest) {
		d.err = errTruncated
		return make([]byte, n)
	}
	b, d.rest = d.rest[:n], d.rest[n:]
	return b
}

func (d *decoder) uint16() uint16 { return binary.BigEndian.Uint16(d.take(2)) }

func (d *decoder) skipProperties(v Version) {
	if v != V5 {
		return
	}
	size, n := binary.Uvarint(d.rest)
	if n <= 0 || size > uint64(len(d.rest)) {
		d.err = errTruncated
		return
	}
	d.take(n + int(size))
}
