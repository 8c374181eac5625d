package anomaly

import (
	"math"
	"slices"
)

// envelope is the range that a statistic has had in normal operation. An excursion widens it only once it is over, so that a
// drift cannot take the envelope along, and never if it was a fault.
type envelope struct {
	lo, hi step
	peak   step // farthest point of the present excursion, 0 for none
}

// step is a number on a logarithmic scale with a sign: 1 is 0.022, each further step 6 % more, and 127 is 32.
type step int8

const stepsPerOctave = 12

var steps = func() (t [128]float64) {
	for i := 1; i < len(t); i++ {
		t[i] = exp(mul(math.Ln2/stepsPerOctave, float64(i-67)))
	}
	return t
}()

func (s step) float() float64 {
	if s < 0 {
		return -steps[-max(s, -127)]
	}
	return steps[s]
}

// stepOf rounds away from 0.
func stepOf(v float64) step {
	i, _ := slices.BinarySearch(steps[:127], math.Abs(v))
	if v < 0 {
		return step(-i)
	}
	return step(i)
}

func (e *envelope) centre() float64 { return mul(0.5, e.lo.float()+e.hi.float()) }

// beyond is the distance of v from the envelope: negative below it, 0 inside.
func (e *envelope) beyond(v float64) float64 {
	if hi := e.hi.float(); v > hi {
		return v - hi
	}
	return smaller(v-e.lo.float(), 0)
}

// include widens the envelope at once.
func (e *envelope) include(s step) { e.lo, e.hi = min(e.lo, s), max(e.hi, s) }

// cover is include for a value. Most values are inside, which saves the search for their step.
func (e *envelope) cover(v float64) {
	if e.beyond(v) != 0 {
		e.include(stepOf(v))
	}
}

// follow notes a value outside of the envelope.
func (e *envelope) follow(v float64) {
	s := stepOf(v)
	above := s > e.lo
	if e.peak != 0 && above != (e.peak > e.lo) {
		e.settle()
	}
	if e.peak == 0 || (s > e.peak) == above {
		e.peak = s
	}
}

// settle learns an excursion that has ended.
func (e *envelope) settle() {
	if e.peak != 0 {
		e.include(e.peak)
		e.peak = 0
	}
}

// shrink forgets a little of the extremes.
func (e *envelope) shrink() {
	if e.hi-1 > max(e.lo, 0) {
		e.hi--
	}
	if e.lo+1 < min(e.hi, 0) {
		e.lo++
	}
}

// stepsBetween returns the argument of rescale for a change of the scale.
func stepsBetween(from, to float64) int {
	if from <= 0 {
		return 0
	}
	return int(math.Floor(mul(ln(from), stepsPerOctave/math.Ln2)) - math.Floor(mul(ln(to), stepsPerOctave/math.Ln2)))
}

// rescale keeps the envelope where it is in the unit of the sensor, when the scale that it is measured in changes. Otherwise a
// fault would widen it by inflating the scale.
func (e *envelope) rescale(by int) {
	if by == 0 {
		return
	}
	for _, s := range [...]*step{&e.lo, &e.hi, &e.peak} {
		switch {
		case *s > 0:
			*s = step(min(max(int(*s)+by, 1), math.MaxInt8))
		case *s < 0:
			*s = -step(min(max(by-int(*s), 1), math.MaxInt8))
		}
	}
}
