package baseline

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
)

// A Contribution is a sensor's part in an abnormal score.
type Contribution struct {
	Sensor string
	// Value is the most unusual recent reading, or the mean of Rows readings. Expected is what healthy behaviour and the
	// sensors that are not named suggest for it. Both are in the sensor's units.
	Value, Expected float64
	// Share is positive, and the shares of a result add up to 1.
	Share float64

	Rows    int  // the number of readings that Value and Expected average
	Counter bool // Value and Expected are increases per row
	Noisy   bool // the sensor fluctuates more than it should; Value is an example
	Frozen  int  // if positive, the sensor has had Value in that many rows
}

// String describes the deviation, for example "flow averages 3.2 over 64 rows (expected 4.1)".
func (c Contribution) String() string {
	// Enough digits to show the difference.
	digits := 4
	if ratio := math.Abs(c.Value / (c.Value - c.Expected)); ratio > 100 {
		digits = int(min(15, math.Log10(ratio)+3))
	}
	format := func(v float64) string {
		rounded, _ := strconv.ParseFloat(strconv.FormatFloat(v, 'g', digits, 64), 64)
		return fmt.Sprint(rounded)
	}
	if c.Frozen > 0 {
		return fmt.Sprintf("%s is frozen at %v for %d rows (expected to change)", c.Sensor, c.Value, c.Frozen)
	}
	verb, unit := "is", ""
	switch {
	case c.Counter && c.Noisy:
		verb, unit = "rises unevenly, by", " per row"
	case c.Counter:
		verb, unit = "rises by", " per row"
	case c.Noisy:
		verb = "fluctuates, reaching"
	case c.Rows > 1:
		verb = "averages"
	}
	if c.Rows > 1 {
		unit += fmt.Sprintf(" over %d rows", c.Rows)
	}
	return fmt.Sprintf("%s %s %s%s (expected %s)", c.Sensor, verb, format(c.Value), unit, format(c.Expected))
}

const (
	// causesMax bounds the work of an explanation.
	causesMax = 5
	// Two sensors cannot be told apart if they are coupled this closely, and the evidence for one (its squared residual)
	// exceeds that for the other by less than three standard deviations.
	couplingMin = 0.8
	evidenceMin = 9
)

// explain removes the sensor that best explains the worst finding, until the rest is normal.
func (m *Model) explain(x matrix, e evidence) (contributions []Contribution) {
	couplings := [sourceCount]matrix{fromOthers: m.levels.couplings(), fromChanges: m.changes.couplings()}
	var findings []finding
	var suspects [][]int
	var named []int
	total, streaks := 0.0, slices.Clone(e[fromStreak].data)
	for worst := m.worst(e); worst.score > 1 && len(findings) < causesMax; worst = m.worst(e) {
		group := worst.suspects(e[worst.check.source], couplings[worst.check.source])
		findings, suspects, named = append(findings, worst), append(suspects, group), append(named, group...)
		total += worst.score
		for _, k := range group {
			for s := range e {
				eliminate(k, e[s], couplings[s])
			}
		}
	}
	for i, f := range findings {
		for _, j := range suspects[i] {
			// Each of a group is described on the assumption that it alone is at fault.
			c := m.describe(x, f, j, slices.DeleteFunc(slices.Clone(named), func(k int) bool { return k != j && slices.Contains(suspects[i], k) }))
			if f.check.source == fromStreak {
				c.Frozen = int(streaks[j])
			}
			c.Share = f.score / total / float64(len(suspects[i]))
			contributions = append(contributions, c)
		}
	}
	slices.SortStableFunc(contributions, func(a, b Contribution) int { return cmp.Compare(b.Share, a.Share) })
	return contributions
}

// eliminate changes the deviations to what they would be without sensor k. Either matrix may be empty.
func eliminate(k int, deviations, couplings matrix) {
	for i := 0; i < len(deviations.data); i += deviations.columns {
		row := deviations.data[i : i+deviations.columns]
		if couplings.data != nil && !math.IsNaN(row[k]) {
			addScaled(row, -row[k]/couplings.at(k, k), couplings.row(k))
		}
		row[k] = math.NaN()
	}
	for j := range couplings.columns {
		if j != k {
			addScaled(couplings.row(j), -couplings.at(j, k)/couplings.at(k, k), couplings.row(k))
		}
	}
}

// suspects returns the likeliest cause of a finding, followed by the sensors that explain it equally well. A fault also
// shows in the residuals of related sensors, but is greatest in its own (Alcala and Qin, 2009).
func (f finding) suspects(deviations, couplings matrix) []int {
	if f.check.source == fromMean || f.check.source == fromStreak {
		return []int{f.sensor}
	}
	best, statistics := f.sensor, make([]float64, deviations.columns)
	for k := range statistics {
		statistics[k] = f.check.statistic(deviations, k)
	}
	for k, v := range statistics {
		if v > statistics[best] && math.Abs(couplings.at(f.sensor, k))*v > statistics[f.sensor]/2 {
			best = k
		}
	}
	group := []int{best}
	for k, v := range statistics {
		if k != best && math.Abs(couplings.at(best, k)) > couplingMin && statistics[best]*statistics[best]-v*v < evidenceMin {
			group = append(group, k)
		}
	}
	return group
}

// describe compares sensor j with its expectation when the faulty sensors are unknown.
func (m *Model) describe(x matrix, f finding, j int, faulty []int) Contribution {
	c := Contribution{Sensor: m.sensors[j].name, Counter: m.sensors[j].counter, Noisy: f.check.source == fromChanges}
	g, input := m.levels, x
	if c.Noisy {
		g, input = m.changes, x.differences()
	}
	x, input = x.tail(f.check.rows), input.tail(f.check.rows)
	z, im := g.standardize(input.without(faulty)), imputer{precision: g.precision}
	for i := range z.rows() {
		if math.IsNaN(input.at(i, j)) {
			continue
		}
		value, expected := x.at(i, j), g.mean[j]
		if f.check.source != fromMean {
			im.fill(z.row(i))
			expected += g.scale[j] * z.at(i, j)
		}
		expected += value - input.at(i, j) // the previous value, if the input is a change
		switch {
		case f.check.rows > shortRows && !c.Noisy:
			c.Rows++
			c.Value += (value - c.Value) / float64(c.Rows)
			c.Expected += (expected - c.Expected) / float64(c.Rows)
		case math.Abs(value-expected) >= math.Abs(c.Value-c.Expected):
			c.Rows, c.Value, c.Expected = 1, value, expected
		}
	}
	return c
}
