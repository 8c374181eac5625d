package anomaly

import "math"

// Series is the state of one sensor, apart from its Trend and its newest reading. The zero value is a fresh
// series. It has no pointers and no padding. The fields of a counter describe its increments.
type Series struct {
	level float64

	n, run    uint32 // readings; equal readings in a row
	remaining uint32 // readings of the current period
	binN      uint32

	cadence         float32 // microseconds
	grain           float32 // smallest step
	plain, seasonal float32 // mean absolute deviation from the level, without and with the profile
	binMean         float32 // deviation from the level in the current hour

	// The latest deviation from level and profile, and its means over about 2, 25 and 100 readings.
	deviation, local, short, long float32
	spread                        float32 // mean absolute forecast error of the last readings

	carry   uint16 // share of the latest deviation that lasts, in 1/carryOne
	jitter  uint16 // magnitude of the median step
	band    uint16 // magnitude of the forecast error that alerts
	sensors uint16
	marks   uint8 // see markRepeated
	streaks uint8 // see sustain

	peak, usual, record [signals]uint16 // magnitudes: of the current period, of a typical one, and of recent weeks
	scatter             [signals]uint8  // mean shortfall of a period's peak

	bin, visits uint8 // current hour of the day; hours learned, saturating
	weight      uint8 // of the profile, in 1/255
	moves       uint8 // changes, saturating
	flags       uint8

	excursion
	profile [hours]brief
}

// Series.flags
const (
	seriesCounter   = 1 << iota
	seriesAnalog    // some reading was neither 0 nor 1
	seriesWeekly    // its periods last a week
	seriesAnnounced // its excursion belongs to the latest alert of the device
	seriesRecurring // its excursion follows the previous one within a day, or by a week
	seriesRegular   // its last two excursions came at equal intervals
	seriesScheduled // its excursion is learned completely
)

// Series.marks
const (
	markRepeated = 1 // the latest timestamp was repeated
	markIdle     = 2 // the remaining bits count idle periods in a row, see outgrown
)

const (
	carryOne     = 1 << 14
	levelDays    = 4 // memory of the level, within the next two bounds
	levelFastest = 1.0 / 800
	levelSlowest = 1e-5 // a float32 mean would stand still
	profileTrust = 6    // the profile has full weight if it explains a sixth of the deviation
	faultReach   = 4    // mean deviations that a reading of an excursion counts for in the level
	startIgnored = 3    // readings: sensors report nonsense at power-up
)

func (s *Series) is(flags uint8) bool { return s.flags&flags != 0 }

func (s *Series) set(flags uint8, on bool) {
	if s.flags &^= flags; on {
		s.flags |= flags
	}
}

// SetSensors tells the series how many sensors share the false-alarm target of its device.
func (s *Series) SetSensors(n int) { s.sensors = sensorsOf(n) }

func (s *Series) boolean() bool { return !s.is(seriesAnalog | seriesCounter) }

// sample is the scratch memory for one reading.
type sample struct {
	Sensor
	time     int64
	x, prev  float64 // the reading and its predecessor
	value    float64 // x, or the increment of a counter
	steps    float64 // cadences since prev, at least 1; only for counters and gaps
	detached bool    // prev says nothing about x
	reset    bool    // of a counter
	masked   uint16  // signals

	season, base      float64 // the profile before weighting; level and weighted profile
	deviation, before float64 // of x and prev from base
	err, lag          float64 // forecast error; the regressor of Series.carry
	band              float64 // the value of Series.band
	reach             float64 // largest deviation that is learned
	signal            [signals]int
	peaks             [signals]uint16 // Series.peak before the reading
}

// setSensor copies field by field. The CPU stalls on a wide copy of fields that have just been stored one by one.
func (p *sample) setSensor(s *Sensor) {
	p.ID = s.ID
	p.Trend = s.Trend
	p.Series = s.Series
	p.MinChange = s.MinChange
	p.Candidates = s.Candidates
	p.Departures = s.Departures
}

