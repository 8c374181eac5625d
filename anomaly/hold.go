package anomaly

import "math"

// hold keeps an alert open for as long as the sensor that opened it does not behave as it did before. The detector of that series
// goes on learning, so that it can still find spikes, and is put back when the fault ends.
// A hold is never changed, so that copies of a DeviceTrend can share it: a reading replaces it.
type hold struct {
	before        *Packed // the detector when the alert opened
	short, spread float32 // as in State, but measured by before
	told          float32 // the size of the fault when it was last reported; before that, a fraction of its peak
	away          uint16  // readings that were not as before, saturating
	calm          uint16  // readings in a row that were
}

const (
	holdExcess = 3.0 // mean excesses above its quantile at which a feature holds
	holdLeast  = 1.0 // mean deviations that a shift must have,
	holdCyclic = 2.0 // more if the series has a cycle, whose phase is lost,
	holdMost   = 4.0 // and that are always enough
	holdNoise  = 2.0 // times the usual noise that holds, at least
	holdWorse  = 2.0 // times its reported size at which a fault is reported again

	// A deviation that is holdFaint times smaller than the fault was at first may be its aftermath. It replaces the description of the
	// alert only when it has lasted holdFaintAfter times as long as a confirmation takes.
	holdFaint      = 8.0
	holdFaintAfter = 4
)

func holdOf(x *rowSensor) *hold {
	before := *x.packed
	x.trend.flags |= flagHeld
	return &hold{before: &before, short: x.state.short, spread: x.state.spread}
}

// confirmed reports whether the fault has lasted for as many readings as it takes to close an alert.
func (h *hold) confirmed(d *Detector) bool { return h != nil && int(h.away) >= d.p.CloseAfter }

// compare judges a reading by the detector from before the fault. If the reading is part of the fault, it describes that and
// returns its size in scales; otherwise it returns 0.
func (h *hold) compare(x *rowSensor, now moment, e *Evidence) (size float64) {
	var s State
	h.before.Unpack(&s, Newest{})
	var f forecast
	now.lost = s.cycle.on
	s.predict(&f, &now, false)
	s.dprev = x.prev - f.base
	value := x.state.prev
	dev, spike := (value-f.base)/f.wide, math.Abs(value-f.base-s.lasts(f.unit))/f.scale
	short := toward(float64(h.short), clip(dev, 6), shortMean)
	spread := toward(float64(h.spread), smaller(spike, 8), shortMean)
	h.short, h.spread = float32(short), float32(spread)

	shift := smaller(larger(s.quantile(featureLevel, holdExcess), holdLeast), holdMost)
	if s.cycle.on {
		shift = larger(shift, holdCyclic)
	}
	noise, run := larger(1+s.quantile(featureSpread, holdExcess), holdNoise), s.quantile(featureRun, holdExcess)
	switch {
	case x.kind != kindCounter && math.Abs(short) > shift && mul(dev, math.Copysign(1, short)) > shift:
		width := mul(f.wide, larger(shift, s.quantile(featureDev, 0)))
		if math.Abs(value-f.base) <= width {
			width = mul(f.wide, shift)
		}
		*e = around(CauseLevel, statisticReading, value, f.base, width)
		if x.kind == kindBoolean {
			*e = Evidence{Cause: CauseLevel, statistic: statisticState, Value: value, Expected: 1 - value, Low: 1 - value, High: 1 - value}
		}
		x.v.Expected, x.v.Low, x.v.High = e.Expected, e.Low, e.High
		return math.Abs(dev)
	case s.run > 0 && x.state.run > s.run && float64(x.state.run) > run && s.run < s.n/2:
		*e = unchanged(value, mul(float64(x.state.run), s.cadence), mul(run, s.cadence))
		return holdLeast
	case x.kind.gauge() && !s.cycle.on && spread > noise && spike > 1:
		*e = Evidence{Cause: CauseVariance, statistic: statisticNoise, Value: mul(spread, f.scale), Expected: f.scale, High: mul(noise, f.scale)}
		return holdLeast
	}
	return 0
}

// quantile is the value of a feature that lies so many mean excesses above its quantile.
func (s *State) quantile(j int, excesses float64) float64 {
	return float64(s.q[j]) + mul(excesses, float64(s.ex[j]))
}

// restore makes the detector of a series forget the fault. Its alert and what operators have said stay.
func (h *hold) restore(x *rowSensor) {
	var now, s State
	newest := Newest{x.state.last, x.state.prev}
	x.packed.Unpack(&now, newest)
	h.before.Unpack(&s, newest)
	s.alarm, s.excused, s.sensors, s.number, s.bar = now.alarm, now.excused, now.sensors, now.number, 0
	s.short, s.long, s.spread, s.side, s.run, s.dprev, s.rising = 0, 0, 1, 0, 0, 0, now.rising
	if x.kind == kindCounter {
		s.level, s.dprev, s.hi, s.lo = now.level, now.dprev, now.hi, now.lo
	}
	s.cycle.age, s.cycle.armed = cycleAgeMax, false
	x.packed.Pack(&s)
}
