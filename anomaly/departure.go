package anomaly

import "math"

// A departure compares a series that takes part in an alert with its range before that alert. It decides whether the alert is
// critical, and keeps it open until the series is back. It judges the mean of each period, which has an hour and three readings or more.
// Durations are sums of the time between readings, so neither an outage nor a jump of the clock counts.
type departure struct {
	before   bounds  // the Range
	extremes bounds  // of single readings
	noise    float64 // by which single readings scatter
	margin   float64 // distance from the range that is critical
	pauseMax float64 // length of a standstill that is critical

	period
	seen     bounds  // the range, and the means of all periods
	age      float64 // sum of the periods
	mean     float64 // of the latest period
	distance float64 // of the latest mean that was outside, negative below the range; 0 if there was none
	farthest float64 // absolute distance when it last grew
	settled  float64 // time since then
	inside   float64 // time since a mean was outside
	pause    float64 // time since the series was last on

	flags  uint16
	calm   uint8 // readings in a row that were back
	silent uint8 // windows of the device since the latest reading

	course // only with departureTracked
}

// period has the sums of the current period, weighted by time.
type period struct {
	length, sum  float64
	below, above float64 // time outside of the range
	readings     uint8   // saturating
}

// departure.flags
const (
	departureCritical     = 1 << iota
	departureCounter      // its values are increases per hour
	departureYoung        // the series has no Range yet
	departureMeasured     // a period has ended
	departureWasBack      // the series has returned at least once
	departureIntermittent // and has left again, as the power of a solar panel does every morning
	departureEarlier      // it belongs to the earlier alert
	departureWithheld     // it belongs to no alert, see Incident.Withhold
	departureShared       // see Incident.Share
	departureTold         // its alert has the critical grade
	departureEstablished  // see freezes
	departureLearned      // the series has taken the fault for its level
	departureTracked      // it has a course
)

const (
	periodReadings    = 3
	backAfter         = 4  // readings
	overAfterReadings = 48 // the most that a held series normally needs to recover
	silentMost        = 2 * hours
	nightLength       = 8 * hour
	never             = math.MaxFloat32

	marginShare   = 0.5      // of the width of the range
	marginHistory = 10 * day // at which the margin is a whole width: a short history understates the range
	marginDoubles = 4 * day  // of a departure: a season also leaves the range of the previous month, but slowly
	marginWander  = 6        // mean deviations from the daily pattern
	rangeError    = 0.01     // of its width, or of a fault that has leaked into its level
	youngError    = 0.1      // the same for a short history, in which each reading weighs more
	growthLeast   = 0.2      // of the margin
)

func (p *departure) is(flags uint16) bool { return p.flags&flags != 0 }

func (p *departure) set(flags uint16, on bool) { p.flags = p.flags&^flags | flags*bit(on) }

func newDeparture(sensor *Sensor) departure {
	s := sensor.Series
	history := larger(s.history(), 1)
	known := *sensor.Range
	if history < rangeAfter || known == (Range{}) {
		known = sensor.estimatedRange()
	}
	b := known.bounds()
	level := math.Abs(b.middle())
	step := clip(mul(valueOf(s.step()), s.perHour()), valueMax)
	p := departure{
		before:   b.widened(mul(level, 1.0/(1<<15))), // the bounds are rounded
		extremes: s.extremes().including(b.low).including(b.high),
		noise:    clip(mul(2*valueOf(int(s.jitter)), s.perHour()), valueMax),
		seen:     b,
		pauseMax: never,
	}
	trivial := larger(mul(largeShare, level), mul(2, sensor.MinChange))
	if s.fine(s.grain) {
		trivial = larger(trivial, mul(2*trivialSteps, step))
	}
	p.margin = larger(mul(b.width(), larger(marginShare, marginHistory/history)), larger(trivial, mul(2, p.noise)))
	// A month understates the range of a series that wanders. A doubling counts however far it does.
	wandering := mul(marginWander, mul(float64(min(s.plain, s.seasonal)), s.perHour()))
	p.margin = larger(p.margin, smaller(wandering, level/2))
	longest := mul(float64(known.longestPause()), larger(float64(s.cadence), hour))
	if b.off(b.low) { // a device that reports only changes has no windows while it rests
		longest = larger(longest, nightLength)
	}
	if longest <= day && known.pause() < judgeAfter && history >= judgeAfter*hour && b.high > trivial {
		p.pauseMax = mul(2, longest) + hour
		p.pause = mul(float64(known.pause()), hour)
	}
	p.set(departureCounter, s.is(seriesCounter))
	p.set(departureYoung, history < rangeAfter)
	p.set(departureEstablished, history >= AcceptAfter && !s.weekly()) // a weekly shutdown must become a schedule
	return p
}

