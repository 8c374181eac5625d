package anomaly

import (
	"math"
	"math/bits"
)

// The signals of a series. Each is compared with its own peaks of earlier periods.
const (
	signalJump  = iota // forecast error; of a counter, a reset
	signalAbove        // distance from the level
	signalBelow        // likewise
	signalShort        // Series.short
	signalLong         // Series.long
	signalNoise        // Series.spread
	signalRun          // equal readings in a row
	signals

	signalsAbrupt    = 1 << signalJump
	signalsOfSide    = 1<<signalAbove | 1<<signalBelow
	signalsOfReading = signalsAbrupt | signalsOfSide
	signalsOfLevel   = signalsOfSide | 1<<signalShort | 1<<signalLong
	signalsLasting   = signalsOfSide | 1<<signalShort | 1<<signalNoise | 1<<signalRun
)

const (
	// obvious is the margin over the usual peak that always alerts, a factor of six. That is about 21 standard deviations of normal noise.
	obvious = 662
	// scoredBelow is the margin under the usual peak at which scores begin.
	scoredBelow = 32
	// alerting strengths begin at strengthAlert, and grow by an octave when the signal doubles.
	strengthAlert = octave

	periodFirst  = 32  // readings
	periodGrowth = 6   // a period lasts for this fraction of the history, and at most a day
	switchAfter  = 2   // changes after which frequent steps of one size are those of a switch
	trivialSteps = 2.5 // of the resolution: a smaller change never alerts
	youngAt      = 200
	wanderMax    = 5 * octave
	runLeast     = magnitudeOne + 7*octave/2 // 11 readings
	scatterShare = 40
	unseen       = 20 * octave // a signal that much larger than usual has never moved before

	// Each halving of the false-alarm target adds these margins.
	recordTarget = 30
	usualTarget  = 24
)

// measure computes the signals of a reading, and returns those that are near their usual peak or above it.
func (d *Detector) measure(s *Series, p *sample) (raised uint16) {
	m, t := &p.signal, d.tuning
	m[signalJump] = magnitude(p.err)
	raw := p.deviation + (p.base - s.level)
	below := int(math.Float64bits(raw) >> 63)
	m[signalAbove+below], m[signalBelow-below] = magnitude(raw), 0
	m[signalShort], m[signalLong] = magnitude(s.short), magnitude(s.long)
	size := math.Abs(p.err)
	if size > p.band { // one step is no noise
		size = smaller(size, larger(p.band, mul(winsor, float64(s.spread))))
	}
	s.spread = float32(toward(float64(s.spread), size, rate(t.spreadRate)))
	m[signalNoise], m[signalRun] = magnitude(s.spread), magnitude(float32(s.run))
	if s.is(seriesCounter) {
		m[signalJump] = magnitudeOne * int(bit(p.reset))
	}
	p.peaks = s.peak
	side := signalAbove + below
	gate := scoredBelow + d.eager
	near := s.observe(p, signalJump, gate) | s.observe(p, side, gate) | s.observe(p, signalShort, gate)
	near |= s.observe(p, signalLong, gate) | s.observe(p, signalNoise, gate)
	if s.run > 0 {
		near |= s.observe(p, signalRun, gate)
	}
	if (int(s.n) > d.p.Warmup || p.reset) && near != 0 {
		raised = d.notable(s, p, near)
	}
	if !d.level19 && d.sustain(s, p, side, raw) {
		raised |= 1 << side
	}
	if raised == 0 {
		return 0
	}
	if int(s.n) <= d.p.Warmup {
		return raised & (bit(p.reset) << signalJump)
	}
	if m[signalRun] < runLeast || s.run > s.n/2 || s.moves < grainAfter { // a series that hardly ever moved is not stuck
		raised &^= 1 << signalRun
	}
	return raised &^ p.masked
}

// observe moves the peak of a signal. It returns the bit of the signal if that is less than gate below its usual peak.
func (s *Series) observe(p *sample, signal, gate int) uint16 {
	v := p.signal[signal]
	s.peak[signal] = uint16(max(int(s.peak[signal]), min(v, magnitudeMax)))
	return bit(v > int(s.usual[signal])-gate) << (signal & 7)
}

