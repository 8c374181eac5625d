package anomaly

import (
	"encoding/binary"
	"fmt"
	"math"
)

// Range has the hourly means of a series in about the last month. Those of a counter are its increases.
// It changes only when a window or a departure ends. The zero value is a range that has learned nothing.
//
// Each word has a bound in its upper 24 bits, as a float32 does. The lowest byte of the first word counts the windows for which the
// series has been off, and that of the second the longest such pause that has ended.
type Range [2]uint32

// RangeBytes is the size of a serialised Range.
const RangeBytes = 8

const (
	rangeMemory = 60 * day // a bound that does not recur loses 40% of its distance in a month
	rangeAfter  = day      // of history; a younger series is judged by its peaks
	offShare    = 0.02     // of the upper bound: a series nearer to zero is off
	pauseFade   = 48       // windows in which the longest pause fades by one

	// A window widens an established range by at most a share of its width, or of the standard deviation of the series.
	rangeGrowth      = 1.0 / 32
	rangeGrowthLeast = 0.25
)

// bounds is an interval of values.
type bounds struct{ low, high float64 }

func (b bounds) width() float64 { return b.high - b.low }

func (b bounds) middle() float64 { return mul(0.5, b.low+b.high) }

// beyond is the distance of x from the interval: negative below it, and 0 inside.
func (b bounds) beyond(x float64) float64 { return x - b.nearest(x) }

func (b bounds) nearest(x float64) float64 { return smaller(larger(x, b.low), b.high) }

func (b bounds) widened(by float64) bounds { return bounds{b.low - by, b.high + by} }

func (b bounds) including(x float64) bounds { return bounds{smaller(b.low, x), larger(b.high, x)} }

// off reports whether x means a standstill. It never does for a series with clearly negative values.
func (b bounds) off(x float64) bool {
	zero := mul(offShare, b.high)
	return b.low > -zero && math.Abs(x) < zero
}

func (r *Range) bounds() bounds {
	return bounds{
		low:  float64(math.Float32frombits(r[0] &^ math.MaxUint8)),
		high: float64(math.Float32frombits(r[1] &^ math.MaxUint8)),
	}
}

func (r *Range) pause() uint8 { return uint8(r[0]) }

func (r *Range) longestPause() uint8 { return uint8(r[1]) }

func rangeOf(b bounds, pause, longest uint8) Range {
	round := func(x float64) uint32 {
		return (math.Float32bits(float32(clip(x, valueMax))) + 1<<7) &^ math.MaxUint8
	}
	return Range{round(b.low) | uint32(pause), round(b.high) | uint32(longest)}
}

// perHour converts the values of a Series to those of its Range.
func (s *Series) perHour() float64 {
	if s.is(seriesCounter) {
		return hour / larger(float64(s.cadence), 1)
	}
	return 1
}

// extremes returns the interval of the single readings of recent weeks.
func (s *Series) extremes() bounds {
	reach := func(signal int) float64 { return valueOf(int(max(s.usual[signal], s.record[signal]))) }
	return bounds{
		low:  clip(mul(s.level-reach(signalBelow), s.perHour()), valueMax),
		high: clip(mul(s.level+reach(signalAbove), s.perHour()), valueMax),
	}
}

// estimatedRange stands in for the Range of a series that is young, or that an earlier feature level has learned.
func (s *Sensor) estimatedRange() Range {
	b := s.Series.extremes()
	if t := s.Trend; t.age >= judgeAfter {
		usual := bounds{float64(t.mean), float64(t.mean)}.widened(mul(winsor, t.unit()))
		b = bounds{usual.nearest(b.low), usual.nearest(b.high)}
	}
	if b.low > mul(offShare, b.high) {
		return rangeOf(b, 0, 0)
	}
	return rangeOf(b, 0, max(s.Trend.longest[0], hours))
}

// learnRange adds the window that is about to end to the range of a sensor.
func (s *Sensor) learnRange() {
	t, r := s.Trend, s.Range
	if t.span < spanLeast || t.is(flagsAlert) {
		return
	}
	mean := clip(float64(t.mean)+float64(t.sum)/float64(t.span), valueMax)
	history := s.Series.history()
	if history < 3*hour || s.Series.n <= 2*startIgnored { // sensors report nonsense at power-up
		*r = rangeOf(bounds{mean, mean}, 0, 0)
		return
	}
	if *r == (Range{}) && history > rangeAfter {
		*r = s.estimatedRange()
	}
	b := r.bounds()
	pause, longest := uint8(0), r.longestPause()
	if b.off(mean) {
		pause = min(r.pause(), math.MaxUint8-1) + 1
	} else {
		longest = max(longest, r.pause())
	}
	if t.age%pauseFade == 0 && longest > 0 {
		longest--
	}
	if history > rangeAfter { // a fault that is not found yet must not take the range along
		mean = b.widened(larger(mul(rangeGrowth, b.width()), mul(rangeGrowthLeast, t.unit()))).nearest(mean)
	}
	fade := smaller(mul(float64(t.span), float64(hour)/rangeMemory), 1.0/hours)
	b = bounds{toward(b.low, mean, fade), toward(b.high, mean, fade)}
	*r = rangeOf(b.including(mean), pause, longest)
}

// AppendRange appends the serialised r to dst, without a version.
func AppendRange(dst []byte, r *Range) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, r[0])
	return binary.LittleEndian.AppendUint32(dst, r[1])
}

// DecodeRange is like DecodeSeries.
func DecodeRange(b []byte, r *Range) (rest []byte, err error) {
	if len(b) < RangeBytes {
		return nil, fmt.Errorf("%w: range ends after %d bytes", ErrState, len(b))
	}
	*r = Range{binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint32(b[4:])}
	if !finite(r.bounds().width()) {
		return nil, fmt.Errorf("%w: range is not finite", ErrState)
	}
	return b[RangeBytes:], nil
}
