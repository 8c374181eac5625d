package rules

import (
	"math"
	"slices"
	"sort"

	"github.com/sluice-iot/sluice/shard/device/filter"
)

// valueRange bounds the numbers that a series has during a replay.
type valueRange struct {
	*seriesName
	low, high float64
	late      bool // the series has late readings
}

func (b *backlog) ranges(latest []row) (ranges []valueRange) {
	positions := map[string]int{}
	add := func(n *seriesName, x float64, late bool) {
		i, ok := positions[n.name]
		if !ok {
			i = len(ranges)
			positions[n.name] = i
			ranges = append(ranges, valueRange{n, x, x, late})
		}
		r := &ranges[i]
		*r = valueRange{n, min(r.low, x), max(r.high, x), r.late || late}
	}
	for i := range b.readings {
		add(b.readings[i].seriesName, b.readings[i].value.Number, !b.readings[i].live)
	}
	for _, r := range latest {
		add(r.seriesName, r.value.Number, false)
	}
	return ranges
}

// mayHold returns false if a backlog cannot raise an alert, which saves most replays. values has the inputs that are not readings.
func (r *Rule) mayHold(ranges []valueRange, values []filter.Latest) bool {
	if !slices.ContainsFunc(ranges, func(x valueRange) bool { return x.late && r.reads(x.seriesName) }) {
		return false
	}
	return r.Within > 0 || slices.ContainsFunc(r.condition.Tests, func(t *filter.Test) bool {
		in, threshold := &r.inputs[t.Sensor], t.Number
		switch {
		case !t.Orders() || in.Kind != filter.InputSensor:
			return true
		case t.Left == nil:
		case t.Left.IsInput() && r.condition.Static(t.Right):
			threshold = t.Right.Value(values)
		default:
			return true
		}
		return slices.ContainsFunc(ranges, func(x valueRange) bool {
			return in.reads(x.seriesName) && (t.Op[0] == '>' && x.high >= threshold || t.Op[0] == '<' && x.low <= threshold)
		})
	})
}

// gapMax is the longest time between a live and a late reading in which no other reading is presumed.
func (b *backlog) gapMax() int64 {
	var gaps []int64
	for i := 1; i < len(b.readings); i++ {
		if gap := b.readings[i].value.Time - b.readings[i-1].value.Time; gap > 0 {
			gaps = append(gaps, gap)
		}
	}
	if len(gaps) < 2 {
		return minute
	}
	slices.Sort(gaps)
	return 4 * gaps[(len(gaps)-1)/2]
}

// interrupted reports whether the device had other readings between two consecutive ones of the backlog.
func (b *backlog) interrupted(x, y *lateReading, gapMax int64) bool {
	from, _ := slices.BinarySearch(b.liveTimes, x.value.Time+1)
	to, _ := slices.BinarySearch(b.liveTimes, y.value.Time)
	return to-from >= interruptionMin || (x.live || y.live) && y.value.Time-x.value.Time > gapMax
}

// interruptionMin live messages are more than a few that have overtaken the backlog.
const interruptionMin = 3

// replay runs a rule over the sorted readings. latest supplies the sensors that have not reported since.
func (b *backlog) replay(p *replay, latest []row, gapMax int64, found func(a Alert, whole bool)) {
	var last *lateReading
	first, lastLate := int64(math.MaxInt64), int64(math.MinInt64)
	p.found = func(a Alert) {
		if a.Open {
			a.Closed = last.value.Time
		}
		if began := a.Opened - p.rule.For.Microseconds(); began <= lastLate || p.rule.schedule != nil {
			found(a, (!a.Open || last.live) && (began > first || !b.descending))
		}
	}
	latest = slices.DeleteFunc(slices.Clone(latest), func(r row) bool { return r.deleted || !p.rule.reads(r.seriesName) })
	sort.SliceStable(latest, func(i, j int) bool { return latest[i].value.Time < latest[j].value.Time })
	for i := range b.readings {
		x := &b.readings[i]
		if !p.rule.reads(x.seriesName) {
			continue
		}
		if last != nil && b.interrupted(last, x, gapMax) {
			p.end(last.value.Time + 1)
		}
		for ; len(latest) > 0 && latest[0].value.Time <= x.value.Time; latest = latest[1:] {
			if last == nil {
				p.set(latest[0].seriesName, &latest[0].value)
			} else {
				p.add(latest[0].seriesName, &latest[0].value)
			}
		}
		p.add(x.seriesName, &x.value)
		if last, first = x, min(first, x.value.Time); !x.live {
			lastLate = x.value.Time
		}
	}
	if last != nil {
		p.end(last.value.Time + 1)
	}
}
