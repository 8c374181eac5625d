package aggregate

import (
	"math"
	"time"

	"github.com/sluice-iot/sluice/shard/query/interpret"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// addRollup adds the good numbers of an expired hour. Held values follow in holdPiece.
func (s *series) addRollup(in *scan.Summary) {
	e, first := s.e, in.FirstTime
	if in.NoFirst && in.Count > 1 {
		first = store.HourOf(in.LastTime)
	}
	if first >= e.To {
		return
	}
	if in.LastTime >= e.From {
		s.checkRollup(in, first)
	}
	if !s.declared.Restricts() && !s.declared.Type.Counts() {
		s.addPiece(in)
		return
	}
	for piece := range interpret.Pieces(s.declared, in) {
		s.addPiece(piece)
	}
}

func (s *series) checkRollup(in *scan.Summary, first int64) {
	e := s.e
	switch _, end := e.around(first); {
	case e.percentiles || in.NoFirst && in.Count > 1 && e.needs(kindFirst):
		e.fail(errExpired(s.sensor))
	case first < e.From || in.LastTime >= min(end, e.To),
		e.Step%hour != 0: // even if the rollup fits: delete-readings detects rollups by this refusal
		e.fail(errDividedRollup(s.sensor, first))
	}
}

func (s *series) addPiece(in *scan.Summary) {
	e, x := s.e, statsOf(in)
	noFirst := in.NoFirst && in.Count > 1
	start := store.HourOf(x.lastTime)
	if noFirst {
		x.firstTime = start
	}
	inRange := x.lastTime >= e.From && e.device.err == nil
	if inRange {
		s.at(x.firstTime).add(&x)
	}
	if inRange && x.lastTime >= s.to {
		e.warn("its attributes changed in the expired hour from %s, which counts for the earlier values", formatTime(start))
	}
	if inRange && interpret.Mixed(s.declared, in) {
		e.warn("%q may include invalid values in the expired hour from %s, of which only a rollup remains", s.sensor, formatTime(start))
	}
	if !e.counts {
		return
	}
	certain := s.counter.AddPiece(in)
	if !certain && inRange {
		e.warn("counter %q fell or jumped in the expired hour from %s, so its increase there is an estimate", s.sensor, formatTime(start))
	}
}

// holdPiece follows a piece of a rollup from its first reading to its last.
func (s *series) holdPiece(p *scan.Summary, key *telemetry.Key) {
	e, t := s.e, p.Timing()
	s.hold(p.FirstTime, key, p.First)
	switch {
	case p.NoFirst && p.Count > 1:
		e.fail(errExpired(s.sensor))
	case p.FirstTime == p.LastTime, key == nil && p.Count <= 2:
	case s.effect(key, p.First) == interpret.Ends && (key != nil || s.declared.AllowsNone(p.Min, p.Max)), s.effect(key, p.First) == interpret.Keeps:
		return
	case t.Count == 0, key == nil && !s.declared.AllowsAll(p.Min, p.Max):
		e.fail(errExpired(s.sensor))
	case s.maxHold > 0 && t.Gap > s.maxHold:
		e.fail(refuse("readings of %q at %s have expired, and their rollup has gaps of up to %v: hold values at least that long",
			s.sensor, formatTime(p.FirstTime), time.Duration(t.Gap)*time.Microsecond))
	default:
		s.holdSpan(p, key == nil)
	}
	if p.LastTime < e.To {
		s.hold(p.LastTime, key, p.Last)
	}
	s.rolledUntil = max(s.rolledUntil, p.LastTime)
}

// holdSpan credits the time within a piece.
func (s *series) holdSpan(p *scan.Summary, numbers bool) {
	h, t := &s.held, p.Timing()
	h.until = min(p.LastTime, s.retired)
	if numbers {
		if t.Count != p.Count {
			s.warnLate(p.FirstTime)
			t = scan.Timing{Mean: p.Sum / float64(p.Count), Gap: t.Gap}
		}
		h.value, h.numberUntil = t.Mean, h.until
		h.shares = s.sharesOf(p, &t)
	}
	s.elapse(min(p.LastTime, s.e.To))
	h.shares = nil
	s.rhythm.addPiece(p, &t, numbers)
}

// addPiece follows the readings of a piece after its first one, as far as the rollup describes them.
func (r *rhythm) addPiece(p *scan.Summary, t *scan.Timing, numbers bool) {
	gap := t.Length / int64(p.Count-1)
	regular := numbers && similar(t.Gap, gap)
	if !regular || !similar(gap, r.gap) {
		*r = rhythm{told: r.told}
	}
	r.last, r.gap = p.LastTime, gap
	if !regular {
		return
	}
	r.steady += int(p.Count) - 1
	r.values[0] = p.Last
	switch {
	case !t.Binary && p.Min != p.Max:
		r.varied = rhythmGaps - 1
	case p.Min == p.Max, math.Abs(2*p.Sum-float64(p.Count)) > 1: // not every reading of a switch was a change
		r.repeated = rhythmGaps - 1
	}
}

func (s *series) warnLate(time int64) {
	s.e.warn("%q has late readings in the expired hour from %s, so its held values there are an estimate", s.sensor, formatTime(store.HourOf(time)))
}

// sharesOf returns the fraction of a piece that the state of each aggregate takes.
func (s *series) sharesOf(p *scan.Summary, t *scan.Timing) []float64 {
	shares := make([]float64, len(s.e.Funcs))
	for i := range shares {
		f := &s.e.Funcs[i]
		low, high := f.state.matches(nil, p.Min), f.state.matches(nil, p.Max)
		between := f.state.operator == "" && p.Min < f.state.number && f.state.number < p.Max
		switch {
		case !functions[f.kind].timesState:
		case !t.Binary && (low != high || between):
			s.e.fail(refuse("readings of %q at %s have expired, and their rollup does not tell %s: select a later time range",
				s.sensor, formatTime(p.FirstTime), f.Name))
		case low && high:
			shares[i] = 1
		case high:
			shares[i] = (t.Mean - p.Min) / (p.Max - p.Min)
		case low:
			shares[i] = (p.Max - t.Mean) / (p.Max - p.Min)
		}
	}
	return shares
}
