package million

import "testing"

func TestSearchEndsJustBelowTheCapacity(t *testing.T) {
	for _, capacity := range []float64{3000, 30_000, 71_000, 99_000, 100_000, 140_000, 300_000} {
		for _, overloaded := range []float64{0.7, 1, 1.2} { // acknowledged under overload, relative to the capacity
			var s Search
			for rate, more := s.next(100_000); more && len(s.Trials) < capacityTrialsMax; rate, more = s.next(0) {
				trial := Trial{Rate: rate, Steady: &Steady{Acknowledged: min(rate, overloaded*capacity)}}
				if rate > capacity {
					trial.Failure = "queues"
				}
				s.add(trial)
			}
			if _, more := s.next(0); more || s.Capacity > capacity || s.Capacity*capacityResolution < capacity {
				t.Errorf("capacity %v, overloaded %v: found %v in %d trials", capacity, overloaded, s.Capacity, len(s.Trials))
			}
		}
	}
}
