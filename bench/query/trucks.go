package main

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// The trucks imitate the iot use case of the Time Series Benchmark Suite (TSBS): two measurements with the same five
// tags, and points that are missing, incomplete or out of order.
const (
	truckCount     = 4000
	truckInterval  = 10 * time.Second
	truckBodyLines = 10_000
	truckDecimals  = 5
	truckWritePath = "/write?db=benchmark&device_tag=name&attribute_tags=fleet,driver,model,device_version"
)

// truckField is a bounded random walk, in units of its last decimal.
type truckField struct {
	name      string
	max, step int64
	decimals  uint8
	suffix    string
}

var truckMeasurements = map[string][]truckField{
	"readings": {
		{name: "load_capacity", max: 5000}, {name: "fuel_capacity", max: 300}, {name: "nominal_fuel_consumption", max: 19},
		{name: "latitude", max: 90e5, step: 500, decimals: 5}, {name: "longitude", max: 180e5, step: 500, decimals: 5},
		{name: "elevation", max: 5000, step: 10}, {name: "velocity", max: 100, step: 10}, {name: "heading", max: 360, step: 5},
		{name: "grade", max: 100, step: 5}, {name: "fuel_consumption", max: 500, step: 50, decimals: 1},
	},
	"diagnostics": {
		{name: "load_capacity", max: 5000}, {name: "fuel_capacity", max: 300}, {name: "nominal_fuel_consumption", max: 19},
		{name: "fuel_state", max: 10, step: 1, decimals: 1}, {name: "current_load", max: 5000}, {name: "status", max: 5, step: 1, suffix: "i"},
	},
}

// truckSeries is one measurement of one truck.
type truckSeries struct {
	measurement string
	tags        []string
	values      []int64
}

// truckLoad generates the same lines in every run.
type truckLoad struct {
	rng    *rand.Rand
	series []truckSeries
	values int64 // generated so far
	sum    int64 // of these values, times 10^truckDecimals
}

func newTruckLoad() *truckLoad {
	l := &truckLoad{rng: rand.New(rand.NewPCG(1, 2))}
	pick := func(values ...string) string { return values[l.rng.IntN(len(values))] }
	tags := make([][]string, truckCount)
	for i := range tags {
		tags[i] = []string{
			fmt.Sprint("name=truck_", i),
			"fleet=" + pick("East", "West", "North", "South"),
			"driver=" + pick("Alice", "Bruno", "Chen", "Dagmar", "Emeka", "Farid"),
			"model=" + pick("A-100", "B-2000", "C-3"),
			"device_version=" + pick("v1.0", "v1.5", "v2.0", "v2.3"),
		}
	}
	for _, measurement := range []string{"readings", "diagnostics"} {
		for i := range tags {
			s := truckSeries{measurement: measurement, tags: tags[i]}
			for _, f := range truckMeasurements[measurement] {
				s.values = append(s.values, l.rng.Int64N(f.max))
			}
			l.series = append(l.series, s)
		}
	}
	return l
}

// bodies passes the requests of so many reports per truck to send. A tenth of the points is missing, and a tenth is
// delayed until the end of the next report.
func (l *truckLoad) bodies(reports int, send func([]byte)) {
	type point struct {
		series *truckSeries
		at     time.Time
	}
	var body []byte
	var delayed []point
	lines := 0
	for report := range reports {
		at := time.Date(2016, 1, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(report) * truckInterval)
		var due, later []point
		for i := range l.series {
			if fate := l.rng.IntN(10); fate == 1 {
				later = append(later, point{&l.series[i], at})
			} else if fate > 1 {
				due = append(due, point{&l.series[i], at})
			}
		}
		for _, p := range append(due, delayed...) {
			body = l.appendLine(body, p.series, p.at)
			if lines++; lines%truckBodyLines == 0 {
				send(body)
				body = make([]byte, 0, cap(body))
			}
		}
		delayed = later
	}
	send(body)
}

// appendLine omits a field from one line in ten, and a descriptive tag from one in a hundred.
func (l *truckLoad) appendLine(b []byte, s *truckSeries, at time.Time) []byte {
	omittedTag := 1 + l.rng.IntN(100*(len(s.tags)-1))
	omittedField := l.rng.IntN(10 * len(s.values))
	b = append(b, s.measurement...)
	for i, tag := range s.tags {
		if i != omittedTag {
			b = append(append(b, ','), tag...)
		}
	}
	separator := byte(' ')
	for i, f := range truckMeasurements[s.measurement] {
		if i == omittedField {
			continue
		}
		s.values[i] = min(max(s.values[i]+l.rng.Int64N(2*f.step+1)-f.step, 0), f.max)
		b = append(append(append(b, separator), f.name...), '=')
		b = append(telemetry.AppendDecimal(b, s.values[i], f.decimals), f.suffix...)
		separator = ','
		l.values++
		l.sum += s.values[i] * int64(math.Pow10(truckDecimals-int(f.decimals)))
	}
	return append(strconv.AppendInt(append(b, ' '), at.UnixNano(), 10), '\n')
}
