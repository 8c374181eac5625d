package forecast

import (
	"math"
	"math/bits"
	"slices"
)

// phasesMax is the number of parts of a season that have their own size of errors.
const phasesMax = 24

// spread gives prediction intervals. It models an error as the product of a scale for the lead time, a scale for the time of day, and
// a factor whose quantiles come from the backtests.
type spread struct {
	byLead    []float64
	byPhase   []float64
	season    int
	origin    int        // position of the first step of the forecast
	quantiles [4]float64 // 2.5, 10, 90 and 97.5 %
}

func newSpread(errors []residual, tests int, e *ensemble, drifts bool) *spread {
	s := &spread{season: 1, origin: len(e.y), byLead: scaleByLead(errors, e.steps, drifts)}
	if len(e.seasons) > 0 && !drifts && len(e.y) >= 5*e.seasons[0].steps {
		s.season = e.seasons[0].steps
	}
	s.fitPhases(errors)
	factors, first := make([]float64, 0, len(errors)), len(e.y)
	for _, r := range errors {
		if scale := s.scale(r.h, r.position); scale > 0 {
			factors, first = append(factors, r.value/scale), min(first, r.position)
		}
	}
	if len(factors) == 0 {
		return s
	}
	slices.Sort(factors)
	// The weights and scales were fitted to these errors, and a short history has few independent ones.
	independent := max(1, float64(len(e.y)-first)/float64(max(e.steps, stepsMin/2)))
	widen := 1 + 1/independent + 2/float64(tests)
	for i, q := range [...]float64{0.025, 0.1, 0.9, 0.975} {
		s.quantiles[i] = widen * quantile(factors, q)
	}
	if drifts || independent < 4 { // a bias in so few errors is chance
		outer, inner := max(-s.quantiles[0], s.quantiles[3]), max(-s.quantiles[1], s.quantiles[2])
		s.quantiles = [...]float64{-outer, -inner, inner, outer}
	}
	return s
}

// band groups lead times that behave alike: steps 1, 2 to 3, 4 to 7 and so on.
func band(h int) int { return bits.Len(uint(h+1)) - 1 }

// scaleByLead returns the mean absolute error for each step. It never decreases, and is extrapolated beyond the backtests.
func scaleByLead(errors []residual, steps int, drifts bool) []float64 {
	type knot struct{ lead, size, n float64 }
	knots := make([]knot, band(steps-1)+1)
	for _, r := range errors {
		k := &knots[band(r.h)]
		k.lead, k.size, k.n = k.lead+float64(r.h+1), k.size+math.Abs(r.value), k.n+1
	}
	knots = slices.DeleteFunc(knots, func(k knot) bool { return k.n == 0 })
	out, highest := make([]float64, steps), 0.0
	if len(knots) == 0 {
		return out
	}
	for i, k := range knots {
		highest = max(highest, k.size/k.n)
		knots[i] = knot{lead: k.lead / k.n, size: highest}
	}
	last, growth := knots[len(knots)-1], 0.0
	if before := knots[max(0, len(knots)-3)]; before.size > 0 && before != last {
		growth = min(math.Log(last.size/before.size)/math.Log(last.lead/before.lead), 1)
	}
	if drifts {
		growth = max(growth, 0.5)
	}
	for h := range out {
		lead := float64(h + 1)
		switch i := slices.IndexFunc(knots, func(k knot) bool { return k.lead >= lead }); i {
		case -1:
			out[h] = last.size * math.Pow(lead/last.lead, growth)
		case 0:
			out[h] = knots[0].size
		default:
			a, b := knots[i-1], knots[i]
			out[h] = a.size + (b.size-a.size)*(lead-a.lead)/(b.lead-a.lead)
		}
	}
	return out
}

func (s *spread) phase(position int) int { return position % s.season * len(s.byPhase) / s.season }

// fitPhases smooths over neighbouring phases and shrinks towards 1, because each has few errors.
func (s *spread) fitPhases(errors []residual) {
	n := min(s.season, phasesMax)
	s.byPhase = make([]float64, n)
	sizes, expected := make([]float64, n), make([]float64, n)
	for _, r := range errors {
		sizes[s.phase(r.position)] += math.Abs(r.value)
		expected[s.phase(r.position)] += s.byLead[r.h]
	}
	for i := range n {
		smooth := func(v []float64) float64 { return v[(i+n-1)%n] + 2*v[i] + v[(i+1)%n] }
		if s.byPhase[i] = 1; smooth(expected) > 0 {
			s.byPhase[i] = 0.25 + 0.75*smooth(sizes)/smooth(expected)
		}
	}
}

func (s *spread) scale(h, position int) float64 { return s.byLead[h] * s.byPhase[s.phase(position)] }

// around returns a forecast with its intervals, which always contain it.
func (s *spread) around(value float64, h int) Point {
	scale, q := s.scale(h, s.origin+h), s.quantiles
	return Point{
		Value: value, Low95: value + scale*min(q[0], 0), Low80: value + scale*min(q[1], 0), High80: value + scale*max(q[2], 0), High95: value + scale*max(q[3], 0),
	}
}
