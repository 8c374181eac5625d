package readings

import (
	"encoding/binary"
	"math"
	"math/bits"
)

// How frames are planned. Nothing of this decides what a window remembers, only how many bytes it takes.
const (
	columnsMax   = 32   // of a frame whose messages may lack some
	frameSeen    = 32   // messages of a frame that tell how many bits the next one needs
	observedEach = 2    // one of so many is looked at
	rhythmKnown  = 8    // messages in time that make a rhythm
	timeMax      = 40   // bits of a time in a frame
	spanFirst    = 32   // that a value is expected to move by, as long as nothing is known
	delayFirst   = 8192 // microseconds
)

// plan makes the header for a message that does not fit into the newest frame of p, which is in c.frame if there is any.
func (c *codec) plan(p *packed, m *message) {
	f, h := &c.frame, &c.header
	if p.messages == 0 {
		*f = frame{}
	}
	seen := p.count >= frameSeen
	if seen {
		c.observe(p)
	}
	c.merge(m.readings)
	h.shape = c.shape(m)
	h.masked = len(c.columns) != len(m.readings)
	h.shift = 0
	if c.coarse && coarsened(m.time, m.received) == m.received {
		h.shift = coarseShift
	}
	if habit := c.habits[h.shape]; p.messages == 0 && habit != nil {
		f.read(habit, c.shapes)
		c.imitate(m)
		return
	}

	time := c.time(m.time, p.count)
	h.base += h.unit * time.from
	h.fields = append(h.fields[:0], time)
	if p.messages == 0 || f.shift != h.shift {
		h.fields = append(h.fields, h.firstDelay(m))
	} else {
		h.fields = append(h.fields, c.next(fieldDelay, h.delay(m), true, seen))
	}
	h.scales = h.scales[:0]
	at := 0
	for k, col := range c.columns {
		x, has := int64(0), at < len(m.readings) && m.readings[at].salt == col.salt
		if has {
			x, _ = m.readings[at].scaled(col.scale)
			at++
		}
		h.scales = append(h.scales, col.scale)
		if k < len(f.salts) && f.salts[k] == col.salt && f.scales[k] == col.scale {
			h.fields = append(h.fields, c.next(fieldFirst+k, x, has, seen))
		} else {
			h.fields = append(h.fields, first(x, col.scale).field())
		}
	}
	if seen {
		c.habits[h.shape] = h.append(c.habits[h.shape][:0])
	}
}

// delay is that of a message, in the unit of the frame.
func (h *header) delay(m *message) int64 { return (m.received - m.time) >> h.shift }

// firstDelay is the field for delays of which only that of m is known.
func (h *header) firstDelay(m *message) field {
	delay, by := h.delay(m), int64(delayFirst)>>h.shift
	return span{delay - by, delay + by}.field()
}

// follow lets devices that begin follow the one with these messages, the latest of which is m, if there is no other yet.
func (c *codec) follow(p *packed, m *message) {
	f := &c.frame
	f.read(p.bytes[p.newest:], c.shapes)
	if shape := binary.LittleEndian.Uint16(p.bytes[p.newest+3:]); c.habits[shape] == nil && p.count >= frameSeen {
		c.plan(p, m)
	}
}

// imitate makes the header for the first message of a device from that of another one, which is in c.frame: its values
// will move as much, around others.
func (c *codec) imitate(m *message) {
	f, h := &c.frame, &c.header
	h.unit, h.step = f.unit, f.step
	if m.time%h.unit != 0 {
		h.unit, h.step = 1, h.step*h.unit
	}
	time := around(0, f.widths[fieldTime])
	h.base = m.time + h.unit*time.from
	h.fields = append(h.fields[:0], time, h.firstDelay(m))
	if f.shift == h.shift {
		h.fields[fieldDelay] = around(h.delay(m), f.widths[fieldDelay])
	}
	h.scales = h.scales[:0]
	for k, r := range m.readings {
		if x, ok := r.scaled(f.scales[k]); ok {
			h.scales = append(h.scales, f.scales[k])
			h.fields = append(h.fields, around(x, f.widths[fieldFirst+k]))
		} else {
			h.scales = append(h.scales, r.scale)
			h.fields = append(h.fields, first(r.mantissa, r.scale).field())
		}
	}
}

// around is a field with x in its middle.
func around(x int64, width uint8) field { return field{x - int64(uint64(1)<<width>>1), width} }

// next is the field of the next frame that can hold x, if it has to. What many messages have shown counts more than what
// was expected of it.
func (c *codec) next(k int, x int64, has, seen bool) field {
	f := &c.frame
	seen = seen && (k < fieldFirst || !f.masked || c.observed>>(k-fieldFirst)&1 != 0) // else it would widen with every frame
	if !seen && (!has || uint64(x-f.from(k))>>f.widths[k] == 0) {
		return field{f.from(k), f.widths[k]}
	}
	lies := f.span(k)
	if seen {
		lies = c.spans[k]
	}
	if has {
		lies.include(x)
	}
	return lies.field()
}