// notable selects the signals that need a comparison. A smooth series stays near its peak for long. That is no news, and skipping it
// halves the cost.
func (d *Detector) notable(s *Series, p *sample, near uint16) (raised uint16) {
	t := d.tuning
	all := s.active() || d.strict < 0
	for ; near != 0; near &= near - 1 {
		j := bits.TrailingZeros16(near)
		v := p.signal[j]
		least := min(int(s.record[j])+t.overRecord[j], int(s.usual[j])+t.overUsual[j])
		if v > octave && (all || v>>3 > int(p.peaks[j])>>3 || v > least) {
			raised |= 1 << j
		}
	}
	return raised
}

// precision is the smallest change that a sensor with 32-bit values can mean.
func (s *Series) precision() float64 { return mul(1e-7, math.Abs(s.level)) + 1e-30 }

// wander is the magnitude by which a series strays further from its level than it moves in a step. The more it does, the fewer
// independent observations its history has.
func (s *Series) wander() int {
	if s.plain == 0 {
		return wanderMax
	}
	return min(max(magnitude(s.plain)-max(int(s.jitter), magnitude(s.spread)), 0), wanderMax)
}

// steadiness is the magnitude by which the faults of a series are held longer because it keeps to its level and profile.
func (s *Series) steadiness() int {
	wander := magnitude(min(s.plain, s.seasonal)) - int(s.jitter)
	return 2 * min(max(2*octave-wander, 0), 3*octave/2)
}

// step is the magnitude of the smallest change that the series can show.
func (s *Series) step() int {
	resolution := s.precision()
	if s.moves >= grainAfter || s.moves >= switchAfter && s.is(seriesRecurring) || s.fine(s.grain) {
		resolution += mul(0.75, float64(s.grain))
	}
	return magnitude(resolution)
}

// trivialChange is the deviation that two steps of a quantized gauge explain. The first small step of a constant is taken for its
// resolution. The step of a switch is no resolution, because it is large beside the level.
func (s *Series) trivialChange(p *sample) float64 {
	grain := s.grain
	if grain == 0 {
		grain = float32(math.Abs(p.x - p.prev))
	}
	quantized := s.fine(grain) || s.moves >= grainAfter && mul(2, float64(grain)) < math.Abs(s.level)
	if !quantized || s.is(seriesCounter) {
		return 0
	}
	return mul(trivialSteps, float64(grain))
}

// floor bounds the usual peak of a signal, so that a very regular series does not alert on trivial changes.
func (d *Detector) floor(s *Series, signal int) int {
	t := d.tuning
	step := s.step()
	switch signal {
	case signalJump:
		if s.is(seriesCounter) {
			return magnitudeOne - 3*octave
		}
		return max(step, magnitude(s.plain)-4*octave)
	case signalAbove, signalBelow:
		return max(step, int(max(s.usual[signalAbove], s.usual[signalBelow]))-t.sideBelowOther)
	case signalShort, signalLong:
		if s.boolean() && s.moves > 0 {
			return magnitudeOne - 5*octave/2 - (signal-signalShort)*octave
		}
		return max(step-t.meanBelowGrain, int(s.jitter)-t.meanBelowJitter, magnitude(s.plain)-t.meanBelowDeviation)
	case signalNoise:
		return max(step-t.meanBelowGrain, magnitude(s.plain)-t.noiseBelowDeviation)
	}
	return runLeast
}

// limit returns the usual peak of a signal, and the magnitude from which it alerts.
func (d *Detector) limit(s *Series, signal int) (usual, limit int) {
	t := d.tuning
	usual = max(int(s.usual[signal]), d.floor(s, signal)) - d.eager
	scatter, young := int(s.scatter[signal]), int(youngAt*256/max(s.n, youngAt))
	sensors := magnitude(float32(max(s.sensors, 1))) - magnitudeOne
	common := 0
	if signalsOfLevel&(1<<signal) != 0 {
		common = s.wander() * t.wanderYoung / int(s.n/4+256)
	}
	if !d.level19 {
		sensors = sensors * min(scatter, t.scatterFirst) / t.scatterFirst // the largest of many peaks exceeds one by their scatter
		common += d.shapeMargin(s, signal) + d.firstDayMargin(s, signal)
		if signalsOfReading&(1<<signal) != 0 && s.cadence > sparseAbove {
			common -= d.sparseRelief(s)
			young = min(young, int(256*youngFor/larger(s.history(), youngFor)))
		}
	}
	overRecord := t.overRecord[signal] + common + (t.recordScatter*scatter+t.recordYoung*young+t.recordSensors*sensors+recordTarget*d.strict)>>8
	overUsual := t.overUsual[signal] + common + (t.usualScatter*scatter+t.usualYoung*young+t.usualSensors*sensors+usualTarget*d.strict)>>8
	return usual, max(min(max(int(s.record[signal]), usual)+overRecord, usual+min(overUsual, obvious)), usual+scoredBelow/2)
}

