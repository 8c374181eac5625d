package e2e

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
)

// The model of buckets shares no code with the server. All times are multiples of modelTick, so it measures durations
// by looking at every tick.
const modelTick = 5 * time.Minute

type modelReading struct {
	at    time.Time
	value any // float64, bool or string
}

func (r modelReading) number() (float64, bool) {
	switch v := r.value.(type) {
	case float64:
		return v, true
	case bool:
		return map[bool]float64{true: 1}[v], true
	}
	return 0, false
}

type modelDevice struct {
	id, site string
	groups   []string
	series   map[string][]modelReading // ascending
	bad      time.Time                 // of a bad temperature
}

type modelRow struct {
	owner, sensor string
	start         time.Time
	values        []float64
	readings      int
}

type bucketModel struct {
	client.ReadingsQuery
	devices []*modelDevice
	zone    *time.Location
}

// start is that of the bucket that holds a time.
func (m *bucketModel) start(t time.Time) time.Time {
	switch {
	case m.Whole:
		return m.From
	case m.Calendar != "":
		year, month, day := t.In(m.zone).Date()
		return time.Date(year, month, day, 0, 0, 0, 0, m.zone).UTC()
	}
	return time.Unix(t.Unix()-t.Unix()%int64(m.Step.Seconds()), 0).UTC()
}

func (m *bucketModel) asks(prefixes ...string) bool {
	return slices.ContainsFunc(m.Agg, func(a string) bool { name, _, _ := strings.Cut(a, ":"); return slices.Contains(prefixes, name) })
}

// visible returns the readings that the aggregates can see: texts only count as states.
func (m *bucketModel) visible(d *modelDevice, sensor string) []modelReading {
	return slices.DeleteFunc(slices.Clone(d.series[sensor]), func(r modelReading) bool {
		_, ok := r.number()
		return !ok && !m.asks("duration", "share")
	})
}

type modelBucket struct {
	readings []modelReading
	growth   float64
	spread   bool           // it has a part of the growth over a gap
	ticks    []modelReading // what was in force at each tick
}

// buckets returns the unfilled rows of a sensor in [from, to); a zero time is open.
func (m *bucketModel) buckets(devices []*modelDevice, sensor string, from, to time.Time) (rows []modelRow) {
	all, holds := map[time.Time]*modelBucket{}, m.asks("twa", "integral", "duration", "share")
	at := func(t time.Time) *modelBucket {
		start := m.start(t)
		if all[start] == nil {
			all[start] = &modelBucket{}
		}
		return all[start]
	}
	for _, d := range devices {
		list := m.visible(d, sensor)
		if m.asks("increase") {
			m.addGrowth(list, func(t time.Time) *modelBucket {
				if t.Before(from) || !to.IsZero() && !t.Before(to) {
					return &modelBucket{}
				}
				return at(t)
			})
		}
		for i, r := range list {
			if !r.at.Before(from) && (to.IsZero() || r.at.Before(to)) {
				b := at(r.at)
				b.readings = append(b.readings, r)
			}
			until := cmp.Or(to, r.at)
			if i+1 < len(list) {
				until = list[i+1].at
			}
			past := slices.DeleteFunc(slices.Clone(list[:i+1]), func(p modelReading) bool {
				return sensor == "temperature" && p.at.Before(d.bad) && r.at.After(d.bad) // the bad value is out of step
			})
			next := until
			if sensor == "temperature" && r.at.Before(d.bad) && d.bad.Before(next) {
				next = d.bad
			}
			if interval := modelInterval(past); interval > 0 && next.Sub(r.at) > 3*interval {
				until = r.at.Add(interval)
			}
			for t := r.at; holds && t.Before(until) && (sensor != "temperature" || !t.Equal(d.bad)); t = t.Add(modelTick) {
				if !t.Before(from) && (to.IsZero() || t.Before(to)) {
					at(t).ticks = append(at(t).ticks, r)
				}
			}
		}
	}
	for _, start := range slices.SortedFunc(maps.Keys(all), time.Time.Compare) {
		rows = append(rows, modelRow{sensor: sensor, start: start, values: all[start].values(m.Agg), readings: len(all[start].readings)})
	}
	return rows
}

