package aggregate

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/sluice-iot/sluice/store"
)

type fillMode int

const (
	fillNone fillMode = iota
	fillConstant
	fillPrevious
	fillLinear
)

// Fill says what to return for buckets without readings. The zero value omits them.
type Fill struct {
	mode     fillMode
	constant float64 // NaN for null
}

// ParseFill reads none, null, previous, linear or a number. The empty string is none.
func ParseFill(s string) (Fill, error) {
	switch s {
	case "", "none":
		return Fill{}, nil
	case "null":
		return Fill{fillConstant, math.NaN()}, nil
	case "previous":
		return Fill{mode: fillPrevious}, nil
	case "linear":
		return Fill{mode: fillLinear}, nil
	}
	n, err := strconv.ParseFloat(s, 64)
	if err != nil || math.IsNaN(n) || math.IsInf(n, 0) {
		return Fill{}, fmt.Errorf("invalid fill %q: use none, null, previous, linear or a number", s)
	}
	return Fill{fillConstant, n}, nil
}

// fill adds the missing buckets of every sensor that has rows or, according to before, an earlier reading.
func (e *Evaluator) fill(ctx context.Context, devices []string, rows []Row, before map[string]int64) ([]Row, error) {
	bySensor := map[string][]Row{}
	for sensor := range before {
		bySensor[sensor] = nil
	}
	for _, r := range rows {
		bySensor[r.Sensor] = append(bySensor[r.Sensor], r)
	}
	if len(bySensor) == 0 {
		return nil, nil
	}
	starts, err := e.starts(rows, BucketsMax/len(bySensor))
	if err != nil || len(starts) == 0 {
		return nil, err
	}
	if err := e.memory.add(ctx, e.rowsBytes(len(starts)*len(bySensor))+int64(len(starts))*rowBytes); err != nil {
		return nil, err
	}
	out := make([]Row, len(starts)*len(bySensor))
	empty := (&cell{earliest: math.MaxInt64}).results(e.Funcs)
	for column, sensor := range slices.Sorted(maps.Keys(bySensor)) {
		have := bySensor[sensor]
		list := make([]Row, len(starts))
		for i, start := range starts {
			if len(have) > 0 && have[0].Start == start {
				list[i], have = have[0], have[1:]
			} else {
				list[i] = Row{Start: start, Time: start, Sensor: sensor, Values: slices.Clone(empty)}
			}
			out[i*len(bySensor)+column] = list[i]
		}
		if list, err = e.withNeighbors(ctx, devices, list, before); err != nil {
			return nil, err
		}
		for i := range e.Funcs {
			e.Fill.apply(list, i) // out shares the values
		}
	}
	return out, nil
}

// starts lists the buckets of the range, which includes all rows.
func (e *Evaluator) starts(rows []Row, limit int) (starts []int64, err error) {
	from, last := e.From, e.From-1
	if len(rows) > 0 {
		last = rows[len(rows)-1].Start
		if from == math.MinInt64 {
			from = rows[0].Start
		}
	}
	for at, end := from, e.end(last+1); at < end; {
		if len(starts) == limit {
			return nil, errBuckets()
		}
		var start int64
		start, at = e.around(at)
		starts = append(starts, start)
	}
	return starts, nil
}

// withNeighbors adds the nearest buckets outside the range to those of a sensor, where a gap at its edge needs them.
func (e *Evaluator) withNeighbors(ctx context.Context, devices []string, list []Row, before map[string]int64) ([]Row, error) {
	if e.Fill.mode == fillConstant || e.whole() {
		return list, nil
	}
	sensor := list[0].Sensor
	outside := func(from, to int64) ([]Row, error) {
		other := *e
		other.Sensors, other.From, other.To, other.Fill = []string{sensor}, from, to, Fill{}
		return other.rows(ctx, devices)
	}
	if at, ok := before[sensor]; ok && slices.ContainsFunc(list[0].Values, math.IsNaN) {
		start, end := e.around(at)
		rows, err := outside(start, min(end, e.From))
		if err != nil {
			return nil, err
		}
		list = append(rows, list...)
	}
	if e.Fill.mode != fillLinear || e.To == math.MaxInt64 || !slices.ContainsFunc(list[len(list)-1].Values, math.IsNaN) {
		return list, nil
	}
	next := int64(math.MaxInt64)
	err := Each(ctx, devices, func(ctx context.Context, device string) ([]store.Point, error) {
		return e.reader.Readings(ctx, store.Query{Device: device, Sensor: sensor, From: e.To, To: math.MaxInt64, Limit: 1})
	}, func(_ string, points []store.Point) (int, error) {
		for _, p := range points {
			next = min(next, p.Time)
		}
		return 1, nil
	})
	if err != nil || next == math.MaxInt64 {
		return list, err
	}
	start, end := e.around(next)
	rows, err := outside(max(start, e.To), end)
	return append(list, rows...), err
}

// apply replaces the missing values of one aggregate in the buckets of one sensor.
func (f Fill) apply(list []Row, column int) {
	known := -1 // the last row with a value of its own
	for i, row := range list {
		switch v := &row.Values[column]; {
		case !math.IsNaN(*v):
			for gap := known + 1; f.mode == fillLinear && known >= 0 && gap < i; gap++ {
				from := &list[known]
				part := float64(list[gap].Start-from.Start) / float64(max(1, row.Start-from.Start))
				list[gap].Values[column] = from.Values[column] + (*v-from.Values[column])*part
			}
			known = i
		case f.mode == fillConstant:
			*v = f.constant
		case f.mode == fillPrevious && known >= 0:
			*v = list[known].Values[column]
		}
	}
}