// levelBand returns the values that do not alert by their distance from the level.
func (d *Detector) levelBand(s *Series) (low, high float64) {
	_, below := d.limit(s, signalBelow)
	_, above := d.limit(s, signalAbove)
	return s.level - valueOf(below), s.level + valueOf(above)
}

func strengthOf(m, usual, limit int) int {
	if m > limit {
		return strengthAlert + m - limit
	}
	return (strengthAlert - 1) * (m - usual + scoredBelow) / (limit - usual + scoredBelow)
}

// comparison is the result of compare.
type comparison struct {
	strength, signal, limit int   // of the strongest signal that is not latched
	fired, high             uint8 // signals above their limit, and halfway to it
	lasting, lastingSignal  int   // the largest margin of a latched signal over its usual peak, if that can hold an alert open
}

// compare checks the raised signals against their limits.
func (d *Detector) compare(s *Series, p *sample, raised uint16) (c comparison) {
	if !d.level19 {
		p.MinChange = larger(p.MinChange, s.trivialChange(p))
	}
	for ; raised != 0; raised &= raised - 1 {
		j := bits.TrailingZeros16(raised)
		sustained := signalsOfSide&(1<<j) != 0 && s.streaks>>streakBits >= sustainAfter
		if p.signal[j] <= d.floor(s, j)-scoredBelow-d.eager && !sustained {
			continue
		}
		usual, limit := d.limit(s, j)
		if sustained {
			usual, limit = d.sustainedLimit(s, p, j, usual, limit)
		}
		m := s.credible(p, j)
		if j == signalJump && !d.level19 && s.dailyStep(p) {
			m = 0
		}
		mask := uint8(1) << j
		if s.plain == 0 { // the first change of a constant has no scale
			m = min(m, limit+2*octave)
		}
		if s.quiet == 0 && p.Trend.is(flagHeld) {
			limit = max(limit, int(p.peaks[j])+octave)
		}
		c.high |= mask * uint8(bit(2*m > usual+limit))
		c.fired |= mask * uint8(bit(m > limit))
		if s.latched&signalsLasting&mask != 0 && m-usual > max(d.tuning.hold, c.lasting) {
			c.lasting, c.lastingSignal = m-usual, j
		}
		strength := strengthOf(m, usual, limit)
		if over := m - max(int(s.record[j]), int(p.peaks[j]), usual); over > 0 && m <= limit {
			strength = max(strength, min(d.tuning.novel+over, strengthAlert-1)) // a record ranks high, however cautious the limit is
		}
		if strength > c.strength && (s.quiet > 0 || s.latched&mask == 0) {
			c.strength, c.signal, c.limit = strength, j, limit
		}
	}
	return c
}

// credible returns the part of a signal that may alert. A mean counts only as far as the reading itself deviates, or it would alert
// after a fault has ended. The daily profile may be off by an hour, as it is after a change to or from summer time.
func (s *Series) credible(p *sample, signal int) int {
	m, slack := p.signal[signal], 0.0
	if p.MinChange == Exempt {
		return 0
	}
	if signal == signalRun || p.reset {
		return m
	}
	if s.weight > 0 && signalsOfSide&(1<<signal) == 0 {
		slack = s.hourlyChange(p.season)
	}
	change := p.deviation
	switch signal {
	case signalAbove, signalBelow:
		change = p.value - s.level
	case signalShort, signalLong:
		m = min(m, magnitude(larger(smaller(math.Abs(p.deviation), math.Abs(float64(s.local)))-slack, 0)))
	default:
		change = p.err
		share := smaller(mul(float64(s.cadence), 2.0/hour), 2)
		kept := magnitude(larger(math.Abs(change)-mul(mul(share, smaller(larger(share, 0.25), 1)), slack), 0))
		switch size := math.Abs(change); {
		case size > float64(s.plain)/2 && size < mul(3, slack) && magnitude(size) < int(s.usual[signalJump])+octave:
			return 0 // a daily step at about its time
		case signal == signalNoise:
			m = min(m, kept+octave/2)
		default:
			m += kept - magnitude(size)
		}
	}
	if math.Abs(change) < p.MinChange {
		return 0
	}
	return m
}

