package baseline

import (
	"math"
	"slices"
)

// A streak is a sequence of equal readings. A sensor is frozen if its streak is much longer than any healthy one.

const (
	// A limit is streakMargin times the longest healthy streak. If lengths are geometric, one in n² streaks exceeds it, given n
	// healthy ones.
	streakMargin = 2
	// streakLimitMin tolerates some lost readings, for which a row repeats the previous value.
	streakLimitMin = 32
	// streakRowsMax bounds the rows that are kept for each device. A sensor with a higher limit is not checked.
	streakRowsMax = 256
	// streaksMin healthy streaks are needed. A setpoint has fewer.
	streaksMin = 100
)

// rests reports whether a value may last: a sensor stays at the ends of its range while it is off or saturated.
func (s *sensor) rests(v float64) bool { return v == s.lowest || v == s.highest }

// calibrateStreaks returns the limit of each sensor, and sets the window that they need.
func (m *Model) calibrateStreaks(runs [][][]float64, x matrix) []limit {
	limits := make([]limit, len(m.sensors))
	for j := range m.sensors {
		s, values := &m.sensors[j], x.column(j)
		s.lowest, s.highest = slices.Min(values), slices.Max(values)
		longest, streaks := 0, 0
		eachRun(runs, x, func(_ [][]float64, part matrix) {
			for values := part.column(j); len(values) > 0; {
				n := lastStreak(values)
				if !s.rests(values[len(values)-1]) {
					longest, streaks = max(longest, n), streaks+1
				}
				values = values[:len(values)-n]
			}
		})
		limits[j] = limit{0, math.Inf(1)}
		if rows := max(streakLimitMin, streakMargin*longest); !s.counter && streaks >= streaksMin && rows < streakRowsMax {
			limits[j].width, m.streakRows = float64(rows), max(m.streakRows, min(rows+rows/4, streakRowsMax))
		}
	}
	return limits
}

// lastStreak returns the length of the streak that ends the values.
func lastStreak(values []float64) (n int) {
	for n < len(values) && values[len(values)-1-n] == values[len(values)-1] {
		n++
	}
	return n
}

// streaks returns one row with the current streak of each sensor. It is 0 for a sensor at rest. Missing values are skipped.
func (m *Model) streaks(window [][]float64) matrix {
	window = window[max(0, len(window)-m.streakRows):]
	lengths := make([]float64, len(m.sensors))
	for j := range m.sensors {
		latest := reading(window[len(window)-1], j)
		if math.IsNaN(latest) || m.sensors[j].rests(latest) {
			continue
		}
		for _, row := range slices.Backward(window) {
			if v := reading(row, j); v == latest {
				lengths[j]++
			} else if !math.IsNaN(v) {
				break
			}
		}
	}
	return matrix{len(lengths), lengths}
}
