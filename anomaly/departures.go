package anomaly

import (
	"fmt"
	"maps"
	"slices"
)

// Departures compares each series that takes part in an alert with its Range, by Sensor.ID. The zero value is empty.
type Departures struct{ of map[uint32]*departure }

// Len is the number of departures.
func (c *Departures) Len() int { return len(c.of) }

func (c *Departures) get(id uint32) *departure {
	if c == nil {
		return nil
	}
	return c.of[id]
}

func (c *Departures) put(id uint32, p departure) *departure {
	if c.of == nil {
		c.of = map[uint32]*departure{}
	}
	c.of[id] = &p
	return &p
}

// Remove forgets the departure of a series, if it has one.
func (c *Departures) Remove(id uint32) {
	delete(c.of, id)
	if len(c.of) == 0 {
		c.of = nil // a map does not shrink
	}
}

// Copy takes over the departure, if any, that a series has in another set under another ID.
func (c *Departures) Copy(id uint32, from *Departures, fromID uint32) {
	if p := from.get(fromID); p != nil {
		c.put(id, *p)
	}
}

// Clone returns an independent copy.
func (c *Departures) Clone() (clone Departures) {
	for id, p := range c.of {
		clone.put(id, *p)
	}
	return clone
}

// IDs returns the series that have a departure, in ascending order.
func (c *Departures) IDs() []uint32 { return slices.Sorted(maps.Keys(c.of)) }

// Append appends the serialised departure of one of IDs to dst.
func (c *Departures) Append(dst []byte, id uint32) []byte {
	e := encoder{dst: dst}
	p := *c.of[id] // a copy, because encoding writes back
	e.u32(&id)
	walkDeparture(&e, &p)
	return e.dst
}

// Decode adds the departure at the front of b, whose ID must be below limit, and returns the rest.
func (c *Departures) Decode(b []byte, limit uint32) (rest []byte, err error) {
	var id uint32
	var p departure
	d := decoder{src: b}
	d.u32(&id)
	walkDeparture(&d, &p)
	if d.bad != "" || id >= limit {
		return nil, fmt.Errorf("%w: invalid departure of series %d", ErrState, id)
	}
	c.put(id, p)
	return d.src, nil
}

func walkDeparture[C coder](c C, p *departure) {
	for _, x := range [...]*float64{
		&p.before.low, &p.before.high, &p.extremes.low, &p.extremes.high, &p.noise, &p.margin, &p.pauseMax,
		&p.length, &p.sum, &p.below, &p.above,
		&p.seen.low, &p.seen.high, &p.age, &p.mean, &p.distance, &p.farthest, &p.settled, &p.inside, &p.pause,
	} {
		c.f64(x)
	}
	c.u16(&p.flags)
	c.u8(&p.readings)
	c.u8(&p.calm)
	c.u8(&p.silent)
}
