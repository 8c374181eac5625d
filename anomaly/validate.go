package anomaly

import (
	"fmt"
	"math"
	"unsafe"
)

func finite(x float64) bool { return x-x == 0 }

// sumOf is finite if all values are.
func sumOf(values ...float32) (sum float64) {
	for _, x := range values {
		sum += float64(x)
	}
	return sum
}

// Validate returns an error that wraps ErrState unless p is safe to use. It is for state that was copied from storage.
func (p *Packed) Validate() error {
	var s State
	p.unpackModel(&s, Newest{})
	p.unpackTold(&s)
	p.unpackTails(&s)
	p.unpackAlert(&s)
	sum := s.cadence + s.cov + s.vr + s.bias + s.noise + sumOf(s.q[:]...) +
		s.dprev + s.plain + s.seasonal + s.binSum + s.daySum + s.tail.q +
		sumOf(p.hi, p.lo, p.age, p.habit, s.noiseHigh, s.noiseLow, s.grain, s.cycle.period, s.slope, s.resid, s.peak, s.slow, s.lasting)
	if p.unit() > math.MaxFloat32/(1<<binBits) { // with a smaller unit, no bin can overflow
		p.unpackSeason(&s)
		sum += sumOf(s.profile[:]...) + sumOf(s.week[:]...)
	}
	if !finite(sum) || !finite(p.level) {
		return fmt.Errorf("%w: non-finite number in packed state", ErrState)
	}
	return s.check()
}

// Validate is like Packed.Validate.
func (t *Trend) Validate() error {
	if !finite(sumOf(t.span, t.sum, t.squares, t.mean, t.scale)) || t.span < 0 || t.scale < 0 {
		return fmt.Errorf("%w: trend field out of range", ErrState)
	}
	return nil
}

// Validate is like Packed.Validate.
func (s *DeviceState) Validate() error {
	sum := sumOf(s.q[:]...) + sumOf(s.ex[:]...) + sumOf(s.energy, s.held, s.top) +
		sumOf(s.tail.mean, s.tail.sq, s.tail.top, s.tail.pi, s.tail.step) +
		sumOf(s.whole.mean, s.whole.sq, s.whole.rate, s.whole.top) +
		sumOf(s.target, s.aim, s.earn, s.bar, s.habit, s.peak, s.worst, s.lasting, s.slow)
	if !finite(sum) || !finite(s.cadence) || !finite(s.tail.q) || !finite(s.whole.q) {
		return fmt.Errorf("%w: non-finite number in device state", ErrState)
	}
	for _, flag := range [...]*bool{&s.tail.in, &s.whole.in, &s.open, &s.any} {
		if *(*byte)(unsafe.Pointer(flag)) > 1 {
			return fmt.Errorf("%w: invalid flag in device state", ErrState)
		}
	}
	return s.check()
}
