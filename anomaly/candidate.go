package anomaly

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
)

// Candidates has a second model for each held series, by Sensor.ID. A candidate learns from the readings of the fault, and replaces
// the held model if the fault is accepted as normal. The zero value is empty.
type Candidates struct {
	// Reserve is called before a reading creates a candidate. If it reports false, the series goes without one and asks again at its
	// next reading. nil allows all.
	Reserve func() bool

	of map[uint32]*Series
}

// Len is the number of candidates.
func (c *Candidates) Len() int { return len(c.of) }

func (c *Candidates) get(id uint32) *Series {
	if c == nil {
		return nil
	}
	return c.of[id]
}

func (c *Candidates) put(id uint32, s Series) *Series {
	if c.of == nil {
		c.of = map[uint32]*Series{}
	}
	c.of[id] = &s
	return &s
}

// Remove forgets the candidate of a series, if it has one.
func (c *Candidates) Remove(id uint32) {
	if c == nil {
		return
	}
	delete(c.of, id)
	if len(c.of) == 0 {
		c.of = nil // a map does not shrink
	}
}

// Copy takes over the candidate, if any, that a series has in another set under another ID.
func (c *Candidates) Copy(id uint32, from *Candidates, fromID uint32) {
	if s := from.get(fromID); s != nil {
		c.put(id, *s)
	}
}

// Clone returns an independent copy.
func (c *Candidates) Clone() (clone Candidates) {
	for id, s := range c.of {
		clone.put(id, *s)
	}
	return clone
}

// IDs returns the series that have a candidate, in ascending order.
func (c *Candidates) IDs() []uint32 { return slices.Sorted(maps.Keys(c.of)) }

// Append appends the serialised candidate of one of IDs to dst.
func (c *Candidates) Append(dst []byte, id uint32) []byte {
	return AppendSeries(binary.LittleEndian.AppendUint32(dst, id), c.of[id])
}

// Decode adds the candidate at the front of b, whose ID must be below limit, and returns the rest.
func (c *Candidates) Decode(b []byte, limit uint32) (rest []byte, err error) {
	if len(b) < 4 || binary.LittleEndian.Uint32(b) >= limit {
		return nil, fmt.Errorf("%w: candidate of an unknown series", ErrState)
	}
	return DecodeSeries(b[4:], c.put(binary.LittleEndian.Uint32(b), Series{}))
}

// learnCandidate teaches a reading of a held series to its candidate, which judges nothing.
func (d *Detector) learnCandidate(held *sample, now *moment, dt int64) {
	if held.Candidates == nil {
		return
	}
	s := held.Candidates.get(held.ID)
	if s == nil {
		if reserve := held.Candidates.Reserve; reserve != nil && !reserve() {
			return
		}
		old := held.Series
		s = held.Candidates.put(held.ID, Series{
			cadence: old.cadence, grain: old.grain, moves: old.moves, flags: old.flags & (seriesCounter | seriesAnalog),
		})
	}
	trend := *held.Trend // a copy, because the held series has already recorded the reading
	p := sample{Sensor: Sensor{Series: s, Trend: &trend}, time: held.time, x: held.x, prev: held.prev}
	if !d.prepare(s, &p, dt) {
		return
	}
	d.forecast(s, &p, now, &Verdict{Warmup: true})
	if s.n > learnTailsAfter {
		d.measure(s, &p)
	}
	d.learnSample(s, &p)
}

// adopt gives a series whose fault is accepted the range of its candidate, and its level and profile once it has seen a day.
// The earlier peaks stay and fade, because the fault may have been a standstill.
func (d *Detector) adopt(s, c *Series) {
	if c == nil || c.n <= learnTailsAfter {
		return
	}
	for j := range signals {
		s.raise(j, int(max(c.usual[j], c.peak[j])))
		s.record[j] = max(s.record[j], c.record[j])
	}
	s.jitter = max(s.jitter, c.jitter)
	s.depthAbove = 0
	s.depthBelow = 0
	if c.visits >= hours && c.plain > s.plain/4 {
		s.adoptBaseline(c)
	} else { // the level was taken from the last readings, which may be at an end of the range
		for _, j := range [...]int{signalAbove, signalBelow, signalShort, signalLong} {
			s.raise(j, int(max(c.usual[signalAbove], c.usual[signalBelow]))-c.steadiness())
		}
	}
	d.updateBand(s)
}

func (s *Series) adoptBaseline(c *Series) {
	s.level = c.level
	s.profile = c.profile
	s.visits = c.visits
	s.weight = c.weight
	s.plain = c.plain
	s.seasonal = c.seasonal
	s.bin = c.bin
	s.binMean = c.binMean
	s.binN = c.binN
	s.deviation = c.deviation
	s.local = c.local
	s.carry = c.carry
	s.grain = c.grain
	s.moves = c.moves
}
