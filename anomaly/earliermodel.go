package anomaly

import "math"

// This file belongs to the earlier detector, which only levels below feature.Minimum run. See EARLIER.md.

// season interpolates the profile between the centres of hours and adds the
// weekday's offset.
func (s *State) season(m *moment) float64 {
	a := float64(s.profile[m.bin])
	b := a
	if s.seen[m.other] > 0 {
		b = float64(s.profile[m.other])
	}
	return toward(a, b, m.off) + float64(s.week[m.weekday])
}

// unit is the smallest scale that makes sense for the series.
func (s *State) unit() float64 {
	return mul(1e-4, s.hi-s.lo) + mul(1e-9, math.Abs(s.level)) + 1e-30
}

// lasts is what the next reading is expected to take over from the newest one.
func (s *State) lasts(unit float64) float64 {
	phi := 0.0 // share of the deviation that lasts
	if s.cov > 0 {
		phi = smaller(s.cov/(s.vr+mul(unit, unit)), 1)
	}
	return mul(phi, s.dprev) + s.bias
}

// predict fills f for a reading at the given time; after says that the newest
// reading is its predecessor, so that the previous value may be used. What one line
// needs of another stays in registers: a tenth of a step was waiting for memory.
func (s *State) predict(f *forecast, m *moment, after bool) {
	level, plain, seasonal := s.level, s.plain, s.seasonal
	unit := s.unit()
	season, weight, base, wide := 0.0, 0.0, level, plain
	if !m.lost {
		season = s.season(m)
		if seasonal < plain {
			// full belief at a quarter of the deviation explained: below that the
			// profile's own error eats the gain
			weight = smaller(4*(1-seasonal/plain), 1)
			base = level + mul(weight, season)
			wide = seasonal
		}
	}
	expected := base
	if after {
		expected = base + s.lasts(unit)
	}
	high := 0.5 + clip(mul(0.5, expected-level)/(plain+unit), 0.5)
	scale := s.noise
	if s.n > halvesAfter {
		scale = larger(toward(float64(s.noiseLow), float64(s.noiseHigh), high), mul(0.2, scale))
	}
	f.base, f.season, f.expected = base, season, expected
	f.unit, f.scale, f.wide = unit, scale+unit, wide+unit
	f.high, f.weight = high, weight
}

// learn moves the model by one reading x at step dt after the newest. Every
// update sees x winsorised, so that one wild reading moves it by little; only a
// side held for sideAdopt readings is believed to be the new normal at once.
func (s *State) learn(f *forecast, x float64, m *moment, regular bool) {
	n := float64(s.n)
	fresh, most := s.n < 64, winsor
	if fresh {
		most = math.Inf(1) // nothing is known yet: no winsorising
	}
	slow, fast := smaller(larger(mul(s.cadence, 1.0/day), 1.0/levelLong), 1.0/levelShort), 1.0/noiseLong
	if n < levelLong {
		slow = larger(1/n, slow)
		fast = larger(1/n, fast)
	}

	la, cd := slow, x-f.base
	if s.side != 0 || math.Abs(cd) > mul(sideFar, f.wide) {
		s.sides(cd, f.wide)
		if s.side > sideAdopt || s.side < -sideAdopt {
			la = 0.1
		} else {
			cd = clip(cd, mul(most, f.wide))
		}
	}
	level, plain := s.level+mul(la, cd), s.plain
	s.level = level
	far := math.Abs(f.season)
	raw, size := within(x-level, mul(most, plain+f.unit)+far)
	pace := slow
	if s.cycle.on && !m.lost {
		pace = larger(slow, 2/smaller(float64(s.dayN)+2, 2*cycleMemory))
	}
	s.plain = toward(plain, size, pace)
	if !m.lost {
		// often equal but for their last bit, so that a branch would be taken at random
		least := min(math.Abs(x-level-f.season), size+far)
		s.seasonal = toward(s.seasonal, least, pace)
	}
	ce, off := within(x-f.expected, mul(most, f.scale))
	s.noise = toward(s.noise, off, fast)
	if fresh {
		s.noiseHigh, s.noiseLow = float32(s.noise), float32(s.noise)
	} else {
		s.noiseHigh = float32(toward(float64(s.noiseHigh), off, mul(2*fast, f.high)))
		s.noiseLow = float32(toward(float64(s.noiseLow), off, mul(2*fast, 1-f.high)))
	}
	if regular {
		s.bias += mul(fast, ce)
		p := clip(s.dprev, mul(winsor, f.wide))
		s.cov = toward(s.cov, mul(p, cd), fast)
		s.vr = toward(s.vr, mul(p, p), fast)
	}
	s.turn(x, regular)
	if !m.lost {
		if m.bin != s.bin || m.day != s.day {
			s.endHour(m.day, m.bin)
		}
		s.binSum += raw
		s.binN++
		s.daySum += raw
		s.dayN++
	}
	carried := x
	if s.side < sideSure && s.side > -sideSure { // a reading alone says little of the next one
		carried = f.expected + ce
	}
	s.dprev = carried - (level + mul(f.weight, f.season))
	s.prev = x

	hi, lo := s.hi, s.lo
	s.hi = larger(hi-mul(hi-level, 1.0/rangeLong), x)
	s.lo = smaller(lo-mul(lo-level, 1.0/rangeLong), x)
}

// sides counts readings in a row far on one side of the level.
func (s *State) sides(dev, wide float64) {
	far := mul(sideFar, wide)
	switch {
	case dev > far:
		if s.side < 0 {
			s.side = 0
		}
		s.side = min(s.side+1, 1000)
	case dev < -far:
		if s.side > 0 {
			s.side = 0
		}
		s.side = max(s.side-1, -1000)
	case s.side > 0:
		s.side--
	case s.side < 0:
		s.side++
	}
}

// endHour folds an hour into the profile when it is over, and h of day d begins:
// learning once per visit makes the memory a number of days, whatever the cadence.
func (s *State) endHour(d int32, h uint8) {
	if s.binN > 0 {
		visits := uint8(visitsLong)
		if s.cycle.on {
			visits = visitsCycle
		}
		s.seen[s.bin] = min(s.seen[s.bin]+1, visits)
		m := s.binSum/float64(s.binN) - float64(s.week[weekday(s.day)])
		s.profile[s.bin] = float32(toward(float64(s.profile[s.bin]), m, 1/float64(s.seen[s.bin])))
	}
	s.bin, s.binSum, s.binN = h, 0, 0
	if d != s.day {
		s.endDay()
		s.day, s.daySum, s.dayN = d, 0, 0
	}
}

// endDay folds the day into its weekday's offset: the part of the day's mean
// that the profile does not have. Only days with most of their readings count,
// and the offset is believed from the second week on.
func (s *State) endDay() {
	if s.dayN == 0 || s.cadence <= 0 || mul(float64(s.dayN), s.cadence) < 0.75*day {
		return
	}
	mean := 0.0
	for _, v := range &s.profile {
		mean += float64(v)
	}
	off := s.daySum/float64(s.dayN) - mean/hours
	w := weekday(s.day)
	s.weekSeen[w] = min(s.weekSeen[w]+1, visitsLong)
	if k := s.weekSeen[w]; k > 1 {
		s.week[w] = float32(toward(float64(s.week[w]), off, 1/float64(k)))
	}
}
