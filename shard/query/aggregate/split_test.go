package aggregate

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/telemetry"
)

// randomFleet has two counters per device, with dips, gaps, equal times and bad values. Devices move.
func randomFleet(random *rand.Rand) map[string]*testDevice {
	fleet := map[string]*testDevice{}
	for n := range 1 + random.IntN(9) {
		d, level := &testDevice{}, 1000
		for at := random.Int64N(20); at < 60; at += random.Int64N(1 + random.Int64N(7)) {
			key := telemetry.Key{Sensor: []string{"v", "w"}[random.IntN(2)]}
			if random.IntN(8) == 0 {
				key.Status = telemetry.StatusBad
			}
			level += 1 + random.IntN(3)
			d.readings = append(d.readings, reading{at * hour, key.String(), float64(level - random.IntN(6))})
		}
		for at := random.Int64N(30); at < 60; at += 1 + random.Int64N(40) {
			d.sites = append(d.sites, move{at * hour, fmt.Sprint("site", random.IntN(3))})
		}
		fleet[fmt.Sprint("d", n)] = d
	}
	return fleet
}

func randomQuery(random *rand.Rand) Query {
	aggs := strings.Fields("count sum min max p100 increase integral duration:>1030")[:4+random.IntN(5)]
	random.Shuffle(len(aggs), func(i, k int) { aggs[i], aggs[k] = aggs[k], aggs[i] })
	from := random.Int64N(40)
	q := hours(strings.Join(aggs, ","), from, from+1+random.Int64N(40), random.Int64N(6))
	q.Limit, q.MaxHold = 1+random.IntN(40), random.Int64N(4)*hour
	q.Rank, q.Lowest = max(0, random.IntN(8)-4), random.IntN(2) == 0
	if q.Grouped = random.IntN(2) == 0; q.Grouped {
		q.By, q.Historical = []string{"site"}, random.IntN(2) == 0
	}
	return q
}

// reference computes buckets hour by hour.
type reference struct {
	Query
	buckets map[Position]map[string]float64
}

func (r *reference) bucket(id string, d *testDevice, sensor string, at int64) map[string]float64 {
	if at < r.From {
		return map[string]float64{}
	}
	p := Position{id, r.From, sensor}
	if r.Step > 0 {
		p.Start = at - at%r.Step
	}
	for _, m := range append([]move{{0, "home"}}, d.sites...) {
		if r.Grouped && (!r.Historical || m.from <= at) {
			p.Owner = m.site + "\x00\x00"
		}
	}
	if r.buckets[p] == nil {
		r.buckets[p] = map[string]float64{"count": 0, "integral": 0, "duration:>1030": 0}
	}
	return r.buckets[p]
}

// expiry returns the end of the value that a sensor reported at a time. The series are too short for the rule of 16 gaps.
func (r *reference) expiry(d *testDevice, sensor string, at int64) int64 {
	if r.MaxHold > 0 {
		return at + r.MaxHold
	}
	var previous reading
	var interval int64
	steady, repeated, next := 0, false, r.Now
	for _, x := range d.readings {
		if telemetry.SensorOf(x.name) != sensor || x.time == previous.time {
			continue
		}
		if x.time > at {
			next = x.time
			break
		}
		gap := x.time - previous.time
		if similar(gap, interval) {
			steady++
			repeated = repeated || x.name == previous.name && (x.name != sensor || x.value == previous.value)
		} else {
			steady, repeated = 1, false
		}
		previous, interval = x, gap
	}
	if steady >= 3 && repeated && next-at > 3*interval {
		return at + interval
	}
	return math.MaxInt64
}

func (r *reference) addSeries(id string, d *testDevice, sensor string) {
	var inForce reading
	highest := 0.0
	for at := int64(0); at < r.To; at += hour {
		for _, x := range d.readings {
			if x.time != at || telemetry.SensorOf(x.name) != sensor {
				continue
			}
			if inForce = x; x.name == sensor {
				b := r.bucket(id, d, sensor, at)
				b["count"]++
				b["sum"] += x.value
				b["min"], b["max"] = min(cmp.Or(b["min"], x.value), x.value), max(b["max"], x.value)
				b["p100"] = b["max"]
				b["increase"] += max(0, x.value-cmp.Or(highest, x.value))
				highest = max(highest, x.value)
			}
		}
		if r.Holds() && inForce.name == sensor && at < r.expiry(d, sensor, inForce.time) {
			b := r.bucket(id, d, sensor, at)
			if b["integral"] += inForce.value; inForce.value > 1030 {
				b["duration:>1030"] += 3600
			}
		}
	}
}