// valueOf returns a reading at a time in the unit of the range. The increase of a counter may be unknown.
func (p *departure) valueOf(y *rowSensor, t int64) (x float64, known bool) {
	if !p.is(departureCounter) {
		return y.prev, true
	}
	dt := larger(float64(t-y.newest.Time), 0)
	increase := y.prev - clip(y.newest.Value, valueMax)
	if increase < 0 || dt == 0 {
		return 0, false
	}
	return clip(mul(increase, hour/dt), valueMax), true
}

// follow adds a reading.
func (p *departure) follow(y *rowSensor, t int64) {
	x, known := p.valueOf(y, t)
	if !known {
		return
	}
	dt := larger(float64(t-y.newest.Time), 0)
	p.silent = 0
	if y.critical && !p.is(departureCritical) && p.before.beyond(x) != 0 {
		p.flags |= departureCritical
		p.mean = x
		p.leave(p.before.beyond(x))
	}
	if p.shift != 0 {
		p.followOffset(y.series)
	}
	if p.back(x) && !p.shifted() && !p.overshoots(x, y.series) {
		p.calm = min(p.calm+1, overAfterReadings)
	} else {
		p.calm = 0
	}
	if p.calm >= backAfter && p.distance != 0 {
		p.flags |= departureWasBack
	}
	p.add(x, smaller(dt, mul(gapFactor, float64(y.series.cadence))))
	if p.length >= windowLength && p.readings >= periodReadings {
		p.endPeriod()
	}
}

// back reports whether a reading looks as before. On the side of the fault it must be well within the range, because a lasting
// fault can reach the edge at some time of the day.
func (p *departure) back(x float64) bool {
	b := p.before.widened(p.noise)
	far := p.extremes.widened(larger(p.extremes.width(), p.tolerance()))
	inset := mul(0.25, p.before.width()) - smaller(p.noise, mul(0.5, math.Abs(p.distance)))
	switch {
	case p.distance > 0:
		b = bounds{far.low, p.before.high - inset}
	case p.distance < 0:
		b = bounds{p.before.low + inset, far.high}
	}
	return b.beyond(x) == 0
}

func (p *departure) add(x, dt float64) {
	p.length += dt
	p.sum += mul(x, dt)
	p.readings = min(p.readings+1, periodReadings)
	if x < p.before.low {
		p.below += dt
	} else if x > p.before.high {
		p.above += dt
	}
}

func (p *departure) endPeriod() {
	ended := p.period
	p.period = period{}
	p.flags |= departureMeasured
	p.mean = ended.sum / ended.length
	p.age += ended.length
	p.settled += ended.length
	p.inside += ended.length
	if p.is(departureTracked) {
		p.followState(ended.length)
	}
	if p.before.off(p.mean) {
		p.pause += ended.length
	} else {
		p.pause = 0
	}
	distance := p.before.beyond(p.mean)
	outside := ended.above
	if distance < 0 {
		outside = ended.below
	}
	switch {
	case p.stopped():
		distance = smaller(distance, -mul(offShare, p.before.high))
	case math.Abs(distance) <= p.tolerance():
		return
	case outside <= mul(0.5, ended.length): // a few extreme readings are no lasting fault
		return
	}
	p.leave(distance)
	if p.stopped() || math.Abs(distance) > mul(p.margin, 1+p.age/marginDoubles) && !p.is(departureYoung) {
		p.flags |= departureCritical
	}
}

// tolerance is the distance from the range that its own inaccuracy explains.
func (p *departure) tolerance() float64 {
	leaked := smaller(p.farthest, math.Abs(p.before.middle()))
	if p.is(departureYoung) {
		return mul(youngError, leaked)
	}
	return mul(rangeError, larger(p.before.width(), leaked))
}

func (p *departure) stopped() bool { return p.pause >= p.pauseMax }

// leave notes that the series is outside of its range.
func (p *departure) leave(distance float64) {
	p.distance = distance
	p.inside = 0
	p.seen = p.seen.including(p.mean)
	if p.is(departureWasBack) && !p.is(departureYoung) && p.calm == 0 && math.Abs(distance) > p.margin {
		p.flags |= departureIntermittent
	}
	if p.farthest == 0 || math.Abs(distance) > p.farthest+mul(growthLeast, p.margin) {
		p.farthest = math.Abs(distance)
		p.settled = 0
	}
}

