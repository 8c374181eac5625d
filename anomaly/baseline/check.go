package baseline

import (
	"math"
	"slices"
)

// A source is a series of standardized deviations for each sensor.
type source int

const (
	fromMean    source = iota // the signal from its own mean
	fromOthers                // the signal from its prediction by the other sensors
	fromChanges               // the same for its change since the previous row
	fromStreak                // no deviation, but the number of equal readings
	sourceCount
)

// A check reduces the latest deviations of each sensor to one statistic.
type check struct {
	source source
	rows   int
}

const (
	shortRows   = 5
	longRowsMin = 16
	longRowsMax = 64
	// noiseTrimmed changes are ignored, so that a step, a spike or a gap in the readings is not taken for noise.
	noiseTrimmed = 3
	// gapMax consecutive values may be missing from a mean. A longer gap could remove one phase of a cycle.
	gapMax = 5
)

func (m *Model) checks() []check {
	checks := []check{{fromMean, shortRows}, {fromOthers, shortRows}}
	if m.longRows > 0 {
		checks = append(checks, check{fromMean, m.longRows}, check{fromOthers, m.longRows}, check{fromChanges, m.longRows - 1})
	}
	if m.streakRows > 0 {
		checks = append(checks, check{fromStreak, 1})
	}
	return checks
}

// stride is the distance between the windows that calibrate a check. With this overlap they miss little of an extreme.
func (c check) stride() int { return (c.rows + 7) / 8 }

// statistic reduces a column of the last rows of x. It is NaN if too many values are missing.
func (c check) statistic(x matrix, j int) float64 {
	x = x.tail(c.rows)
	if c.source == fromChanges {
		return c.noise(x, j)
	}
	sum, count, gap := 0.0, 0.0, c.rows-x.rows()
	for i := j; i < len(x.data) && gap <= gapMax; i += x.columns {
		if v := x.data[i]; math.IsNaN(v) {
			gap++
		} else {
			sum, count, gap = sum+v, count+1, 0
		}
	}
	if gap > gapMax {
		return math.NaN()
	}
	// The magnitude of the mean, reduced so that fewer values do not make it noisier.
	return math.Abs(sum) / math.Sqrt(count*float64(c.rows))
}

// noise is the root mean square without the greatest values.
func (c check) noise(x matrix, j int) float64 {
	var greatest [noiseTrimmed]float64 // descending
	sum, count := 0.0, 0
	for i := j; i < len(x.data); i += x.columns {
		v := x.data[i] * x.data[i]
		if math.IsNaN(v) {
			continue
		}
		if v > greatest[noiseTrimmed-1] {
			for k, g := range greatest {
				if v > g {
					greatest[k], v = v, g
				}
			}
		}
		sum, count = sum+v, count+1
	}
	if count < c.rows-c.rows/8 { // trimming would take a greater share
		return math.NaN()
	}
	return math.Sqrt(sum / float64(count-noiseTrimmed))
}

// A limit turns a statistic into a score: 0 at the center, 1 at center + width.
type limit struct{ center, width float64 }

// score is 0 for a missing statistic and for an infinite width, which disables the check.
func (l limit) score(statistic float64) float64 {
	if statistic > l.center {
		return (statistic - l.center) / l.width
	}
	return 0
}

const (
	// A limit lies at least this many standard deviations out: a normal value exceeds it once in 26 million. A measure
	// of noise has a longer tail.
	deviationsMin      = 5.5
	noiseDeviationsMin = 6
	// A limit also lies this many times as far out as the most extreme healthy window, for values that are not normal.
	margin = 1.5
	// clearScore is just above 1/margin, which healthy data reaches.
	clearScore = 0.7

	// A statistic is bounded, as that of a cycle or a switch, if its extreme is within boundedDeviations and each fold
	// reaches boundedShare of it.
	boundedDeviations = 2.5
	boundedShare      = 0.85

	// The deviations of a constant or duplicated sensor are all 0. Its limits are those of white noise of these sizes.
	meanFloor  = 0.5
	noiseFloor = 0.1
)

// calibrate returns the limit for the healthy statistics of a sensor. Neighbours in the list are neighbours in time.
func (c check) calibrate(statistics []float64) limit {
	if len(statistics) < folds || c.rows > shortRows && len(statistics) < longWindowsMin/2 {
		return limit{0, math.Inf(1)}
	}
	mean, deviation := meanAndDeviation(statistics)
	extreme := slices.Max(statistics)
	if c.source == fromChanges {
		// Levels of noise differ by factors, so the margin applies to the logarithm.
		level := max(mean, noiseFloor)
		byExtreme := level*math.Pow(1+(extreme-mean)/level, margin) - level
		// Consecutive changes share a reading, so a window holds about rows/2 independent ones.
		return limit{mean, max(byExtreme, noiseDeviationsMin*max(deviation, level/math.Sqrt(float64(c.rows))))}
	}
	deviation, floor := math.Hypot(mean, deviation), meanFloor/math.Sqrt(float64(c.rows)) // the deviation from 0
	bounded := deviation > floor && extreme < boundedDeviations*deviation
	for fold := range folds {
		bounded = bounded && slices.Max(foldOf(matrix{1, statistics}, fold).data) > boundedShare*extreme
	}
	if bounded {
		return limit{0, margin * extreme}
	}
	return limit{0, max(margin*extreme, deviationsMin*max(deviation, floor))}
}
