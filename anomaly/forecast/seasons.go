package forecast

import (
	"math"
	"time"
)

const (
	// cycleWindow is the number of latest steps in which a cycle is sought.
	cycleWindow = 768
	// cycleCorrelation is the autocorrelation that a cycle needs.
	cycleCorrelation = 0.4
	// depthMax periods form a profile, so that a daily one has each weekday once.
	depthMax = 7
	// year has whole weeks, so that it repeats the weekdays.
	year = 52 * 7 * day
)

// season is a period with which a series may repeat.
type season struct {
	steps int
	depth int // number of periods that form the usual profile
}

// stepsOf returns the number of steps in a period, or 0 if it has fewer than two or the history leaves no room for backtests.
func stepsOf(period, step time.Duration, history int) int {
	n := int(math.Round(float64(period) / float64(step)))
	if n < 2 || history < n+max(n/2, stepsMin/2) {
		return 0
	}
	return n
}

// seasonsOf returns the periods to try: a day, a week, a year, and a cycle of any other length that the values show.
func seasonsOf(y []float64, step time.Duration) (out []season) {
	daily, weekly, yearly := stepsOf(day, step, len(y)), stepsOf(7*day, step, len(y)), stepsOf(year, step, len(y))
	if daily > 0 {
		out = append(out, season{daily, depthMax})
	}
	if n := findCycle(y); n > 0 && n != weekly && n != yearly && (daily == 0 || min(n%daily, daily-n%daily) > daily/20) {
		out = append(out, season{n, depthMax})
	}
	if weekly > 0 {
		out = append(out, season{weekly, 4})
	}
	if yearly > 0 {
		out = append(out, season{yearly, 4})
	}
	return out
}

// findCycle returns the lag of the highest peak of the autocorrelation after it has been negative, or 0.
func findCycle(values []float64) (best int) {
	values = values[max(0, len(values)-cycleWindow):]
	level, slope := fitLine(values)
	y := make([]float64, len(values))
	for i, v := range values {
		y[i] = v - level - slope*float64(i+1-len(y))
	}
	covariance := func(lag int) (sum float64) {
		for i, v := range y[lag:] {
			sum += v * y[i]
		}
		return sum
	}
	highest, crossed, lags := cycleCorrelation*covariance(0), false, len(y)/3
	for lag := 1; lag <= lags; lag++ {
		c := covariance(lag)
		if crossed = crossed || c < 0; crossed && c > highest {
			best, highest = lag, c
		}
	}
	if best == lags { // still rising
		return 0
	}
	return best
}