func referenceRows(q Query, fleet map[string]*testDevice) (rows []Row) {
	r := &reference{q, map[Position]map[string]float64{}}
	for id, d := range fleet {
		r.addSeries(id, d, "v")
		r.addSeries(id, d, "w")
	}
	for p, b := range r.buckets {
		row := Row{Position: p, Time: p.Start}
		for _, f := range q.Funcs {
			v, known := b[f.Name]
			row.Values = append(row.Values, knownIf(known, v))
		}
		rows = append(rows, row)
	}
	slices.SortFunc(rows, func(a, b Row) int { return a.compare(&b.Position) })
	if q.Rank == 0 {
		return rows
	}
	rows = slices.DeleteFunc(rows, func(r Row) bool { return math.IsNaN(r.Values[0]) })
	sign := map[bool]int{true: 1, false: -1}[q.Lowest]
	slices.SortStableFunc(rows, func(a, b Row) int {
		return cmp.Or(a.compareBucket(&b.Position), sign*cmp.Compare(a.Values[0], b.Values[0]))
	})
	taken := map[Position]int{}
	return slices.DeleteFunc(rows, func(r Row) bool {
		r.Owner = ""
		taken[r.Position]++
		return taken[r.Position] > q.Rank
	})
}

func requireRows(t *testing.T, seed uint64, q Query, got, want []Row) {
	t.Helper()
	same := func(x, y float64) bool { return math.Abs(x-y) < 1e-6 || math.IsNaN(x) && math.IsNaN(y) }
	for i := range max(len(got), len(want)) {
		if i >= len(got) || i >= len(want) || got[i].Position != want[i].Position || !slices.EqualFunc(got[i].Values, want[i].Values, same) {
			t.Fatalf("seed %d, %+v\nrow %d is %v, want %v", seed, q, i, got[i:min(i+1, len(got))], want[i:min(i+1, len(want))])
		}
	}
}

func TestSplitResultsEqualTheReference(t *testing.T) {
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		fleet, q := randomFleet(random), randomQuery(random)
		split := &testCluster{devices: fleet, shards: 1 + random.Uint32N(7)}
		requireRows(t, seed, q, must(split.query(q)).Rows, referenceRows(q, fleet))

		if q.Fill.Mode = fillMode(1 + random.IntN(4)); q.Fill.Mode == fillLinear {
			q.Rank = 0 // rounding would decide ties
		}
		q.Limit += 10
		got := must(split.query(q)).Rows
		q.Limit = 100_000
		requireRows(t, seed, q, got, must((&testCluster{devices: fleet}).query(q)).Rows)
	}
}

func uniformFleet(devices int) *testCluster {
	c := &testCluster{devices: map[string]*testDevice{}, shards: 4}
	for n := range devices {
		id := fmt.Sprint("d", n)
		c.devices[id] = &testDevice{readings: []reading{{0, "v", 1}}, sites: []move{{0, id}}}
	}
	return c
}

func TestMemoryAndWorkFollowThePage(t *testing.T) {
	const devices = 10_000
	c, q := uniformFleet(devices), hours("avg", 0, 1, 1)
	if rows := must(c.query(q)).Rows; len(rows) != devices || c.visited.Load() > devices*3/2 {
		t.Errorf("%d rows took %d visits, want about %d of each", len(rows), c.visited.Load(), devices)
	}
	c.memory, q.Limit = 200<<10, 50
	grouped, ranked := q, q
	grouped.Grouped, grouped.By = true, []string{"site"}
	ranked.Rank = 50
	for _, q := range []Query{grouped, ranked} {
		if page, err := Run(t.Context(), c, q, c.allowance()); err != nil || len(page.Rows) != 50 {
			t.Errorf("%+v: %d rows, %v; want 50", q, len(page.Rows), err)
		}
	}
	grouped.Limit = devices
	if _, err := c.query(grouped); !IsRefusal(err) {
		t.Errorf("a page beyond the memory limit: %v, want a refusal", err)
	}
}