// AddSeries scores a reading and makes it part of the message, which FinishIncident ends. newest is the previous reading of the
// series. A late or non-finite reading changes nothing. The verdict is valid until the next reading.
func (d *Detector) AddSeries(r *Row, sensor Sensor, newest Newest, t int64, x float64) *Verdict {
	s, p := sensor.Series, &r.sample
	r.at(t)
	if !finite(x) || t < newest.Time && s.n > 0 {
		r.apart = d.scoreLate(s, &r.now, x)
		return &r.apart
	}
	p.setSensor(&sensor)
	p.time = t
	p.x = clip(x, valueMax)
	p.prev = clip(newest.Value, valueMax)
	y := r.next()
	y.id = sensor.ID
	y.series = s
	y.newest = newest
	y.trend = sensor.Trend
	y.finding = finding{}
	y.state, y.part, y.prev = nil, 0, p.x
	dt := max(t-newest.Time, 0)
	usable := d.prepare(s, p, dt)
	y.v = Verdict{}
	y.v.Warmup = int(s.n) <= d.p.Warmup
	if !usable || y.v.Warmup && d.skips(s, p) {
		y.v = Verdict{Warmup: y.v.Warmup, Expected: p.x, Low: p.x, High: p.x}
		return &y.v
	}
	d.forecast(s, p, &r.now, &y.v)
	if s.n > learnTailsAfter {
		if raised := d.measure(s, p); raised != 0 || s.active() {
			d.examine(s, p, raised, y)
			r.eventful = true
		}
	}
	held := p.Trend.is(flagHeld)
	if s.quiet == 0 && !held || s.is(seriesRecurring) || s.rising(p.Trend) {
		p.Trend.add(false, s.kind(), p.prev, p.x, dt, float64(s.cadence))
	}
	if !held && !y.ended {
		d.learnSample(s, p)
	} else if held && !d.level19 {
		d.learnCandidate(p, &r.now, dt)
	}
	return &y.v
}

// rising reports whether the series has only risen, and may yet turn out to be a counter.
func (s *Series) rising(t *Trend) bool {
	return !t.is(flagEverFell|flagFell|flagCounter) && s.moves >= grainAfter/2
}

func (s *Series) kind() kind {
	switch {
	case s.is(seriesCounter):
		return kindCounter
	case s.boolean():
		return kindBoolean
	}
	return kindGauge
}

// prepare advances the time of a series and adapts the sample to its kind. It reports false for the first readings.
func (d *Detector) prepare(s *Series, p *sample, dt int64) bool {
	if s.is(seriesCounter) && p.x < p.prev && !d.level19 {
		p.Trend.doubtCounter(int(s.n) <= d.p.Warmup)
	}
	if p.Trend.is(flagCounter) != s.is(seriesCounter) {
		*s = Series{cadence: s.cadence, grain: s.grain, moves: s.moves, sensors: s.sensors, flags: s.flags ^ seriesCounter}
	}
	if p.x != 0 && p.x != 1 {
		s.flags |= seriesAnalog
	}
	s.n = min(s.n+1, countCap)
	cadence, step := float64(s.cadence), float64(dt)
	if cadence == 0 && s.n > 1 {
		cadence = step
	}
	p.value, p.reset, p.masked = p.x, false, d.tuning.disabled
	p.detached = step > mul(gapFactor, cadence)
	if dt > 0 && step != float64(s.cadence) {
		s.cadence = float32(toward(cadence, smaller(step, mul(gapFactor, cadence)), 1/float64(min(s.n, 256))))
	}
	switch {
	case s.is(seriesCounter):
		s.prepareCounter(p, dt)
	case s.boolean() && s.moves >= grainAfter:
		p.masked |= signalsOfReading
	case p.Trend.field(fieldJumps) >= jumpsLearned:
		p.masked |= signalsOfLevel
		p.detached = p.detached || s.refill(p)
	case p.detached:
		s.bridge(p, step/larger(cadence, 1))
	}
	if dt == 0 && cadence > repeatedHourAbove {
		p.detached = true
		s.marks |= markRepeated
	} else if s.marks&markRepeated != 0 {
		p.detached = true
		s.marks &^= markRepeated
	}
	if s.n <= startIgnored {
		s.level, s.remaining = p.value, periodFirst
	}
	return s.n > startIgnored
}

// repeatedHourAbove is the cadence from which equal timestamps are not neighbours: local time repeats an hour in autumn.
const repeatedHourAbove = 5 * second

func (s *Series) prepareCounter(p *sample, dt int64) {
	p.steps = larger(float64(dt)/larger(float64(s.cadence), 1), 1)
	p.value = clip((p.x-p.prev)/p.steps, valueMax)
	if p.fellToStart() {
		p.value = s.level
		p.reset = !p.Trend.scheduledReset(p.time-dt, p.time, float64(s.cadence))
	}
}

func (p *sample) fellToStart() bool { return p.x < p.prev && p.x >= 0 && p.x <= mul(0.1, p.prev) }

// refill reports whether the reading is part of the usual jump of a sawtooth.
func (s *Series) refill(p *sample) bool {
	change, deviation := p.x-p.prev, p.x-float64(p.Trend.mean)
	if p.Trend.field(fieldUpward) == 0 {
		change, deviation = -change, -deviation
	}
	return change > mul(winsor, valueOf(int(s.jitter))) && deviation < mul(sawtoothMost, p.Trend.unit())
}