// modelInterval returns the interval of a sensor that was periodic up to its last reading, or 0.
func modelInterval(list []modelReading) time.Duration {
	last := len(list) - 1
	gap := func(i int) time.Duration { return list[i].at.Sub(list[i-1].at) }
	gaps, repeated, varied := 1, false, false
	for i := last; i >= 2 && gaps < 16 && 4*min(gap(i), gap(i-1)) > 3*max(gap(i), gap(i-1)); i-- {
		gaps++
		repeated = repeated || list[i].value == list[i-1].value
		varied = varied || list[i].value != list[i-2].value
	}
	if gaps >= 3 && repeated || gaps == 16 && varied {
		return gap(last)
	}
	return 0
}

// addGrowth follows a counter whose dips are below 2.
func (m *bucketModel) addGrowth(list []modelReading, at func(time.Time) *modelBucket) {
	level := firstResult(list[0].number())
	for i, r := range list[1:] {
		v, from := firstResult(r.number()), list[i].at
		if v < level-2 {
			level = 0
		}
		growth := max(0, v-level)
		level += growth
		gap := m.Whole && (from.Before(m.From) || !r.at.Before(m.To))
		for t := from; t.Before(r.at); t = t.Add(modelTick) {
			gap = gap || m.start(t).After(m.start(from)) && m.start(t).Before(m.start(r.at))
		}
		if !gap || m.Fill != "linear" {
			at(r.at).growth += growth
			continue
		}
		for t := from; t.Before(r.at); t = t.Add(modelTick) {
			at(t).growth += growth * modelTick.Seconds() / r.at.Sub(from).Seconds()
			at(t).spread = true
		}
	}
}

func firstResult[A, B any](a A, _ B) A { return a }

func modelNumbers(list []modelReading) (numbers []float64, sum float64) {
	for _, r := range list {
		if v, ok := r.number(); ok {
			numbers, sum = append(numbers, v), sum+v
		}
	}
	return numbers, sum
}

func (b *modelBucket) values(aggs []string) (out []float64) {
	slices.SortFunc(b.readings, func(x, y modelReading) int { return x.at.Compare(y.at) })
	numbers, sum := modelNumbers(b.readings)
	held, area := modelNumbers(b.ticks)
	for _, agg := range aggs {
		name, state, _ := strings.Cut(agg, ":")
		inState := 0.0
		for _, r := range b.ticks {
			if v, ok := r.number(); r.value == state || ok && (state == "on" && v == 1 || state == ">20" && v > 20) {
				inState++
			}
		}
		v := math.NaN()
		switch {
		case name == "count":
			v = float64(len(numbers))
		case name == "twa":
			v = area / float64(len(held))
		case name == "integral" && len(held)+len(numbers) > 0:
			v = area * modelTick.Hours()
		case name == "increase" && b.spread:
			v = b.growth
		case name == "share":
			v = inState / float64(len(b.ticks))
		case name == "duration" && len(b.ticks)+len(b.readings) > 0:
			v = inState * modelTick.Seconds()
		case len(numbers) == 0:
		case name[0] == 'p':
			sorted, rank := slices.Sorted(slices.Values(numbers)), firstResult(strconv.ParseFloat(name[1:], 64))/100*float64(len(numbers)-1)
			lo, hi := sorted[int(rank)], sorted[int(math.Ceil(rank))]
			v = lo + (hi-lo)*(rank-math.Floor(rank))
		default:
			v = map[string]float64{
				"avg": sum / float64(len(numbers)), "min": slices.Min(numbers), "max": slices.Max(numbers), "sum": sum,
				"first": numbers[0], "last": numbers[len(numbers)-1], "increase": b.growth,
			}[name]
		}
		out = append(out, v)
	}
	return out
}

