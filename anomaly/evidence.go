package anomaly

import (
	"fmt"
	"math"
	"strconv"
)

// Evidence is the statistic that made an alert open or change. Value lies outside of Low to High. All four numbers are in the unit
// of the sensor, per hour for the rate of a counter, and in seconds for a flat line.
type Evidence struct {
	Sensor                     uint32 // Sensor.ID
	Cause                      Cause
	statistic                  statistic
	precise                    bool // String resolves the band, from feature level 14 on
	Value, Expected, Low, High float64
	span                       float64 // of the statistic, us; of a flat line, its value
}

type statistic uint8

const (
	statisticReading statistic = iota
	statisticLimit
	statisticState // of a boolean
	statisticRange
	statisticMean
	statisticNoise
	statisticUnchanged
	statisticStopped // a counter
	statisticRelated
	statisticMisfit
	statisticRate
	statisticLeak
	statisticShare // of the time that a boolean is true
	statisticOff
)

// String describes the evidence in words, without the name of the sensor.
func (e *Evidence) String() string {
	value, band, span := fewDigits(e.Value), fewDigits(e.Low)+" to "+fewDigits(e.High), duration(e.span)
	if e.precise {
		n := e.significant()
		value, band = digits(e.Value, n), digits(e.Low, n)+" to "+digits(e.High, n)
	} else if value == fewDigits(e.Low) || value == fewDigits(e.High) { // a counter, or another large number that varies little
		value, band = digits(e.Value, 12), digits(e.Low, 12)+" to "+digits(e.High, 12)
	}
	switch e.statistic {
	case statisticLimit:
		return fmt.Sprintf("reading is %s, outside the physical range of %s", value, band)
	case statisticState:
		return fmt.Sprintf("state is %t, usually %t", e.Value != 0, e.Expected != 0)
	case statisticRange:
		return fmt.Sprintf("reading is %s, earlier ones were %s", value, band)
	case statisticMean:
		return fmt.Sprintf("mean over %s is %s, usually %s", span, value, band)
	case statisticNoise:
		return fmt.Sprintf("readings fluctuate by %s, usually by %s", value, band)
	case statisticUnchanged:
		return fmt.Sprintf("unchanged at %s for %s, usually for at most %s", digits(e.span, 12), duration(e.Value*second), duration(e.High*second))
	case statisticStopped:
		return fmt.Sprintf("has not risen for %s, usually pauses for at most %s", duration(e.Value*second), duration(e.High*second))
	case statisticOff:
		return fmt.Sprintf("off for %s, usually for at most %s", duration(e.Value*second), duration(e.High*second))
	case statisticRelated:
		return fmt.Sprintf("value is %s, but the other sensors predict %s", value, band)
	case statisticMisfit:
		return fmt.Sprintf("differs by %s over %s from what the other sensors predict, usually by %s", value, span, band)
	case statisticRate:
		return fmt.Sprintf("rises by %s per hour over %s, usually by %s", value, span, band)
	case statisticLeak:
		return fmt.Sprintf("has not paused for %s and rises by %s per hour, usually pauses within %s", duration(e.Value*second), fewDigits(e.span), duration(e.High*second))
	case statisticShare:
		return fmt.Sprintf("true for %s%% of %s, usually for %s%% to %s%%", digits(100*e.Value, 3), span, digits(100*e.Low, 3), digits(100*e.High, 3))
	}
	return fmt.Sprintf("reading is %s, expected %s", value, band)
}

// significant is the number of digits that shows the width of the band, and the distance of the value from it, with two.
// A counter, or another large number that varies little, needs more than four.
func (e *Evidence) significant() int {
	fine := larger(e.Value-e.High, e.Low-e.Value)
	if width := e.High - e.Low; width > 0 {
		fine = smaller(fine, width)
	}
	n := 4
	for size := smaller(math.Abs(e.Low), math.Abs(e.High)); n < 12 && fine > 0 && size > mul(1000, fine); fine = mul(10, fine) {
		n++
	}
	return n
}

