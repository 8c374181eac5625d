package anomaly

import "math"

// Peaks say how far single readings go. The sustained level of a side is a high quantile of the distances that three readings in a row
// exceed. It is far below the usual peak if a series has short spikes, and gives a lower limit to deviations that last.
const (
	depthUnit    = 8 // magnitudes
	sustainAfter = 3 // readings

	// Series.streaks has two counts of readings in a row: beyond the sustained level, and above that, clearly beyond it.
	streakBits = 4
	streakMost = 1<<streakBits - 1
)

// depth is the distance of the sustained level of a side below its usual peak, in depthUnit.
func (s *Series) depth(side int) *uint8 {
	depths := [...]*uint8{&s.depthAbove, &s.depthBelow}
	return depths[(side-signalAbove)&1]
}

func (s *Series) sustainedLevel(side int) int {
	return int(s.usual[side]) - depthUnit*int(*s.depth(side))
}

// sustain counts a reading at a distance from the level, and reports whether a clear deviation has lasted.
func (d *Detector) sustain(s *Series, p *sample, side int, distance float64) bool {
	over := p.signal[side] - s.sustainedLevel(side)
	if over <= 0 {
		s.streaks = 0
		return false
	}
	crossed := int(int64(math.Float64bits(distance)^math.Float64bits(p.before+(p.base-s.level))) >> 63)
	streaks := int(s.streaks) &^ crossed
	beyond := min(streaks&streakMost+1, streakMost)
	clearly := min(streaks>>streakBits+1, streakMost) & ((d.tuning.sustainOver - over) >> 31)
	s.streaks = uint8(clearly<<streakBits | beyond)
	if beyond < sustainAfter {
		return false
	}
	if (clearly < sustainAfter || clearly == streakMost || int(s.n) <= d.p.Warmup) && s.quiet == 0 && !p.Trend.is(flagHeld) {
		depth := s.depth(side)
		*depth -= min(*depth, uint8(d.tuning.sustainRise))
	}
	return clearly >= sustainAfter && *s.depth(side) > 0 && p.signal[side] > magnitude(s.plain)+d.tuning.sustainOver
}

// sustainedLimit lowers the usual peak and the limit of a side for a deviation that has lasted.
func (d *Detector) sustainedLimit(s *Series, p *sample, side, usual, limit int) (int, int) {
	t := d.tuning
	readings := int(s.streaks >> streakBits)
	if *s.depth(side) == 0 || s.pinned&(1<<side) != 0 || s.is(seriesScheduled|seriesCounter) {
		return usual, limit
	}
	level := max(s.sustainedLevel(side), s.step()+octave/2, magnitude(s.plain), int(s.usual[signalShort])-octave/4)
	sensors := magnitude(float32(max(s.sensors, 1))) - magnitudeOne
	young := int(youngAt * 256 / max(s.n, youngAt))
	margin := t.sustainOver + t.sustainBrief>>(readings-sustainAfter) + part(sensors, t.sustainSensors) + part(young, t.usualYoung)
	margin += part(s.wander(), t.sustainWander) + part(int(s.scatter[side]), t.sustainScatter)
	margin += part(max(int(s.scatter[side])-t.erraticAbove, 0), t.sustainErratic) // such spikes come in clusters
	spike := max(p.signal[side]-magnitude(p.before+(p.base-s.level)), 0)          // this part has not lasted
	if lower := level + margin + spike; lower < limit {
		return min(level, usual), lower
	}
	return usual, limit
}

// learnSustained keeps the sustained levels where they were before an excursion raised the usual peaks, and then learns a share of it.
func (s *Series) learnSustained(before *[signals]uint16, share int) {
	for side := signalAbove; side <= signalBelow; side++ {
		depth := int(*s.depth(side))
		if depth == 0 {
			continue
		}
		depth += (int(s.usual[side]) - int(before[side])) / depthUnit
		if s.latched&(1<<side) != 0 {
			depth -= part(depth, 2*share)
		}
		*s.depth(side) = uint8(min(max(depth, 0), math.MaxUint8))
	}
}

// lowerSustained ends a period. Its step and those of sustain balance at the quantile. A period of less than a day counts in part.
func (d *Detector) lowerSustained(s *Series, readings int) {
	days := smaller(mul(float64(readings), float64(s.cadence))/day, 1)
	fall := uint8(math.Ceil(mul(days, float64(d.tuning.sustainFall))))
	for side := signalAbove; side <= signalBelow; side++ {
		if s.sustainedLevel(side) > magnitude(s.plain) {
			depth := s.depth(side)
			*depth += min(math.MaxUint8-*depth, fall)
		}
	}
}