// bridge moves the level across a gap, as far as a trend or the wandering of the series would have taken it.
func (s *Series) bridge(p *sample, steps float64) {
	if !p.Trend.is(flagHeld) && s.n > startIgnored && steps > 1/longMean/4 {
		if lag := math.Abs(float64(s.long)); lag > float64(s.plain)/2 {
			s.level += clip(p.x-p.prev, mul(lag, mul(steps, s.levelRate())))
		}
		s.short, s.long = 0, 0 // they would join two parts of the day
	}
}

func (s *Series) levelRate() float64 {
	return larger(1/float64(s.n), smaller(larger(mul(float64(s.cadence), 1.0/(levelDays*day)), levelSlowest), levelFastest))
}

func (s *Series) season(m *moment) float64 {
	return toward(float64(s.profile[m.bin].float()), float64(s.profile[m.other].float()), m.off)
}

func (s *Series) weighted(season float64) float64 {
	return mul(mul(float64(s.weight), 1.0/255), season)
}

// forecast predicts the reading and moves the running means.
func (d *Detector) forecast(s *Series, p *sample, now *moment, v *Verdict) {
	newHour := now.bin != s.bin
	if newHour {
		s.endHour(now)
	}
	if p.season, p.base = 0, s.level; s.visits > 0 {
		p.season = s.season(now)
		p.base += s.weighted(p.season)
	}
	deviation, local := clip(p.value-p.base, 2*valueMax), float64(s.local)
	if v.Warmup {
		if !s.ordinary(deviation) {
			deviation = s.screen(deviation)
		}
		p.reach = valueMax
		s.band = stored(max(int(s.usual[signalJump]), int(s.peak[signalJump]), magnitude(s.plain)) + octave)
	} else {
		usual := higher(int(s.usual[signalAbove]), int(s.usual[signalBelow]))
		p.reach = valueOf(higher(usual, magnitude(s.grain)) + d.tuning.reach)
	}
	p.deviation, p.before = deviation, float64(s.deviation)
	p.lag = p.before - local
	expected := local + mul(mul(float64(s.carry), 1.0/carryOne), p.lag)
	p.err = deviation - expected
	width := valueOf(int(s.band))
	p.band = width
	if p.detached || newHour && s.clockChanged(p.err) {
		local, p.err = deviation, float64(s.spread)
		expected, width = 0, larger(width, valueOf(magnitude(p.reach)-d.tuning.reach+octave))
	}
	cut := clip(deviation, p.reach)
	s.deviation = float32(deviation)
	s.local = float32(toward(local, deviation, rate(d.tuning.localRate)))
	s.short = float32(toward(float64(s.short), cut, rate(d.tuning.shortRate)))
	s.long = float32(toward(float64(s.long), cut, longMean))
	s.run = min(s.run+1, countCap) * uint32(bit(p.x == p.prev))
	s.showBand(p, v, p.base+expected, width)
}

// clockChanged reports whether a forecast error at the full hour is a move along the profile by one hour.
func (s *Series) clockChanged(err float64) bool {
	if s.weight == 0 || s.cadence > hour/2 || math.Abs(err) < mul(winsor, float64(s.spread)) {
		return false
	}
	bin := func(ahead uint8) float64 { return float64(s.profile[(s.bin+ahead)%hours].float()) }
	forward, back := mul(0.5, bin(1)-bin(hours-1)), mul(0.5, bin(hours-2)-bin(0))
	return smaller(math.Abs(err-forward), math.Abs(err-back)) < smaller(math.Abs(err)/2, valueOf(int(s.usual[signalJump])))
}

// ordinary reports whether a deviation is too small for screen and skips to act on.
func (s *Series) ordinary(deviation float64) bool {
	return math.Abs(deviation) < mul(8, float64(s.plain))
}

// screen limits a deviation during the warm-up to four times the largest one so far. An error code then does little harm, and
// a real change arrives within a few readings.
func (s *Series) screen(deviation float64) float64 {
	largest := max(int(max(s.record[signalAbove], s.record[signalBelow], s.peak[signalAbove], s.peak[signalBelow])), magnitude(s.deviation))
	if s.plain == 0 {
		return deviation
	}
	return clip(deviation, valueOf(max(largest, magnitude(s.plain)+2*octave)+2*octave))
}

