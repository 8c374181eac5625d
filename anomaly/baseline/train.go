package baseline

import (
	"fmt"
	"math"
	"slices"
)

// ValuesMax is the greatest product of rows and sensors. Training needs about 40 bytes for each value.
const ValuesMax = 10_000_000

const (
	rowsMin          = 100
	rowsPerSensorMin = 4
	// readingsMin is the number of values that each sensor needs.
	readingsMin = 20
	// longWindowsMin overlapping windows, as much as 16 separate ones, calibrate a long check. Half may lack values.
	longWindowsMin = 120

	// A counter rises at least risesMin times, and that many times for each reset.
	risesMin = 10
	// An outlier lies outlierRanges times the range of the central 99 % beyond that range.
	outlierRanges = 10
	tailShare     = 0.005
)

// RowsMin returns the number of rows that Train needs for a number of sensors.
func RowsMin(sensors int) int { return max(rowsMin, rowsPerSensorMin*sensors) }

// Train fits a model to healthy data. A run holds the rows of one device in order of time, and a row a value for each
// sensor. NaN is a missing value. The same input gives the same model.
func Train(sensors []string, runs [][][]float64) (*Model, error) {
	m, err := train(sensors, runs)
	if err != nil {
		return nil, fmt.Errorf("train detector: %w", err)
	}
	return m, nil
}

func train(names []string, runs [][][]float64) (*Model, error) {
	if err := checkNames(names); err != nil {
		return nil, err
	}
	m := &Model{}
	runs, err := m.usableRuns(len(names), runs)
	if err != nil {
		return nil, err
	}
	for j, name := range names {
		m.sensors = append(m.sensors, classify(name, j, runs))
	}
	// A missing row follows each run, so that no difference spans two devices.
	x := newMatrix(countRows(runs)+len(runs), len(names))
	eachRun(runs, x, func(run [][]float64, part matrix) { signals(m.sensors, run, part) })
	for j, name := range names {
		values := x.column(j)
		if len(values) < readingsMin {
			return nil, fmt.Errorf("sensor %q has %d usable values, but at least %d are needed: leave it out or choose another period", name, len(values), readingsMin)
		}
		m.outliers += removeOutliers(x, j, values)
	}
	m.longRows = chooseLongWindow(runs)
	return m, m.fit(runs, x)
}

func checkNames(names []string) error {
	if len(names) == 0 || len(names) > SensorsMax {
		return fmt.Errorf("a detector takes 1 to %d sensors, not %d", SensorsMax, len(names))
	}
	for i, name := range names {
		if slices.Contains(names[:i], name) {
			return fmt.Errorf("sensor %q is listed twice", name)
		}
	}
	return nil
}

// usableRuns checks the size of the input and returns the runs that fill a short window.
func (m *Model) usableRuns(sensors int, runs [][][]float64) (usable [][][]float64, err error) {
	if rows := countRows(runs); rows*sensors > ValuesMax {
		return nil, fmt.Errorf("%d rows exceed the limit of %d for %d sensors: choose a shorter period or fewer devices", rows, ValuesMax/sensors, sensors)
	}
	note := ""
	for _, run := range runs {
		rows := 0
		for i, row := range run {
			if len(row) != sensors {
				return nil, fmt.Errorf("row %d has %d values for %d sensors", i+1, len(row), sensors)
			}
			if countMissing(row) < sensors {
				rows++
			}
		}
		if rows >= shortRows {
			usable, m.rows = append(usable, run), m.rows+rows
		} else if rows > 0 {
			note = fmt.Sprintf(" (devices with fewer than %d rows do not count)", shortRows)
		}
	}
	if m.rows < RowsMin(sensors) {
		return nil, fmt.Errorf("at least %d rows are needed for %d sensors, but there are %d%s: choose a longer period", RowsMin(sensors), sensors, m.rows, note)
	}
	return usable, nil
}

func countRows(runs [][][]float64) (n int) {
	for _, run := range runs {
		n += len(run)
	}
	return n
}

