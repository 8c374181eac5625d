package baseline

import (
	"math"
	"slices"
)

// SensorsMax bounds the cost of a score, which grows with the square of the number of sensors.
const SensorsMax = 256

// A Model describes healthy behaviour.
type Model struct {
	sensors    []sensor
	longRows   int       // the long window; 0 if there were too few rows to calibrate one
	streakRows int       // the window in which streaks are counted; 0 if no sensor is checked for them
	levels     *gaussian // of the signals
	changes    *gaussian // of their differences from row to row
	limits     [][]limit // by check and sensor

	rows, outliers int
}

type sensor struct {
	name    string
	counter bool
	jump    float64 // of a counter: a single greater increase is taken for a gap in the readings

	lowest, highest float64 // healthy signal
}

// Summary describes what Train found in its input.
type Summary struct {
	Rows     int      // that were used
	Outliers int      // values so far from all others that they were left out
	Counters []string // sensors that are modelled by their increase per row
}

// Summary describes the training data.
func (m *Model) Summary() Summary {
	summary := Summary{Rows: m.rows, Outliers: m.outliers}
	for _, s := range m.sensors {
		if s.counter {
			summary.Counters = append(summary.Counters, s.name)
		}
	}
	return summary
}

// Sensors names the columns of a row.
func (m *Model) Sensors() []string {
	names := make([]string, len(m.sensors))
	for i, s := range m.sensors {
		names[i] = s.name
	}
	return names
}

// Window returns the number of rows on which a score depends.
func (m *Model) Window() int { return max(m.signalRows(), m.streakRows) }

// signalRows returns the number of rows that fill the long window.
func (m *Model) signalRows() int {
	rows := max(shortRows, m.longRows)
	if slices.ContainsFunc(m.sensors, func(s sensor) bool { return s.counter }) {
		rows += 2 // for the first increase and the one before it
	}
	return rows
}

// magnitudeMax keeps sums of squares finite.
const magnitudeMax = 1e100

// reading returns a cell of a row, or NaN if it is absent or infinite.
func reading(row []float64, j int) float64 {
	if j >= len(row) || math.IsInf(row[j], 0) {
		return math.NaN()
	}
	return clamp(row[j], magnitudeMax)
}

// clamp keeps NaN.
func clamp(v, magnitude float64) float64 {
	if math.Abs(v) > magnitude {
		return math.Copysign(magnitude, v)
	}
	return v
}

func isReset(before, after float64) bool { return after < before && after <= before/2 }

// signals fills x with what is modelled of consecutive rows: the increase of a counter, the value of any other sensor.
func signals(sensors []sensor, rows [][]float64, x matrix) {
	for j, s := range sensors {
		previous, jumped := math.NaN(), false
		for i, row := range rows {
			value := reading(row, j)
			signal := value
			if s.counter {
				signal = value - previous
				jumps := signal > s.jump
				if isReset(previous, value) || jumps && !jumped {
					signal = math.NaN()
				}
				previous, jumped = value, jumps
			}
			x.row(i)[j] = signal
		}
	}
}
