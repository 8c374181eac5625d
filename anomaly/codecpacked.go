package anomaly

import (
	"encoding/binary"
	"fmt"
	"math"
)

// AppendPacked appends the serialised p to dst, 256 bytes. They name no version: whoever stores them does.
func AppendPacked(dst []byte, p *Packed) []byte {
	dst = append(dst, make([]byte, packedBytes)...)
	c := packedCoder{b: (*[packedBytes]byte)(dst[len(dst)-packedBytes:])}
	c.walk(p)
	return dst
}

// DecodePacked reads one Packed from the front of b and returns the rest; it refuses what DecodeState refuses.
func DecodePacked(b []byte, p *Packed) (rest []byte, err error) {
	if len(b) < packedBytes {
		return nil, fmt.Errorf("%w: packed state ends after %d bytes", ErrState, len(b))
	}
	var got Packed
	c := packedCoder{b: (*[packedBytes]byte)(b), decode: true}
	c.walk(&got)
	if err := got.Validate(); err != nil {
		return nil, err
	}
	*p = got
	return b[packedBytes:], nil
}

const packedBytes = 256

// packedCoder copies between a Packed and its bytes. Unlike a coder, it is inlined: a snapshot has millions of series.
type packedCoder struct {
	b      *[packedBytes]byte
	at     int
	decode bool
}

func (c *packedCoder) u8(v *uint8) {
	if c.decode {
		*v = c.b[c.at]
	} else {
		c.b[c.at] = *v
	}
	c.at++
}

func (c *packedCoder) u16(v *uint16) {
	if c.decode {
		*v = binary.LittleEndian.Uint16(c.b[c.at:])
	} else {
		binary.LittleEndian.PutUint16(c.b[c.at:], *v)
	}
	c.at += 2
}

// u16s keeps its position in a register, which a loop over u16 cannot.
func (c *packedCoder) u16s(v []uint16) {
	b := c.b[c.at:]
	c.at += 2 * len(v)
	if c.decode {
		for i := range v {
			v[i] = binary.LittleEndian.Uint16(b[2*i:])
		}
		return
	}
	for i, u := range v {
		binary.LittleEndian.PutUint16(b[2*i:], u)
	}
}

func (c *packedCoder) u32(v *uint32) {
	if c.decode {
		*v = binary.LittleEndian.Uint32(c.b[c.at:])
	} else {
		binary.LittleEndian.PutUint32(c.b[c.at:], *v)
	}
	c.at += 4
}

func (c *packedCoder) f32(v *float32) {
	if c.decode {
		*v = math.Float32frombits(binary.LittleEndian.Uint32(c.b[c.at:]))
	} else {
		binary.LittleEndian.PutUint32(c.b[c.at:], math.Float32bits(*v))
	}
	c.at += 4
}

func (c *packedCoder) f64(v *float64) {
	if c.decode {
		*v = math.Float64frombits(binary.LittleEndian.Uint64(c.b[c.at:]))
	} else {
		binary.LittleEndian.PutUint64(c.b[c.at:], math.Float64bits(*v))
	}
	c.at += 8
}

func (c *packedCoder) bytes(v []byte) {
	if c.decode {
		c.at += copy(v, c.b[c.at:])
	} else {
		c.at += copy(c.b[c.at:], v)
	}
}

func (c *packedCoder) walk(p *Packed) {
	c.f64(&p.level)
	for _, f := range [...]*float32{&p.dprev, &p.plain, &p.seasonal, &p.hi, &p.lo, &p.binSum, &p.daySum, &p.age, &p.threshold, &p.habit} {
		c.f32(f)
	}
	for _, u := range [...]*uint32{&p.n, &p.run, &p.binN, &p.dayN, (*uint32)(&p.cov), (*uint32)(&p.vr), &p.today, &p.episode} {
		c.u32(u)
	}
	side, votes := uint16(p.side), uint8(p.votes)
	for _, u := range [...]*uint16{
		&p.marks, &side, &p.sensors, &p.excused, &p.quiet, &p.short, &p.spread, &p.long, &p.strain, &p.target, &p.aim, &p.bar, (*uint16)(&p.lasting),
		(*uint16)(&p.swing), (*uint16)(&p.mean), (*uint16)(&p.sq), (*uint16)(&p.top), (*uint16)(&p.worst),
	} {
		c.u16(u)
	}
	for j := range p.ex {
		c.u16((*uint16)(&p.ex[j]))
	}
	c.u16s(p.profile[:])
	c.u16s(p.week[:])
	for _, u := range [...]*uint8{&p.exponent, &p.moves, &p.cycles, &votes, &p.round, &p.of, &p.known, &p.number} {
		c.u8(u)
	}
	c.bytes(p.means[:])
	c.bytes(p.fading[:])
	if c.decode {
		p.side, p.votes = int16(side), int8(votes)
	}
}
