package forecast

import (
	"math"
	"slices"
)

const (
	// outlierRanges is the distance between an outlier and the other values, as a multiple of their range.
	outlierRanges = 4
	// A series may have episodesMin episodes of outliers, or one in episodeSteps steps. More are part of its behaviour.
	episodesMin, episodeSteps = 3, 200
)

// usualRange starts from the central 80 % of the values, and takes in further ones until it meets a wide gap. A long tail has none.
func usualRange(buckets []Bucket) (low, high float64) {
	sorted := make([]float64, len(buckets))
	for i := range buckets {
		sorted[i] = buckets[i].Mean
	}
	slices.Sort(sorted)
	first, last := len(sorted)/10, len(sorted)-1-len(sorted)/10
	if sorted[first] == sorted[last] { // as for rain, the rare values are all that there is to forecast
		return math.Inf(-1), math.Inf(1)
	}
	for {
		switch reach := outlierRanges * (sorted[last] - sorted[first]); {
		case first > 0 && sorted[first]-sorted[first-1] <= reach:
			first--
		case last+1 < len(sorted) && sorted[last+1]-sorted[last] <= reach:
			last++
		default:
			return sorted[first], sorted[last]
		}
	}
}

// episode is the buckets in [from, to).
type episode struct{ from, to int }

// outliers returns the episodes that lie far outside all other values, such as an error code of -9999, unless they are frequent or
// regular.
func (g *grid) outliers() (found []episode) {
	if len(g.buckets) < stepsMin {
		return nil
	}
	low, high := usualRange(g.buckets)
	for i := range g.buckets {
		switch v, last := g.buckets[i].Mean, len(found)-1; {
		case low <= v && v <= high:
		case last >= 0 && found[last].to == i:
			found[last].to++
		default:
			found = append(found, episode{i, i + 1})
		}
	}
	if len(found) > max(episodesMin, len(g.buckets)/episodeSteps) || g.regular(found) {
		return nil
	}
	return found
}

// regular reports whether most episodes follow each other at the same distance, as those of a weekly test run do.
func (g *grid) regular(episodes []episode) bool {
	var gaps []float64
	for i := 1; i < len(episodes); i++ {
		gaps = append(gaps, float64(g.buckets[episodes[i].from].Start-g.buckets[episodes[i-1].from].Start))
	}
	if len(gaps) < 2 {
		return false
	}
	slices.Sort(gaps)
	median, alike := gaps[len(gaps)/2], 0
	for _, gap := range gaps {
		if math.Abs(gap-median) <= max(float64(g.step.Microseconds()), median/50) {
			alike++
		}
	}
	return 2*alike > len(gaps)
}

// remove turns episodes into gaps, and returns the number of their steps. They must be in order.
func (g *grid) remove(episodes []episode) (steps int) {
	for _, e := range slices.Backward(episodes) {
		g.buckets, steps = slices.Delete(g.buckets, e.from, e.to), steps+e.to-e.from
	}
	if steps > 0 {
		g.setValues(func(b *Bucket) float64 { return b.Mean })
	}
	return steps
}

// classifyWithoutOutliers removes outliers and calls classify. Those at the end stay if they may be a refill, a reset or a new level.
func (g *grid) classifyWithoutOutliers(o Options) shape {
	episodes, latest := g.outliers(), 0
	if n := len(episodes) - 1; n >= 0 && episodes[n].to == len(g.buckets) {
		episodes, latest = episodes[:n], episodes[n].to-episodes[n].from
	}
	if len(episodes) > 0 && episodes[0].from == 0 && episodes[0].to > shortGap { // the level before a refill or reset
		episodes = episodes[1:]
	}
	removed := g.remove(episodes)
	s := g.classify(o)
	if s.kind == Gauge && latest > 0 && latest <= shortGap {
		removed += g.remove([]episode{{len(g.buckets) - latest, len(g.buckets)}})
	}
	s.outliers = removed
	return s
}