func TestOneDeviceDoesNotBreakTheFleet(t *testing.T) {
	inventor := &testDevice{}
	for n := range 6000 {
		inventor.readings = append(inventor.readings, reading{0, fmt.Sprint("x", n), 1})
	}
	for name, c := range map[string]struct {
		device  *testDevice
		from    int64
		warning string
	}{
		"invented names": {inventor, 0, "omitted device odd"},
		"clock behind":   {&testDevice{readings: []reading{{-30_000 * day, "v", 1}, {0, "v", 1}}}, math.MinInt64, "omitted device odd"},
		"clock ahead":    {&testDevice{readings: []reading{{0, "v", 1}, {30_000 * day, "v", 1}}}, 0, ""},
	} {
		cluster, q := uniformFleet(5), hours("twa", 0, 0, 1)
		cluster.devices["odd"] = c.device
		q.From, q.To, q.Now = c.from, 40_000*day, 100*hour
		q.Grouped, q.Fill = true, Fill{Mode: fillPrevious}
		ranking := q
		ranking.Grouped, ranking.Rank = false, 1
		for _, strict := range []Query{q, ranking} {
			if _, err := cluster.query(strict); IsRefusal(err) != (c.warning != "") {
				t.Errorf("%s, rank %d: got %v, want a refusal exactly if a device is omitted", name, strict.Rank, err)
			}
		}
		q.Partial = true
		page, err := cluster.query(q)
		warnings := strings.Join(page.Warnings, ";")
		if err != nil || strings.Count(figures(page.Rows), "1") != 100 || !strings.Contains(warnings, c.warning) || c.warning == "" && warnings != "" {
			t.Errorf("%s: %d rows, %q, %v; want 100 hours and %q", name, len(page.Rows), warnings, err, c.warning)
		}
	}
}

func TestUnknownHistoryIsAGroupWithAWarning(t *testing.T) {
	d, q := hourly("1 2 4"), hours("sum", 0, 3, 0)
	d.sites = []move{{0, attributes.Unknown}, {2 * hour, "oslo"}}
	q.Grouped, q.By, q.Historical = true, []string{"site"}, true
	page := must(alone(d).query(q))
	if figures(page.Rows) != "3 4" || GroupValues(page.Rows[0].Owner)[0] != attributes.Unknown || len(page.Warnings) != 1 {
		t.Errorf("got %+v, want 3 in the unknown group, 4 in the other, and a warning", page)
	}
}

func TestParsedFuncsCanBeEvaluated(t *testing.T) {
	parts := rapid.SampledFrom(strings.Fields("avg count twa increase integral p p1 00 . 9 e9 - , , share: duration: : > = < on NaN %2C \x00"))
	rapid.Check(t, func(rt *rapid.T) {
		list := strings.Join(rapid.SliceOfN(parts, 0, 5).Draw(rt, "parts"), "")
		if _, err := ParseFuncs(list); err != nil {
			if !strings.Contains(err.Error(), "(item ") && !strings.Contains(err.Error(), "duplicate") {
				rt.Fatalf("%q: the error has no position: %v", list, err)
			}
			return
		}
		page, err := alone(hourly("3")).query(hours(list, 0, 24, 0))
		if err != nil || len(page.Rows[0].Values) != strings.Count(list, ",")+1 || math.IsNaN(page.Rows[0].Values[0]) {
			rt.Fatalf("%q: %v, %v", list, page, err)
		}
	})
}

func FuzzFrames(f *testing.F) {
	q := hours("p50,share:on", 0, 1, 1)
	f.Add(encodeColumn(&groupColumn{present: true, column: column{cells: []cell{{lists: &cellLists{values: []float64{1}}}}}})[1:])
	f.Fuzz(func(t *testing.T, frame []byte) {
		for d, rows := newRowDecoder(&q, frame), 0; d.next(); rows++ {
			if rows > len(frame) {
				t.Fatal("the decoder does not advance")
			}
		}
		if c, err := decodeColumn(frame); err == nil {
			newRowMaker(&q, &outcome{}, func(*Row) error { return nil }).addGroups([]*groupColumn{c})
		}
	})
}
