package forecast

import "math"

const (
	plainMembers    = 8
	seasonalMembers = 7
)

// ensemble runs simple forecasting methods, its members, from any origin in a history.
type ensemble struct {
	y       []float64 // without gaps
	sums    []float64 // sums[i] is the sum of y[:i]
	moments []float64 // and moments[i] that of k*y[k]
	seasons []season
	steps   int       // to forecast
	fading  []float64 // how much of a deviation remains at each step
}

func newEnsemble(y []float64, seasons []season, steps int) *ensemble {
	e := &ensemble{y: y, sums: make([]float64, len(y)+1), seasons: seasons, steps: steps, fading: make([]float64, steps)}
	e.moments = make([]float64, len(y)+1)
	for i, v := range y {
		e.sums[i+1], e.moments[i+1] = e.sums[i]+v, e.moments[i]+float64(i)*v
	}
	memory := float64(max(steps/2, 4))
	if len(seasons) > 0 {
		memory = float64(seasons[0].steps) / 2
	}
	for h := range e.fading {
		e.fading[h] = math.Exp(-float64(h+1) / memory)
	}
	return e
}

func (e *ensemble) size() int { return plainMembers + seasonalMembers*len(e.seasons) }

// run forecasts y[t], y[t+1] and so on from y[:t]. The forecasts of all members for one step are adjacent in out.
func (e *ensemble) run(t int, out []float64) {
	e.plain(t, out)
	s := season{1, 1}
	for i, next := range e.seasons {
		if t > next.steps { // otherwise its members repeat those of the previous season
			s = next
		}
		e.seasonal(t, s, out, plainMembers+i*seasonalMembers)
	}
}

// meanBefore returns the mean of up to n values before t.
func (e *ensemble) meanBefore(t, n int) float64 {
	n = min(n, t)
	return (e.sums[t] - e.sums[t-n]) / float64(n)
}

// lineBefore is fitLine for up to n values before t, in constant time. t is at least 2.
func (e *ensemble) lineBefore(t, n int) (level, slope float64) {
	n = min(n, t)
	count, half, average := float64(n), float64(n-1)/2, e.meanBefore(t, n)
	slope = (e.moments[t] - e.moments[t-n] - (float64(t-1)-half)*average*count) / (count * (count*count - 1) / 12)
	return average + slope*half, slope
}

// plain runs the members without a season: levels and straight lines over windows of several lengths.
func (e *ensemble) plain(t int, out []float64) {
	window := max(e.steps, 12)
	last, recent, usual := e.y[t-1], e.meanBefore(t, window/4), e.meanBefore(t, 4*window)
	var level, slope [3]float64
	for i, n := range [...]int{window / 2, 2 * window, 8 * window} {
		level[i], slope[i] = e.lineBefore(t, n)
	}
	for h, size := 0, e.size(); h*size < len(out); h++ {
		lead := float64(h + 1)
		*(*[plainMembers]float64)(out[h*size:]) = [...]float64{
			last, recent, usual, usual + (last-usual)*e.fading[h],
			level[0] + slope[0]*lead, level[1] + slope[1]*lead, level[2] + slope[2]*lead, last + slope[2]*lead,
		}
	}
}

// profile returns the median and the mean of the values that lie 1 to depth seasons before position i.
func (e *ensemble) profile(i, steps, depth int) (median, average float64) {
	var sorted [depthMax]float64
	for k := range depth {
		v := e.y[i-(k+1)*steps]
		average += v
		j := k
		for ; j > 0 && sorted[j-1] > v; j-- {
			sorted[j] = sorted[j-1]
		}
		sorted[j] = v
	}
	return (sorted[(depth-1)/2] + sorted[depth/2]) / 2, average / float64(depth)
}

// seasonal runs the members that repeat a season. They begin at the given member.
func (e *ensemble) seasonal(t int, s season, out []float64, member int) {
	m, size := s.steps, e.size()
	depth := min(s.depth, (t-1)/m)
	lastMedian, lastMean := e.profile(t-1, m, depth)
	last := e.y[t-1]
	// The level is the mean of the latest stretch, and is compared with the same stretch of earlier seasons.
	stretch := min(m, e.seasons[0].steps, t-depth*m)
	level, usualLevel := e.meanBefore(t, stretch), 0.0
	for k := 1; k <= depth; k++ {
		usualLevel += e.meanBefore(t-k*m, stretch) / float64(depth)
	}
	shift, change := level-usualLevel, level-e.meanBefore(t-m, stretch)
	drift := (level - e.meanBefore(t-depth*m, stretch)) / float64(depth)
	for phase := 0; phase < m && phase*size < len(out); phase++ {
		previous := e.y[t+phase-m]
		median, average := e.profile(t+phase, m, depth)
		for h, whole := phase, 0.0; h*size < len(out); h, whole = h+m, whole+1 {
			*(*[seasonalMembers]float64)(out[h*size+member:]) = [...]float64{
				previous,
				previous + change*(whole+1),
				median,
				median + (last-lastMedian)*e.fading[h],
				average + shift + (last-lastMean-shift)*e.fading[h],
				average + shift + drift*whole,
				average + last - lastMean + drift*whole,
			}
		}
	}
}
