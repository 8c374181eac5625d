package readings

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

// packed is a queue of messages. What a device sends in a row is much alike, so its messages come in frames: a header
// says which sensors they have, and for each field from where on it counts and how many bits it takes.
//
//	header | message | message ... | header | message ...
//
// Bytes are appended or moved as a whole, never changed, so that a view can read what it has seen. The zero value is
// empty.
type packed struct {
	bytes    []byte
	frame    uint32 // where the frame of the oldest message begins
	oldest   uint32 // where the oldest message begins
	newest   uint32 // where the newest frame begins
	messages uint32
	readings uint32 // of all messages
	number   uint8  // of the oldest message in its frame
	count    uint8  // messages in the newest frame
}

const (
	frameMessages = 64 // in a frame: over a longer time fields wander, and take more bits
	slackShare    = 16 // of the bytes is kept free for what comes next
	// A window of fewer than fillingMessages will outgrow any slack, so it gets more: with little it moves at every other message.
	fillingMessages = 32
	fillingShare    = 3
)

// message is one that the window holds.
type message struct {
	time, received int64
	readings       []reading
}

// add appends a message, and reports whether the others were moved for it. shared says that a view may read the bytes.
func (p *packed) add(c *codec, m *message, shared bool) (moved bool) {
	f, ok := &c.frame, false
	if p.messages == 0 {
		*p = packed{bytes: p.bytes[:0]}
		if shared {
			p.bytes = nil
		}
	} else {
		f.read(p.bytes[p.newest:], c.shapes)
		if p.count < frameMessages {
			c.message, ok = f.fit(c.message[:0], p.count, m)
		}
	}
	if !ok {
		c.plan(p, m)
		begin := c.header.append(c.begin[:0])
		f.read(begin, c.shapes)
		c.message, _ = f.fit(begin, 0, m)
		c.begin = c.message[:0]
		moved = p.room(c, len(c.message), shared)
		p.newest, p.count = uint32(len(p.bytes)), 0
		if p.messages == 0 {
			p.frame, p.oldest = p.newest, p.newest+uint32(f.length)
		}
	} else {
		moved = p.room(c, len(c.message), shared)
	}
	p.bytes = append(p.bytes, c.message...)
	p.count++
	p.messages++
	p.readings += uint32(len(m.readings))
	return moved
}

// room makes room for n bytes more, first of all where messages were that are gone.
func (p *packed) room(c *codec, n int, shared bool) (moved bool) {
	if cap(p.bytes)-len(p.bytes) >= n {
		return false
	}
	if p.messages == 0 {
		p.bytes = slices.Grow(p.bytes, n)
		return true
	}
	f := &c.other
	f.read(p.bytes[p.frame:], c.shapes)
	if p.bytes[p.oldest]&1 == 0 { // the first message of the next frame
		p.frame, p.number = p.oldest, 0
		f.read(p.bytes[p.frame:], c.shapes)
		p.oldest += uint32(f.length)
	}
	size := f.length + len(p.bytes) - int(p.oldest)
	to := p.bytes[:0]
	if gone := len(p.bytes) - size; shared || gone < n || gone < size/(2*slackShare) || 4*cap(p.bytes) > 5*(size+n) {
		slack := size / slackShare
		if p.messages < fillingMessages {
			slack = size / fillingShare
		}
		to = slices.Grow([]byte(nil), size+n+slack)
	}
	to = append(to, p.bytes[p.frame:int(p.frame)+f.length]...)
	binary.LittleEndian.PutUint64(to[5:], uint64(f.base+f.unit*f.step*int64(p.number)))
	to = append(to, p.bytes[p.oldest:]...)
	if p.newest == p.frame {
		p.newest, p.count = 0, p.count-p.number
	} else {
		p.newest -= p.oldest - uint32(f.length)
	}
	p.bytes, p.frame, p.oldest, p.number = to, 0, uint32(f.length), 0
	return true
}

// drop lets go of the oldest message, which s has just read.
func (p *packed) drop(s *scan) {
	p.frame, p.oldest, p.number = uint32(s.begins), uint32(s.at), s.number
	p.messages--
	p.readings -= uint32(s.count())
}

// scan goes through the messages, the oldest first.
type scan struct {
	message    // the present one; its readings after load
	frame      frame
	shapes     [][]uint64
	behind     bitReader // behind the time of receipt
	mask       uint64
	b          []byte
	left       uint32
	begins, at int   // the frame, and the next message
	number     uint8 // of the next message in the frame
}

// begin goes to the front of the oldest message.
func (s *scan) begin(p *packed, shapes [][]uint64) {
	s.shapes, s.b, s.left = shapes, p.bytes, p.messages
	s.begins, s.at, s.number = int(p.frame), int(p.oldest), p.number
	if s.left > 0 {
		s.frame.read(s.b[s.begins:], shapes)
	}
}

// next goes on to the next message and reports whether there is one.
func (s *scan) next() bool {
	if s.left == 0 {
		return false
	}
	s.left--
	f := &s.frame
	if s.b[s.at]&1 == 0 {
		f.read(s.b[s.at:], s.shapes)
		s.begins, s.number = s.at, 0
		s.at += f.length
	}
	s.behind = bitReader{s.b, 8*s.at + 1}
	s.mask = 1<<len(f.salts) - 1
	if f.masked {
		s.mask = s.behind.take(uint8(len(f.salts)))
	}
	s.time = f.base + f.unit*(int64(s.number)*f.step+int64(s.behind.take(f.widths[fieldTime])))
	s.received = s.time + (f.from(fieldDelay)+int64(s.behind.take(f.widths[fieldDelay])))<<f.shift
	s.at += f.size
	s.number++
	return true
}

// nextAt goes on to the next message with a time, and reports whether there is one.
func (s *scan) nextAt(t int64) bool {
	for s.next() {
		if s.time == t {
			return true
		}
		s.skipOthers(t)
	}
	return false
}

// skipOthers passes the messages of the current frame whose position rules out a time, without decoding them.
func (s *scan) skipOthers(t int64) {
	f := &s.frame
	if f.widths[fieldTime] > timeMax {
		return
	}
	reach, step := uint64(f.unit)<<f.widths[fieldTime], f.unit*f.step
	offset := t - f.base - int64(s.number)*step
	at, skipped := s.at, uint32(0)
	for skipped < s.left && s.b[at]&1 != 0 && uint64(offset) >= reach {
		at += f.size
		offset -= step
		skipped++
	}
	s.at = at
	s.left -= skipped
	s.number += uint8(skipped)
}

// count is the number of readings of the present message.
func (s *scan) count() int {
	if s.frame.masked {
		return bits.OnesCount64(s.mask)
	}
	return len(s.frame.salts)
}

// load reads the readings of the present message.
func (s *scan) load() {
	s.readings = s.readings[:0]
	r, f := s.behind, &s.frame
	for k, salt := range f.salts {
		m := f.from(fieldFirst+k) + int64(r.take(f.widths[fieldFirst+k]))
		if !f.masked || s.mask>>k&1 != 0 {
			s.readings = append(s.readings, reading{column{salt, f.scales[k]}, m})
		}
	}
}