// showBand sets the band of a verdict, in the unit of the reading.
func (s *Series) showBand(p *sample, v *Verdict, expected, width float64) {
	if s.is(seriesCounter) {
		expected, width = p.prev+mul(expected, p.steps), mul(width, p.steps)
	}
	v.Expected, v.Low, v.High = expected, expected-width, expected+width
	if s.is(seriesCounter) || s.boolean() && s.moves > 0 {
		s.kind().restrict(v, p.prev)
	}
}

// endHour folds an hour into the profile. Learning once per visit makes the memory a number of days at any cadence.
func (s *Series) endHour(now *moment) {
	before := s.weighted(s.season(now))
	if s.binN > 0 {
		bin := &s.profile[s.bin]
		*bin = briefOf(float32(toward(float64(bin.float()), float64(s.binMean), 1/float64(s.visits/hours+1))))
		s.visits = min(s.visits+1, (visitsLong-1)*hours)
	}
	s.bin, s.binMean, s.binN, s.weight = now.bin, 0, 0, 0
	if s.visits > hours && s.seasonal < s.plain {
		s.weight = uint8(smaller(mul(255*profileTrust, 1-float64(s.seasonal)/float64(s.plain)), 255))
	}
	s.rebase(s.weighted(s.season(now)) - before)
}

// rebase keeps the forecast where it is when level or profile have moved.
func (s *Series) rebase(by float64) {
	s.local -= float32(by)
	s.deviation -= float32(by)
}

// learnSample moves the slow parts of the baseline.
func (d *Detector) learnSample(s *Series, p *sample) {
	if step := float32(math.Abs(p.x - p.prev)); step > 0 && (s.quiet == 0 || s.is(seriesRecurring) || s.boolean() || s.fine(step)) {
		if s.grain = float32(mul(float64(s.grain), 1+grainForget)); s.grain == 0 || step < s.grain {
			s.grain = step
		}
		s.moves = min(s.moves+1, movesMost)
	}
	pace := 1
	if s.n < 1024 {
		pace = int(1024 / s.n)
	}
	// Both follow signs, which estimates medians without a branch.
	rises := (int(s.jitter)-magnitude(p.deviation-p.before))>>31&2 - 1
	s.jitter = stored(max(int(s.jitter)+2*pace*rises, magnitude(s.plain)-wanderMax))
	agrees := 1 - int((math.Float64bits(p.err)^math.Float64bits(p.lag))>>63)*2
	s.carry = uint16(min(max(int(s.carry)+64*pace*agrees, 0), carryOne))

	slow, cut := s.levelRate(), clip(p.deviation, p.reach)
	if s.quiet > 0 && !d.level19 { // a fault that moved the level would make the recovery look like a drift
		cut = clip(cut, mul(faultReach, float64(max(s.plain, s.grain))))
	}
	raw := clip(cut+(p.base-s.level), 2*valueMax)
	s.level = clip(s.level+mul(slow, cut), valueMax)
	s.rebase(mul(slow, cut))
	s.plain = float32(toward(float64(s.plain), math.Abs(raw), slow))
	s.seasonal = float32(toward(float64(s.seasonal), math.Abs(raw-p.season), slow))
	if s.quiet == 0 { // a fault must not be expected at the same time tomorrow
		s.binN = min(s.binN+1, countCap)
		s.binMean = float32(toward(float64(s.binMean), raw, 1/float64(s.binN)))
	}
	if s.n == learnTailsAfter {
		s.spread, s.jitter = s.plain, stored(magnitude(s.plain))
	}
	if s.remaining > 1 {
		s.remaining--
	} else if s.quiet == 0 && d.outgrown(s) {
		s.restart(p.Trend)
	} else if s.quiet == 0 {
		d.endPeriod(s)
	}
}

// fine reports whether a step is small enough to be the resolution of the sensor.
func (s *Series) fine(step float32) bool { return float64(step) < mul(0.05, math.Abs(s.level)) }

// scoreLate judges a reading by its distance from the level alone.
func (d *Detector) scoreLate(s *Series, now *moment, x float64) Verdict {
	v := Verdict{Warmup: int(s.n) < d.p.Warmup}
	if !finite(x) {
		return v
	}
	if v.Expected, v.Low, v.High = x, x, x; s.is(seriesCounter) {
		return v
	}
	v.Low, v.High = d.levelBand(s)
	v.Expected = smaller(larger(s.level+s.weighted(s.season(now)), v.Low), v.High)
	side := signalAbove + int(bit(x < s.level))
	usual, limit := d.limit(s, side)
	if strength := strengthOf(magnitude(clip(x-s.level, valueMax)), usual, limit); strength > 0 && !v.Warmup {
		v.Cause = CauseRange
		d.score(s, &v, strength)
	}
	return v
}
