package reference

import (
	"cmp"
	"slices"
)

// Point is a stored reading.
type Point struct {
	Reading
	Time       int64
	Site, Tags string
}

// Series is a list of readings in order of time, then of arrival.
type Series []Point

// Series returns the history of a sensor, or of all sensors for "". A reading that was sent twice appears once.
func (d *Device) Series(sensor string) (s Series) {
	seen := map[Point]bool{}
	for _, m := range d.History {
		for _, r := range m.Readings {
			if p := (Point{r, m.Time, m.Site, m.Tags}); (sensor == "" || r.Sensor == sensor) && !seen[p] {
				seen[p] = true
				s = append(s, p)
			}
		}
	}
	slices.SortStableFunc(s, func(a, b Point) int { return cmp.Compare(a.Time, b.Time) })
	return s
}

// Good returns the readings of good quality in a range that excludes its end.
func (s Series) Good(from, to int64) Series {
	return slices.DeleteFunc(slices.Clone(s), func(p Point) bool { return p.Bad || p.Time < from || p.Time >= to })
}

// samples returns the readings that PromQL sees: of several at one time, the one that arrived last.
func (s Series) samples() (out Series) {
	for _, p := range s.Good(0, End+Day) {
		if len(out) > 0 && out[len(out)-1].Time == p.Time {
			out = out[:len(out)-1]
		}
		out = append(out, p)
	}
	return out
}

// current returns the sample of a PromQL selector at a time, with the look-back of docs/guides/promql.md.
func (s Series) current(at int64) (p Point, ok bool) {
	const lookbackMax, intervals = 8 * Day, 8
	n, _ := slices.BinarySearchFunc(s, at+1, func(p Point, t int64) int { return cmp.Compare(p.Time, t) })
	if n == 0 {
		return p, false
	}
	var longest int64
	for i := n - 1; i > 0 && i >= n-intervals && s[i].Time-s[i-1].Time <= lookbackMax; i-- {
		longest = max(longest, s[i].Time-s[i-1].Time)
	}
	lookback := min(max(2.5*float64(longest), 5*Minute), lookbackMax)
	if longest == 0 {
		lookback = 25 * Hour
	}
	return s[n-1], float64(at-s[n-1].Time) < lookback
}

// Alert is a period in which a rule fires.
type Alert struct {
	Opened, Closed int64   // Closed is 0 for an open alert
	Value          float64 // when it opened
}

// Alerts evaluates the rule "value > above", with a delay and the clear condition "value < below", on a range.
func (s Series) Alerts(above, below float64, delay, from, to int64) (alerts []Alert) {
	var pendingSince int64
	var held float64
	firing := false
	advance := func(now int64) {
		if !firing && pendingSince != 0 && pendingSince+delay < now {
			alerts = append(alerts, Alert{Opened: pendingSince + delay, Value: held})
			firing = true
		}
	}
	for _, p := range s.Good(from, to) {
		advance(p.Time)
		held = p.Value
		if p.Value > above {
			pendingSince = cmp.Or(pendingSince, p.Time)
			continue
		}
		pendingSince = 0
		if firing && p.Value < below {
			alerts[len(alerts)-1].Closed = p.Time
			firing = false
		}
	}
	advance(to)
	return alerts
}
