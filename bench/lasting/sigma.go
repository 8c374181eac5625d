package lasting

import "math"

const (
	sigmaWindow = 288 // readings
	sigmaMost   = 1e6 // standard deviations, also of a change after a constant window
)

// SigmaRule alerts at each row in which a sensor is far from the mean of its last 288 readings, in their standard deviations.
type SigmaRule struct {
	set       Set
	distances [][]float64 // by recording and row
}

// NewSigmaRule measures the distances of all rows.
func NewSigmaRule(s Set) *SigmaRule {
	rule := &SigmaRule{set: s}
	for _, r := range s.Recordings {
		distances := make([]float64, len(r.Rows))
		for k := range r.Sensors {
			past := make([]float64, 0, len(r.Rows))
			for i, row := range r.Rows {
				if math.IsNaN(row[k]) {
					continue
				}
				if len(past) >= sigmaWindow {
					distances[i] = max(distances[i], sigmas(past[len(past)-sigmaWindow:], row[k]))
				}
				past = append(past, row[k])
			}
		}
		rule.distances = append(rule.distances, distances)
	}
	return rule
}

// sigmas sums the window anew, because running sums keep the rounding errors of past outliers.
func sigmas(window []float64, x float64) float64 {
	var sum, squares float64
	for _, v := range window {
		sum += v - x
		squares += (v - x) * (v - x)
	}
	if sum == 0 {
		return 0
	}
	return min(math.Abs(sum)/math.Sqrt(max(squares*sigmaWindow-sum*sum, 0)), sigmaMost)
}

// At evaluates the rule with a threshold.
func (s *SigmaRule) At(threshold float64) Events { return s.between(threshold, math.Inf(1)) }

func (s *SigmaRule) between(low, high float64) (e Events) {
	for n, r := range s.set.Recordings {
		distances := s.distances[n]
		e.add(r, func(i int) (opens, open bool) {
			far := distances[i] > low && distances[i] < high
			return far, far
		})
	}
	return e
}

// Matched lowers the threshold, to no less than 3, for as long as the rule raises at most so many false alerts.
// It returns the better result with and without the changes that follow a constant window, which no threshold can silence.
func (s *SigmaRule) Matched(falseAlerts int) (best Events) {
	for _, high := range []float64{math.Inf(1), sigmaMost} {
		for threshold := sigmaMost; threshold >= 3; threshold /= min(1+threshold/400, 2) {
			e := s.between(threshold, high)
			if e.FalseAlerts > falseAlerts {
				break
			}
			if e.Found >= best.Found {
				best = e
			}
		}
	}
	return best
}
