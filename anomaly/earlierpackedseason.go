package anomaly

import "math"

// This file belongs to the earlier detector, which only levels below feature.Minimum run. See EARLIER.md.

// A packed bin of the profile or of the week has 12 bits of its value above 4 bits of its visits. The values have one
// unit, a power of two, so that packing them again changes none but the one that has learned.
const (
	binBits   = 12
	binMost   = 1<<(binBits-1) - 1
	visitBits = 4 // visitsCycle-1 is as good as visitsCycle: the next visit counts the same
	visitMost = 1<<visitBits - 1
)

// slot is a place in the profile. What the profile holds changes only together with the slot of its series.
type slot struct {
	day    int32
	bin    uint8
	cyclic bool
}

func (s *State) slot() slot { return slot{s.day, s.bin, s.cycle.on} }

// unit is that of the bins.
func (p *Packed) unit() float32 { return math.Float32frombits(uint32(p.exponent) << 23) }

func (p *Packed) packSeason(s *State) {
	var most uint32 // the bits of magnitudes compare as they do
	for _, v := range &s.profile {
		most = max(most, math.Float32bits(v)<<1)
	}
	for _, v := range &s.week {
		most = max(most, math.Float32bits(v)<<1)
	}
	p.exponent = uint8(max(int(most>>24)-(binBits-2), 1))
	scale := 1 / p.unit()
	for i, v := range &s.profile {
		p.profile[i] = packBin(v, scale, s.seen[i])
	}
	for i, v := range &s.week {
		p.week[i] = packBin(v, scale, s.weekSeen[i])
	}
}

func packBin(v, scale float32, visits uint8) uint16 {
	n := min(max(int16(units(float32(v*scale), 1)), -binMost), binMost)
	return uint16(n)<<visitBits | uint16(min(visits, visitMost))
}

func binValue(bin uint16, unit float32) float32 { return float32(int16(bin)>>visitBits) * unit }

func (p *Packed) unpackSeason(s *State) {
	unit := p.unit()
	for i, bin := range &p.profile {
		s.profile[i], s.seen[i] = binValue(bin, unit), uint8(bin&visitMost)
	}
	for i, bin := range &p.week {
		s.week[i], s.weekSeen[i] = binValue(bin, unit), uint8(bin&visitMost)
	}
}

// unpackSeasonAt unpacks what a reading at a moment of the day needs, and leaves the other bins of s as they are.
func (p *Packed) unpackSeasonAt(s *State, m *moment) {
	if s.cycle.on {
		var phase moment
		s.phase(&phase)
		m = &phase
	}
	if m.bin != s.bin || m.day != s.day || s.n == 0 {
		p.unpackSeason(s)
		return
	}
	unit, bin, other, day := p.unit(), m.bin, m.other, m.weekday
	s.profile[bin] = binValue(p.profile[bin], unit)
	s.profile[other], s.seen[other] = binValue(p.profile[other], unit), uint8(p.profile[other]&visitMost)
	s.week[day] = binValue(p.week[day], unit)
}