// dailyStep reports whether a jump stays in the usual range, and is one that the profile makes at about this time. The usual peak
// may not know it, because clockChanged hides most of them.
func (s *Series) dailyStep(p *sample) bool {
	size := math.Abs(p.err)
	if s.weight == 0 || p.reset || size < float64(s.plain) || size > mul(2.5, s.hourlyChange(p.season)) {
		return false
	}
	const slack = octave / 4
	return p.signal[signalAbove] < int(s.usual[signalAbove])+slack && p.signal[signalBelow] < int(s.usual[signalBelow])+slack
}

// hourlyChange is the most by which the profile differs from its current value within about an hour.
func (s *Series) hourlyChange(season float64) (change float64) {
	for i, share := range [...]float64{0.5, 1, 1, 1, 0.5} {
		change = larger(change, mul(share, math.Abs(float64(s.profile[(int(s.bin)+hours+i-2)%hours].float())-season)))
	}
	return s.weighted(change)
}

// endPeriod moves the usual peaks and the records.
func (d *Detector) endPeriod(s *Series) {
	t, span := d.tuning, float64(day)
	if s.is(seriesWeekly) {
		span = weekdays * day
	}
	mature := max(int(span/larger(float64(s.cadence), second/100)), t.periodReadings)
	length := min(max(int(s.n)/periodGrowth, periodFirst), mature)
	if s.is(seriesWeekly) {
		length = mature
	} else if s.is(seriesScheduled) {
		length = max(length, int(smaller(s.intervalReadings(), float64(mature))))
	}
	pace := max(int(256*int64(length)/int64(mature)), t.fallYoung)
	if !d.level19 { // hourly readings must not take months to forget a fault
		days := mul(float64(length), float64(s.cadence)) / day
		pace = max(pace, int(mul(256, smaller(days/float64(t.fallDays), 1))))
	}
	for j, peak := range s.peak {
		usual, record := int(s.usual[j]), int(s.record[j])
		switch over := int(peak) - usual; {
		case over > unseen:
			usual, s.scatter[j] = int(peak), uint8(t.scatterFirst)
		case int(s.n) <= d.p.Warmup:
			usual += max(part(max(over, -2*octave), t.riseWarm), over-octave)
		case over > 0:
			usual += max(min(part(over, t.rise), t.riseMax), over-octave)
		case s.pinned&(1<<j) == 0:
			fall := min(part(-over, t.fall), t.fallMax)
			if -over > 3*octave { // the device was idle
				fall = t.fallIdle
			}
			usual -= part(fall, pace)
			s.scatter[j] += uint8((min(-over, math.MaxUint8) - int(s.scatter[j])) * scatterShare / 256)
		}
		record -= (part((record-usual)*t.recordFall, pace) + 128) >> 8
		s.usual[j], s.record[j] = stored(usual), stored(max(usual, record, int(peak)))
	}
	d.lowerSustained(s, length)
	s.peak, s.remaining = [signals]uint16{}, uint32(length)
	d.updateBand(s)
}

func (d *Detector) updateBand(s *Series) {
	signal := signalJump
	if s.is(seriesCounter) {
		signal = signalAbove
	}
	_, limit := d.limit(s, signal)
	s.band = stored(limit)
}

// scoreOfStrength is 0.5 at the limit of a signal, and 0.75 at about three times that.
func scoreOfStrength(strength int) float64 {
	return 1 - valueOf(magnitudeOne-min(strength, strengthAlert+(strength-strengthAlert)*5/8))
}

func (d *Detector) score(s *Series, v *Verdict, strength int) {
	v.Score = grade(scoreOfStrength(strength))
	target := magnitude(month/larger(float64(s.cadence), 1)) - magnitudeOne + d.strict
	v.nats = mul(larger(mul(float64(target), math.Ln2/octave), aimMin), float64(strength)/strengthAlert)
}