// first is where the values of a sensor are expected behind its first one.
func first(x int64, scale uint8) span {
	switch scale {
	case asIdentity:
		return span{math.MinInt64, math.MaxInt64}
	case asFloat:
		return span{x, x}
	}
	return span{x - spanFirst, x + spanFirst}
}

// observe finds when some of the newest frame's messages were measured, and where their fields lie.
func (c *codec) observe(p *packed) {
	f := &c.frame
	c.times, c.spans = c.times[:0], c.spans[:0]
	for k := range f.widths {
		c.spans = append(c.spans, f.span(k)) // of what none of them has
	}
	known := uint64(0) // columns
	at := int(p.newest) + f.length
	each := observedEach
	if f.masked { // sensors may take turns
		each = 1
	}
	for i := 0; i < int(p.count); i += each {
		r := bitReader{p.bytes, 8*at + 1}
		mask := uint64(math.MaxUint64)
		if f.masked {
			mask = r.take(uint8(len(f.salts)))
		}
		if late := int64(r.take(f.widths[fieldTime])); i%observedEach == 0 {
			c.times = append(c.times, f.base+f.unit*(int64(i)*f.step+late))
		}
		for k := fieldDelay; k < len(f.widths); k++ {
			v, has := f.from(k)+int64(r.take(f.widths[k])), k < fieldFirst || !f.masked || mask>>(k-fieldFirst)&1 != 0
			if has && (i == 0 || f.masked && k >= fieldFirst && known>>(k-fieldFirst)&1 == 0) {
				c.spans[k] = span{v, v}
			} else if has {
				c.spans[k].include(v)
			}
		}
		known |= mask
		at += each * f.size
	}
	c.observed = known
}

// time sets unit, base and step for a message at t behind a frame of n, and says where the times lie.
func (c *codec) time(t int64, n uint8) field {
	if x := c.rhythm(t, int64(n)); x.width <= timeMax {
		return x
	}
	c.header.unit, c.header.base, c.header.step = 1, t, 0 // the times are wild
	return field{}
}

// rhythm expects the device to go on as in that frame.
func (c *codec) rhythm(t, n int64) field {
	f, h := &c.frame, &c.header
	h.unit, h.base, h.step = 1, t, 0
	if t%1000 == 0 {
		h.unit = 1000
	}
	if n == 0 {
		return field{}
	}
	var begin int64
	var lies span
	if n >= frameSeen {
		begin = c.times[0]
		if begin%1000 != 0 {
			h.unit = 1
		}
		last := len(c.times) - 1
		steps := int64(last * observedEach)
		h.step = ((c.times[last]-begin)/h.unit + steps/2) / steps
		for i, x := range c.times {
			lies.include((x-begin)/h.unit - int64(i*observedEach)*h.step)
		}
	} else {
		begin = f.base
		if h.unit = f.unit; (t-begin)%h.unit != 0 {
			h.unit = 1
		}
		finer := f.unit / h.unit
		h.step, lies.hi = f.step*finer, (1<<f.widths[fieldTime]-1)*finer
	}
	wide := lies.hi - lies.lo
	expected := begin + h.unit*h.step*n
	late := (t - expected) / h.unit
	switch {
	case expected+h.unit*late != t:
	case n < frameSeen && 0 <= late && late <= lies.hi: // something else does not fit
		h.base = expected
		return field{0, uint8(bits.Len64(uint64(lies.hi)))}
	case n > 1 && n < rhythmKnown || lies.lo-wide-spanFirst <= late && late <= lies.hi+wide+spanFirst:
		h.base = expected
		lies.include(late)
		return lies.field()
	case n == 1: // a new rhythm, or none
		h.step = (t - begin) / h.unit
		wide = 2*wide + spanFirst
		if f.step != 0 { // the miss shows the jitter, which doubling would take several frames to reach
			wide = max(wide, min(rhythmKnown*max(late, -late), h.step))
		}
	}
	return span{-wide, wide}.field() // a gap
}

// merge makes the columns for a message like those of the newest frame: its columns, and what is missing.
func (c *codec) merge(readings []reading) {
	f := &c.frame
	c.columns = c.columns[:0]
	if len(f.salts) == len(readings) || max(len(f.salts), len(readings)) <= columnsMax {
		for k, salt := range f.salts {
			c.columns = append(c.columns, column{salt, f.scales[k]})
		}
	}
	at := 0
	for _, r := range readings {
		k := at
		for k < len(c.columns) && c.columns[k].salt != r.salt {
			k++
		}
		if k == len(c.columns) {
			c.columns = append(c.columns, r.column)
		} else {
			c.columns[k].scale = max(c.columns[k].scale, r.scale)
			if _, ok := r.scaled(c.columns[k].scale); !ok {
				c.columns[k].scale = asFloat
			}
		}
		at = k + 1
	}
	mixed := c.columns[0].scale == asIdentity || readings[0].scale == asIdentity
	if len(c.columns) != len(readings) && (mixed || len(c.columns) > columnsMax) {
		c.columns = c.columns[:0]
		for _, r := range readings {
			c.columns = append(c.columns, r.column)
		}
	}
}