// eachRun calls f with the rows of x that belong to each run.
func eachRun(runs [][][]float64, x matrix, f func(run [][]float64, part matrix)) {
	first := 0
	for _, run := range runs {
		f(run, x.slice(first, first+len(run)))
		first += len(run) + 1
	}
}

// classify finds out whether column j is a counter: it never falls, except at a rare reset.
func classify(name string, j int, runs [][][]float64) sensor {
	var rises []float64
	resets := 0
	for _, run := range runs {
		for i := 1; i < len(run); i++ {
			switch before, after := reading(run[i-1], j), reading(run[i], j); {
			case after > before:
				rises = append(rises, after-before)
			case isReset(before, after):
				resets++
			case after < before:
				return sensor{name: name}
			}
		}
	}
	if len(rises) < risesMin*max(1, resets) {
		return sensor{name: name}
	}
	_, high := centralRange(rises)
	return sensor{name: name, counter: true, jump: margin * high}
}

// centralRange sorts the values and returns their range without the tails.
func centralRange(values []float64) (low, high float64) {
	slices.Sort(values)
	tail := int(math.Ceil(tailShare * float64(len(values))))
	return values[tail], values[len(values)-1-tail]
}

// removeOutliers drops values such as an error code of -9999, one of which would hide every fault of its sensor.
func removeOutliers(x matrix, j int, values []float64) (removed int) {
	low, high := centralRange(values)
	reach := outlierRanges * (high - low)
	for i := j; i < len(x.data) && reach > 0; i += x.columns {
		if x.data[i] < low-reach || x.data[i] > high+reach {
			x.data[i] = math.NaN()
			removed++
		}
	}
	return removed
}

func chooseLongWindow(runs [][][]float64) int {
	for rows := longRowsMax; rows >= longRowsMin; rows /= 2 {
		windows := 0
		for _, run := range runs {
			if len(run) >= rows {
				windows += 1 + (len(run)-rows)/check{rows: rows}.stride()
			}
		}
		if windows >= longWindowsMin {
			return rows
		}
	}
	return 0
}

// fit estimates the distributions, and calibrates the checks on deviations from models that have not seen those rows.
func (m *Model) fit(runs [][][]float64, x matrix) (err error) {
	var levels, changes []*gaussian
	m.levels, levels, err = fit(x, func(_ int, mean float64) float64 {
		if math.Abs(mean) < 1/magnitudeMax {
			return constantScale
		}
		return constantScale * math.Abs(mean)
	})
	if err != nil {
		return err
	}
	differences := x.differences()
	if m.changes, changes, err = fit(differences, func(j int, _ float64) float64 { return m.levels.scale[j] }); err != nil {
		return err
	}
	checks, deviations := m.checks(), newMatrix(x.rows(), x.columns)
	m.limits = make([][]limit, len(checks))
	for _, s := range []source{fromMean, fromOthers, fromChanges} {
		input, models := x, levels
		if s == fromChanges {
			input, models = differences, changes
		}
		for fold, g := range models {
			z := g.standardize(foldOf(input, fold))
			if s != fromMean {
				z = g.residuals(z)
			}
			copy(foldOf(deviations, fold).data, z.data)
		}
		for i, c := range checks {
			if c.source == s {
				m.limits[i] = c.limits(runs, deviations)
			}
		}
	}
	if limits := m.calibrateStreaks(runs, x); m.streakRows > 0 {
		m.limits = append(m.limits, limits)
	}
	return nil
}

// limits calibrates a check for each sensor.
func (c check) limits(runs [][][]float64, deviations matrix) []limit {
	limits := make([]limit, deviations.columns)
	var statistics []float64
	for j := range limits {
		statistics = statistics[:0]
		eachRun(runs, deviations, func(_ [][]float64, part matrix) {
			for end := part.rows(); end >= c.rows; end -= c.stride() {
				if v := c.statistic(part.slice(0, end), j); !math.IsNaN(v) {
					statistics = append(statistics, v)
				}
			}
		})
		limits[j] = c.calibrate(statistics)
	}
	return limits
}