func (p *departure) returned() bool {
	return p.inside >= day || p.calm >= backAfter && !p.is(departureIntermittent)
}

// growing reports whether the departure has grown recently. A random peak can hide its growth for more than a day.
func (p *departure) growing() bool { return p.settled < 3*day }

// needsOperator reports whether the departure lasts until an operator accepts it.
func (p *departure) needsOperator() bool {
	return p.is(departureCritical) && !p.is(departureShared) && !p.returned()
}

// freezes reports whether the series must not learn the fault. One with a short history does learn it, because it may
// have further normal states, in which it would then miss events. Its alert stays open either way. p may be nil.
func (p *departure) freezes() bool {
	return p != nil && p.is(departureEstablished) && p.is(departureCritical) && !p.is(departureShared) && p.inside < day
}

// explains reports whether a value is no reason for a further critical alert: it is in the range, as after the repair of a fault that
// the series has learned, or the earlier alert is critical for a fault of that size. p may be nil.
func (p *departure) explains(x float64) bool {
	if p == nil || p.is(departureYoung) {
		return false
	}
	known := p.noise
	if p.is(departureTold) && p.is(departureEarlier) {
		known = mul(2, p.farthest)
	}
	return p.before.widened(known).beyond(x) == 0
}

// over reports whether a frozen series has long been back. The running means of a constant would take days to show that. p may be nil.
func (p *departure) over() bool { return p.freezes() && p.calm == overAfterReadings && p.returned() }

// repaired reports whether a critical fault has ended after the series had learned it.
func (p *departure) repaired() bool {
	return p.is(departureLearned) && p.is(departureCritical) && p.returned()
}

// end returns the reason for ending the departure now that the detector sees no fault, or EndUnknown if it lasts.
func (p *departure) end() End {
	switch {
	case p.needsOperator():
		return EndUnknown
	case p.returned(), p.distance == 0 && (p.calm > 0 || p.is(departureMeasured|departureYoung)):
		return EndRecovered
	case p.growing() && p.silent < silentMost && !p.is(departureYoung|departureShared):
		return EndUnknown
	case p.inside > 0 && p.growing(): // a settled fault can be in the range for an hour by chance
		return EndRecovered
	}
	return EndAccepted
}

// conclude adds a departure that has ended to the range of its sensor. A critical one that was not accepted counts for at most
// the width of the range, so that a gross fault is critical again when it recurs.
func (p *departure) conclude(s *Sensor, end End) {
	s.Departures.end(roleFault, s.ID)
	switch {
	case p.is(departureCounter) != s.Series.is(seriesCounter):
		*s.Range = Range{}
	case end == EndAccepted || !p.is(departureCritical|departureYoung):
		pause := uint8(smaller(p.pause/hour, math.MaxUint8))
		longest := s.Range.longestPause()
		if end == EndAccepted && p.stopped() {
			longest = max(longest, 2*hours)
		}
		*s.Range = rangeOf(p.seen, pause, longest)
	case !p.is(departureYoung):
		limit := p.before.widened(p.before.width())
		*s.Range = rangeOf(bounds{limit.nearest(p.seen.low), limit.nearest(p.seen.high)}, 0, s.Range.longestPause())
	}
}

// explain returns the evidence of a critical departure.
func (p *departure) explain(s *Sensor) Evidence {
	e := Evidence{
		Cause: CauseLevel, statistic: statisticMean, span: larger(hour, mul(periodReadings, s.cadence())),
		Value: p.mean, Expected: p.before.middle(), Low: p.before.low, High: p.before.high,
	}
	switch {
	case p.stopped() && p.before.beyond(p.mean) == 0:
		e = unchanged(p.mean, p.pause, (p.pauseMax-hour)/2)
		e.statistic = statisticOff
	case p.is(departureCounter):
		e.Cause = CauseRate
		e.statistic = statisticRate
	case s.boolean() && p.mean == math.Floor(p.mean):
		other := 1 - p.mean
		e = Evidence{Cause: CauseLevel, statistic: statisticState, Value: p.mean, Expected: other, Low: other, High: other}
	case s.boolean():
		e.Cause = CauseDuty
		e.restrict(kindBoolean, 0)
	}
	e.Sensor = s.ID
	e.precise = true
	return e
}