func fewDigits(x float64) string { return digits(x, 4) }

// digits rounds to n significant digits, and has an exponent only for what is very large or small.
func digits(x float64, n int) string {
	text := strconv.FormatFloat(x, 'g', n, 64)
	if rounded, err := strconv.ParseFloat(text, 64); err == nil && math.Abs(x) >= 1 && math.Abs(x) < 1e15 {
		return strconv.FormatFloat(rounded, 'f', -1, 64)
	}
	return text
}

// duration formats microseconds.
func duration(us float64) string {
	switch {
	case us >= 3*day:
		return digits(us/day, 2) + " days"
	case us >= hour:
		return digits(us/hour, 2) + " h"
	case us >= minute:
		return digits(us/minute, 2) + " min"
	}
	return digits(us/second, 2) + " s"
}

func around(c Cause, s statistic, value, expected, width float64) Evidence {
	return Evidence{Cause: c, statistic: s, Value: value, Expected: expected, Low: expected - width, High: expected + width}
}

// unchanged is the evidence of a flat line; the times are in microseconds.
func unchanged(value, lasted, most float64) Evidence {
	return Evidence{Cause: CauseFlat, statistic: statisticUnchanged, Value: lasted / second, High: most / second, span: value}
}

// explain describes the most surprising feature of a reading that has a cause. The band is the one that readings alert by if
// the reading is outside of that, and otherwise the range that 98 % of the feature's values are in.
func (x *rowSensor) explain(r *reading) {
	s, v, value := x.state, &x.v, x.state.prev
	// The quantile has learned from this reading already.
	q := smaller(float64(s.q[r.top]), mul(0.95, r.features[r.top]))
	switch {
	case r.top == featureRun:
		x.why = unchanged(value, mul(float64(s.run), s.cadence), mul(q, s.cadence))
	case value < v.Low || value > v.High:
		x.why = Evidence{Value: value, Expected: v.Expected, Low: v.Low, High: v.High}
	case r.top == featureSpread:
		x.why = Evidence{statistic: statisticNoise, Value: mul(float64(s.spread), r.scale), Expected: r.scale,
			Low: mul(larger(1/(q+1/1.05)-0.05, 0), r.scale), High: mul(1+q, r.scale)}
	case x.kind == kindBoolean && r.top != featureLevel && r.top != featureDrift:
		x.why = Evidence{statistic: statisticState, Value: value, Expected: 1 - value, Low: 1 - value, High: 1 - value}
	case r.top == featureSpike:
		x.why = around(0, statisticReading, value, r.expected, mul(q, r.scale))
	case r.top == featureRange:
		x.why = Evidence{statistic: statisticRange, Value: value, Expected: smaller(larger(r.expected, r.lo), r.hi), Low: r.lo, High: r.hi}
	case r.top == featureDev:
		x.why = around(0, statisticReading, value, r.base, mul(q, r.wide))
	default:
		mean, readings := s.short, 1/shortMean
		if r.top == featureDrift {
			mean, readings = s.long, 1/longMean
		}
		wide := r.wide
		if x.kind == kindBoolean { // the rare state has entered the mean clipped to 6
			wide = larger(wide, 1.0/6)
		}
		x.why = around(0, statisticMean, r.base+mul(float64(mean), wide), r.base, mul(q, wide))
		x.why.span = mul(readings, s.cadence)
	}
	x.why.restrict(x.kind, x.prev)
}

// restrict limits the band to what the kind of series can do after the reading prev.
func (e *Evidence) restrict(k kind, prev float64) {
	switch {
	case k == kindCounter && e.statistic == statisticReading:
		e.Expected, e.Low, e.High = larger(e.Expected, prev), larger(e.Low, prev), larger(e.High, prev)
		if e.Value == prev { // it has paused
			e.Low = e.Expected
		}
	case k == kindBoolean && e.statistic == statisticMean:
		e.statistic = statisticShare
		for _, x := range [...]*float64{&e.Value, &e.Expected, &e.Low, &e.High} {
			*x = smaller(larger(*x, 0), 1)
		}
	}
}

