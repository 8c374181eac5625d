package anomaly

import "math"

// A new series has nothing to compare its first readings with. These rules keep bad ones from setting its limits.
const (
	skipOver = 5 * octave // margin over all earlier readings
	skipMost = 60         // readings

	idleBelow     = 3 * octave // margin under the usual peak
	outgrownAfter = 8          // idle periods; they are over two thirds of a young history
)

// skips reports whether the warm-up ignores an extreme reading, such as an error code. After an hour of them, they are believed.
func (d *Detector) skips(s *Series, p *sample) bool {
	if s.away == 0 && s.ordinary(p.x-s.level) {
		return false
	}
	if d.level19 || s.moves < grainAfter || s.is(seriesCounter) || s.away >= skipMost || mul(float64(s.away), float64(s.cadence)) > hour {
		return false
	}
	largest := max(s.record[signalAbove], s.record[signalBelow], s.peak[signalAbove], s.peak[signalBelow])
	limit := max(int(largest), magnitude(s.plain)+octave) + skipOver
	if magnitude(p.x-s.level) > limit {
		s.away++
		return true
	}
	if s.away > 0 && magnitude(p.prev-s.level) > limit {
		p.prev = p.x
	}
	return false
}

// outgrown counts the period that ends. It reports whether the limits of a young series come from an event that has not recurred.
func (d *Detector) outgrown(s *Series) bool {
	if d.level19 {
		return false
	}
	peak := int(s.peak[signalJump])
	idle := int(s.record[signalJump])-peak > idleBelow+octave && int(s.usual[signalJump])-peak > octave
	if !idle || s.pinned != 0 || s.is(seriesCounter|seriesWeekly|seriesScheduled) || s.run > periodFirst {
		s.marks &= markRepeated
		return false
	}
	if s.marks <= math.MaxUint8-markIdle {
		s.marks += markIdle
	}
	history := mul(float64(s.n), float64(s.cadence))
	return s.marks >= outgrownAfter*markIdle && history > 2*day && (history < AcceptAfter || s.n < 3*youngAt)
}

// restart begins a new warm-up.
func (s *Series) restart(t *Trend) {
	*s = Series{cadence: s.cadence, grain: s.grain, moves: s.moves, sensors: s.sensors, flags: s.flags & seriesAnalog}
	*t = Trend{flags: t.flags & (flagBegun | flagEverFell), place: t.place}
}

// firstDays reports whether the series is new, and not learning anew after an accepted fault.
func (s *Series) firstDays() bool {
	return mul(float64(s.n), smaller(float64(s.cadence), hour)) < (judgeAfter+hours)*hour
}
