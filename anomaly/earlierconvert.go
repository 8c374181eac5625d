package anomaly

import "math"

// This file converts the state of the earlier detector. See EARLIER.md.

// Convert fills the Series of each sensor from its Packed, and returns the Incident that continues the alerts of the device.
// newest has the newest reading of each sensor. Levels, profiles, noise, ranges and trends are kept. The usual peaks are
// estimated from the tails, and have wider margins for the first days.
func (d *Detector) Convert(s *DeviceState, w *DeviceTrend, sensors []Sensor, newest []Newest) Incident {
	for i, x := range sensors {
		var state State
		x.Packed.Unpack(&state, newest[i])
		h, run := w.holds[x.Trend.alert()], state.run
		if !x.Trend.is(flagHeld) || h == nil || h.away == 0 {
			h = nil
			x.Trend.flags &^= flagHeld
		} else {
			h.before.Unpack(&state, newest[i])
		}
		if !x.Trend.is(flagBegun) {
			x.Trend.inherit(&state)
		}
		d.convertSeries(x.Series, &state, x.Trend.is(flagCounter), h != nil)
		if series := x.Series; h != nil {
			series.latched, series.run, series.worst, series.told = signalsLasting|signalsOfLevel, run, strengthAlert+octave, magnitudeMax
			series.short = series.deviation
			series.set(seriesAnnounced, w.Open() && !x.Trend.is(flagEarlier))
		}
	}
	out := Incident{last: s.last, start: w.start, since: w.since, earlierSince: int64(w.earlierSince) * minute, flags: w.flags}
	if s.Open() || w.Open() {
		out.top = strengthAlert
		out.flags, out.grace = out.flags|alertOpen, uint16(d.p.CloseAfter)
	}
	return out
}

// convertSeries takes held to mean that the range of old includes the fault.
func (d *Detector) convertSeries(s *Series, old *State, counter, held bool) {
	*s = Series{
		level: old.level, n: old.n, run: old.run, remaining: periodFirst, sensors: old.sensors, moves: old.moves,
		cadence: float32(old.cadence), grain: old.grain, plain: float32(old.plain), seasonal: float32(old.plain),
		spread: float32(old.noise), jitter: stored(magnitude(old.noise)),
	}
	s.set(seriesCounter, counter)
	s.set(seriesAnalog, old.n > 0 && !old.boolean(old.prev))
	if old.n <= learnTailsAfter {
		return
	}
	s.carry = uint16(mul(carryOne, smaller(larger(old.cov, 0)/(old.vr+1e-300), 1)))
	var now moment
	now.clock(old.last)
	if counter {
		s.level, s.plain, s.seasonal = old.bias, s.spread, s.spread
	} else if !old.cycle.on {
		s.convertProfile(old, &now)
	}
	if s.bin = now.bin; !counter {
		s.deviation = float32(old.prev - s.level - s.weighted(s.season(&now)))
		s.local = s.deviation
	}
	for j, peak := range old.peaks(counter, held) {
		if excused := old.excused[featureOf[j]]; excused > 0 {
			peak = mul(peak, float64(2+excused)/2)
			s.pinned |= 1 << j
		}
		s.raise(j, magnitude(smaller(peak, valueMax)))
		s.record[j], s.scatter[j] = stored(int(s.usual[j])+3*octave/2), math.MaxUint8
	}
	s.remaining = max(uint32(smaller(float64(old.n/periodGrowth), day/larger(old.cadence, 1))), periodFirst)
	d.updateBand(s)
}

func (s *Series) convertProfile(old *State, now *moment) {
	for i, v := range old.profile {
		s.profile[i] = briefOf(v)
		s.visits += min(old.seen[i], visitsLong-1)
	}
	s.seasonal = float32(old.seasonal)
	s.endHour(now)
}

var featureOf = [signals]int{featureSpike, featureRange, featureRange, featureLevel, featureDrift, featureSpread, featureRun}

// peaks estimates the daily peak of each signal.
func (s *State) peaks(counter, held bool) (p [signals]float64) {
	const excesses = 4 // above the 98 % quantile: one reading in 2,700
	p[signalJump], p[signalRun] = mul(s.noise, s.quantile(featureSpike, excesses)), s.quantile(featureRun, excesses)
	p[signalAbove], p[signalBelow] = larger(s.hi-s.level, 0), larger(s.level-s.lo, 0)
	if held {
		p[signalAbove] = mul(s.plain, s.quantile(featureDev, excesses))
		p[signalBelow] = p[signalAbove]
	}
	p[signalShort], p[signalLong] = mul(s.plain, s.quantile(featureLevel, 2)), mul(s.plain, s.quantile(featureDrift, 2))
	p[signalNoise] = mul(s.noise, 1+s.quantile(featureSpread, 2))
	switch span := larger(p[signalAbove], p[signalBelow]); {
	case counter:
		step := larger(mul(2, p[signalJump]), s.bias)
		p = [signals]float64{signalAbove: step, signalBelow: step, signalShort: step, signalLong: step, signalNoise: step, signalRun: p[signalRun]}
	case s.cycle.on || span > mul(2, p[signalJump]): // the tails do not know steps that are rare or were predicted
		p[signalJump], p[signalNoise] = span, larger(p[signalNoise], span/4)
		p[signalShort], p[signalLong] = larger(p[signalShort], span/2), larger(p[signalLong], span/4)
	}
	return p
}