// filled returns the rows of a sensor with their gaps filled. The range must be closed.
func (m *bucketModel) filled(devices []*modelDevice, sensor string) (out []modelRow) {
	empty := func(r modelRow) bool { return r.readings == 0 }
	earlier := slices.DeleteFunc(m.buckets(devices, sensor, time.Time{}, m.From), empty)
	rows := m.buckets(devices, sensor, m.From, m.To)
	if len(earlier)+len(rows) == 0 {
		return nil
	}
	known := slices.Concat(earlier, rows, slices.DeleteFunc(m.buckets(devices, sensor, m.To, time.Time{}), empty))
	for t := m.From; t.Before(m.To); t = t.Add(modelTick) {
		row := modelRow{sensor: sensor, start: m.start(t), values: new(modelBucket).values(m.Agg)}
		if len(out) > 0 && out[len(out)-1].start.Equal(row.start) {
			continue
		}
		if i := slices.IndexFunc(rows, func(r modelRow) bool { return r.start.Equal(row.start) }); i >= 0 {
			copy(row.values, rows[i].values)
		}
		for column, v := range row.values {
			var before, after *modelRow
			for i := range known {
				switch k := &known[i]; {
				case math.IsNaN(k.values[column]) || m.Whole:
				case i < len(earlier) || i < len(earlier)+len(rows) && k.start.Before(row.start):
					before = k
				case after == nil:
					after = k
				}
			}
			switch constant, err := strconv.ParseFloat(m.Fill, 64); {
			case !math.IsNaN(v):
			case err == nil:
				row.values[column] = constant
			case m.Agg[column] == "twa" || m.Agg[column] == "integral" || strings.Contains(m.Agg[column], ":"):
			case m.Fill == "null" || before == nil || m.Fill == "linear" && after == nil:
			case m.Agg[column] == "sum" || m.Agg[column] == "increase":
				row.values[column] = 0
			case m.Fill == "previous":
				row.values[column] = before.values[column]
			default:
				part := row.start.Sub(before.start).Seconds() / max(1, after.start.Sub(before.start).Seconds())
				row.values[column] = before.values[column]*(1-part) + after.values[column]*part
			}
		}
		out = append(out, row)
	}
	return out
}

// answer returns all rows in the documented order.
func (m *bucketModel) answer() (rows []modelRow) {
	groups := map[string][]*modelDevice{}
	for _, d := range m.devices {
		owners := map[string][]string{"": {d.id}, "sensor": {""}, "site": {d.site}, "group": d.groups}[strings.Join(m.By, ",")]
		if len(owners) == 0 {
			owners = []string{""}
		}
		for _, owner := range owners {
			groups[owner] = append(groups[owner], d)
		}
	}
	for owner, devices := range groups {
		for _, sensor := range []string{"door", "kwh", "mode", "temperature"} {
			if len(m.Sensors) > 0 && !slices.Contains(m.Sensors, sensor) {
				continue
			}
			list := m.buckets(devices, sensor, m.From, m.To)
			if m.Fill != "" {
				list = m.filled(devices, sensor)
			}
			for _, r := range list {
				r.owner = owner
				rows = append(rows, r)
			}
		}
	}
	byBucket := func(a, b modelRow) int { return cmp.Or(a.start.Compare(b.start), cmp.Compare(a.sensor, b.sensor)) }
	slices.SortFunc(rows, func(a, b modelRow) int { return cmp.Or(cmp.Compare(a.owner, b.owner), byBucket(a, b)) })
	if m.Top+m.Bottom == 0 {
		return rows
	}
	rows = slices.DeleteFunc(rows, func(r modelRow) bool { return math.IsNaN(r.values[0]) })
	slices.SortStableFunc(rows, func(a, b modelRow) int {
		return cmp.Or(byBucket(a, b), cmp.Compare(a.values[0], b.values[0])*(m.Bottom-m.Top))
	})
	taken := map[string]int{}
	return slices.DeleteFunc(rows, func(r modelRow) bool {
		key := fmt.Sprint(r.start, r.sensor)
		taken[key]++
		return taken[key] > m.Top+m.Bottom
	})
}
