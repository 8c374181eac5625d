package pushdown

import (
	"math"
	"slices"

	"github.com/prometheus/prometheus/model/value"

	"github.com/sluice-iot/sluice/store/scan"
)

// Sample is a value at a time in milliseconds.
type Sample struct {
	Time  int64
	Value float64
}

// historyReadings determine how long the last of them stays current.
const historyReadings = intervals + 1

// sampler turns ascending readings into the samples that an evaluation can see.
type sampler struct {
	window    *Window
	hold      int64 // how long a declared reading is current; 0 adapts that to the readings
	out       []Sample
	current   Sample    // the latest reading
	count     uint      // of readings
	times     [16]int64 // ring of the times of the latest readings
	evaluated int64     // the first evaluation at or after the latest emitted reading

	first     [historyReadings]Sample // the first readings, for prepend
	uncertain bool                    // a staleness marker depends on earlier readings
}

// timeOf returns the time of the n-th reading before the latest.
func (s *sampler) timeOf(n uint) int64 { return s.times[(s.count-1-n)%uint(len(s.times))] }

// add takes the next reading. The last one of a millisecond counts.
func (s *sampler) add(reading Sample) {
	if s.count == 0 {
		s.evaluated = s.window.From
	} else if reading.Time > s.current.Time && reading.Time > s.evaluated {
		s.emit(reading.Time)
	}
	if s.count < historyReadings {
		s.first[s.count] = reading
	}
	s.current = reading
	s.times[s.count%uint(len(s.times))] = reading.Time
	s.count++
}

// addAll is add for many readings, whose times are microseconds.
func (s *sampler) addAll(times []int64, values []float64) {
	for i := 0; i < len(times); i++ {
		s.add(Sample{Millis(times[i]), values[i]})
		if s.count >= historyReadings || s.window.Lookback == 0 {
			i += s.unseen(times[i+1:])
			i += s.addRegular(times[i+1:], values[i+1:])
		}
	}
}

// unseen counts the next readings that neither the next step nor its look-back depends on.
func (s *sampler) unseen(times []int64) int {
	w := s.window
	if w.Step == 0 || len(times) <= 2*historyReadings {
		return 0
	}
	s.evaluated = nextStep(s.evaluated, w.Step, s.current.Time)
	if Millis(times[2*historyReadings]) > s.evaluated {
		return 0
	}
	n, _ := slices.BinarySearch(times, micros(s.evaluated+1))
	return n - historyReadings
}

// addRegular is the fast path of add. It stops at a gap that may need a staleness marker, and returns the number of readings taken.
func (s *sampler) addRegular(times []int64, values []float64) (n int) {
	w, out, current, evaluated := s.window, s.out, s.current, s.evaluated
	for ; n < len(times); n++ {
		t := Millis(times[n])
		if w.Adaptive && t-current.Time > s.shortestHold() {
			break
		}
		if w.Step > 0 {
			evaluated = nextStep(evaluated, w.Step, current.Time)
		}
		if t > max(evaluated, current.Time) {
			out = append(out, current)
		}
		current = Sample{t, values[n]}
		s.times[(s.count+uint(n))%uint(len(s.times))] = t
	}
	s.out, s.current, s.evaluated = out, current, evaluated
	s.count += uint(n)
	return n
}

func (s *sampler) shortestHold() int64 {
	if s.hold > 0 {
		return s.hold
	}
	return LookbackMin
}

// finish follows the last reading.
func (s *sampler) finish() {
	if s.count > 0 {
		s.emit(math.MaxInt64)
	}
}

// emit outputs the current sample if an evaluation can see it. next is the time of the following one.
func (s *sampler) emit(next int64) {
	w, t := s.window, s.current.Time
	if w.Step > 0 {
		s.evaluated = nextStep(s.evaluated, w.Step, t)
	} else {
		s.evaluated = max(s.evaluated, t)
	}
	if s.evaluated >= next || s.evaluated > w.To {
		return
	}
	s.out = append(s.out, s.current)
	if end := min(next, w.To+1); w.Adaptive && t+s.shortestHold() < end {
		s.markStale(end)
	}
}

// markStale adds a staleness marker if the current sample expires before end.
func (s *sampler) markStale(end int64) {
	if s.hold > 0 {
		s.out = append(s.out, Sample{s.current.Time + s.hold, math.Float64frombits(value.StaleNaN)})
		return
	}
	n, longest := uint(1), int64(0)
	for ; n < min(s.count, historyReadings) && s.timeOf(0)-s.timeOf(n) <= LookbackMax; n++ {
		longest = max(longest, s.timeOf(n-1)-s.timeOf(n))
	}
	stale := s.current.Time + min(max(longest*5/2, LookbackMin), LookbackMax)
	if stale < end && s.count < historyReadings {
		s.uncertain = true
	}
	if longest == 0 && n < historyReadings {
		stale = s.current.Time + lookbackFirst
	}
	if stale < end {
		s.out = append(s.out, Sample{stale, math.Float64frombits(value.StaleNaN)})
	}
}

// needsHistory reports whether the finished samples depend on readings before Window.recent.
func (s *sampler) needsHistory() bool {
	return s.window.Lookback > LookbackMin && (s.count == 0 || s.first[0].Time > s.window.From || s.uncertain)
}

// prepend corrects the finished samples, given the readings before the first one.
func (s *sampler) prepend(history []scan.Reading) {
	if len(history) == 0 {
		return
	}
	again := sampler{window: s.window, hold: s.hold}
	for _, r := range history {
		again.add(Sample{Millis(r.Time), r.Value})
	}
	for _, r := range s.first[:min(s.count, historyReadings)] {
		again.add(r)
	}
	replaced := len(s.out)
	if s.count < historyReadings {
		again.finish()
	} else if i := slices.IndexFunc(s.out, func(x Sample) bool { return x.Time >= again.current.Time }); i >= 0 {
		replaced = i
	}
	s.out = slices.Replace(s.out, 0, replaced, again.out...)
}