// Explain makes Evidence describe the sensor with the largest share in the verdict, and names the cause after that sensor.
// FinishLasting calls it when an alert opens or changes.
func (r *Row) Explain(out *DeviceVerdict) {
	x, e := &r.sensors[out.Top], &r.evidence
	s, v := x.state, &x.v
	switch {
	case s == nil:
		r.explainSeries(out)
		return
	case out.Cause == CauseLimit:
		*e = Evidence{statistic: statisticLimit, Value: s.prev, Expected: v.Expected, Low: v.Low, High: v.High}
	case out.Cause == CauseDecoupled && x.partner > 0 && x.rest > 0 && x.kind.gauge():
		// Both deviations are in scales. The strain is a mean, so this one reading may be nearer than usual.
		off := float64(v.dev) - mul(float64(s.slope), float64(r.sensors[x.partner-1].v.dev))
		width := smaller(mul(2.5, float64(s.resid)), mul(0.95, math.Abs(off)))
		*e = around(0, statisticRelated, s.prev, s.prev-mul(off, s.plain), mul(width, s.plain))
	case v.Cause != CauseNone:
		*e = x.why
	default: // the sensors are unusual only together, by their mean deviation
		*e = around(0, statisticReading, s.prev, s.level, smaller(s.plain, mul(0.95, math.Abs(s.prev-s.level))))
	}
	if out.Cause != CauseLimit && out.Cause != CauseDecoupled && out.Cause != CauseJoint && v.Cause != CauseNone {
		out.Cause = v.Cause
	}
	e.Sensor, e.Cause = x.id, out.Cause
}

// explain describes the worst statistic of a window.
func (w *window) explain() (e Evidence) {
	t := w.Trend
	length, now := w.length(), float64(t.mean)+w.deviation
	switch w.worst {
	case trackStill:
		if e = unchanged(now, mul(w.value, length), mul(float64(t.longest[bit(t.is(flagHigh))]), length)); t.is(flagCounter) {
			e.statistic = statisticStopped
		}
	case trackBusy:
		e = unchanged(now, mul(w.value, length), mul(float64(t.longest[1]), length))
		e.Cause, e.statistic = CauseLeak, statisticLeak
	default:
		e = w.explainRunning()
		e.span = mul(tracking[w.worst].memory, length)
		if w.worst == trackMean && math.Abs(w.z) > burstMost && (w.z > 0) == (w.value > 0) { // the running mean understates it
			e.Cause, e.Value, e.span = CauseLevel, now, length
		}
	}
	switch {
	case e.statistic != statisticMean:
	case t.is(flagCounter):
		e.Cause, e.statistic, e.Value, e.Low = CauseRate, statisticRate, larger(e.Value, 0), larger(e.Low, 0)
	case w.boolean():
		e.Cause = CauseDuty
		e.restrict(kindBoolean, 0)
	}
	e.Sensor = w.ID
	return e
}

// explainRunning converts a running mean and its envelope to the unit of the sensor.
func (w *window) explainRunning() Evidence {
	b, mean, unit := &w.Trend.bands[w.worst], float64(w.Trend.mean), w.Trend.unit()
	e := Evidence{Cause: CauseDrift, statistic: statisticMean, Value: w.value, Low: b.lo.float(), High: b.hi.float()}
	switch w.worst {
	case trackResidual:
		e.Cause, e.statistic, unit = CauseDecoupled, statisticRelated, mul(unit, w.unexplained)
		mean += w.deviation - mul(w.value, unit)
	case trackMisfit:
		e.Cause, e.statistic, e.Expected, mean, unit = CauseDecoupled, statisticMisfit, b.centre(), 0, mul(unit, w.unexplained)
	case trackSpread:
		e.Cause, e.statistic, e.Expected, mean = CauseVariance, statisticNoise, b.centre(), 0
	}
	for _, x := range [...]*float64{&e.Value, &e.Expected, &e.Low, &e.High} {
		*x = mean + mul(*x, unit)
	}
	return e
}
