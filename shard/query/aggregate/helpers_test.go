package aggregate

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/sluice-iot/sluice/shard/query/querymem"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

type reading struct {
	time  int64
	name  string // a telemetry.Key
	value float64
}

type move struct {
	from int64
	site string
}

type testDevice struct {
	readings []reading      // ascending by time and arrival
	rollups  []scan.Summary // of the sensor v
	sites    []move
}

// testCluster spreads devices over shards.
type testCluster struct {
	devices map[string]*testDevice
	shards  uint32
	memory  int64
	visited atomic.Int64 // slices
}

func (c *testCluster) WithShards(_ context.Context, query func(uint32) error) error {
	return query(max(1, c.shards))
}

func (c *testCluster) allowance() *querymem.Allowance {
	return querymem.NewPool(cmp.Or(c.memory, querymem.DefaultBytes), 1).Open()
}

func (c *testCluster) StreamBuckets(ctx context.Context, id telemetry.ShardID, request []byte, use func([]byte) error) error {
	s := testShard{c, id}
	frames, err := (&Shard{Devices: s, Source: s}).Serve(ctx, request, c.allowance())
	for i := 0; i < len(frames) && err == nil; i++ {
		err = use(frames[i])
	}
	return err
}

// query joins all pages.
func (c *testCluster) query(q Query) (all Page, err error) {
	for {
		page, err := Run(context.Background(), c, q, c.allowance())
		all.Rows = append(all.Rows, page.Rows...)
		all.Warnings = append(all.Warnings, page.Warnings...)
		all.Assumptions = append(all.Assumptions, page.Assumptions...)
		if err != nil || !page.More {
			return all, err
		}
		q.After = &page.Rows[len(page.Rows)-1].Position
	}
}

type testShard struct {
	*testCluster
	id telemetry.ShardID
}

func (s testShard) Select(_ context.Context, sel Selection, after string, limit int) (ids []string, _ error) {
	for id := range s.devices {
		if id > after && (sel.IDs == nil || slices.Contains(sel.IDs, id)) && telemetry.ShardOf(id, max(1, s.shards)) == s.id {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids[:min(len(ids), limit)], nil
}

func (s testShard) Sensors(_ context.Context, ids []string, visit func(int, []string, []string, bool)) error {
	for i, id := range ids {
		names := map[string]bool{"v": true}
		numeric := maps.Clone(names)
		for _, r := range s.devices[id].readings {
			names[telemetry.SensorOf(r.name)] = true
			if !telemetry.IsMarked(r.name) {
				numeric[r.name] = true
			}
		}
		visit(i, slices.Sorted(maps.Keys(names)), slices.Sorted(maps.Keys(numeric)), true)
	}
	return nil
}

func (s testShard) Attributes(_ context.Context, ids, names []string, history bool, visit func(int, int64, []string)) error {
	for i, id := range ids {
		sites := append([]move{{math.MinInt64, "home"}}, s.devices[id].sites...)
		if !history {
			sites = sites[len(sites)-1:]
		}
		for _, m := range sites {
			visit(i, m.from, slices.Repeat([]string{m.site}, len(names)))
		}
	}
	return nil
}

// Scan has a slice for every seven hours.
func (s testShard) Scan(_ context.Context, r *scan.Request, visit func(*scan.Slice) error) error {
	for device, id := range r.Devices {
		parts := s.devices[id].parts(r)
		for _, start := range slices.Sorted(maps.Keys(parts)) {
			slice := &scan.Slice{Device: device}
			for _, name := range slices.Sorted(maps.Keys(parts[start])) {
				slice.Series = append(slice.Series, *parts[start][name])
			}
			s.visited.Add(1)
			if err := visit(slice); err != nil {
				return err
			}
		}
	}
	return nil
}

func (d *testDevice) parts(r *scan.Request) map[int64]map[string]*scan.Series {
	parts := map[int64]map[string]*scan.Series{}
	at := func(time int64, name string) *scan.Series {
		start := floor(time, 7*hour)
		if parts[start] == nil {
			parts[start] = map[string]*scan.Series{}
		}
		parts[start][name] = cmp.Or(parts[start][name], &scan.Series{Name: name})
		return parts[start][name]
	}
	for arrival, x := range d.readings {
		if r.From <= x.time && x.time < r.To && r.Selects(x.name) {
			s := at(x.time, x.name)
			s.Times = append(s.Times, x.time)
			s.Values = append(s.Values, x.value)
			s.Received = append(s.Received, int64(arrival))
		}
	}
	for _, x := range d.rollups {
		if start := floor(x.FirstTime, hour); r.Rollups && r.From < start+hour && start < r.To {
			s := at(start, "v")
			s.Summaries = append(s.Summaries, x)
		}
	}
	return parts
}

// hourly returns a device with one value of the sensor v per hour: a number, a text, "bad", or "-" for none.
// Values that are joined by + have the same time.
func hourly(values string) *testDevice {
	d := &testDevice{}
	for i, field := range strings.Fields(values) {
		for word := range strings.SplitSeq(field, "+") {
			key, value := telemetry.Key{Sensor: "v"}, 1.0
			switch _, err := fmt.Sscan(word, &value); {
			case word == "-":
				continue
			case word == "bad":
				key.Status = telemetry.StatusBad
			case err != nil:
				key.IsText, key.Text = true, word
			}
			d.readings = append(d.readings, reading{int64(i) * hour, key.String(), value})
		}
	}
	return d
}

func alone(d *testDevice) *testCluster { return &testCluster{devices: map[string]*testDevice{"d": d}} }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// hours returns a query whose times are given in hours.
func hours(agg string, from, to, step int64) Query {
	return Query{Selection: Selection{Now: 1000 * day}, Funcs: must(ParseFuncs(agg)), From: from * hour, To: to * hour, Step: step * hour, Limit: 1000}
}

func figures(rows []Row) string {
	var list []string
	for _, r := range rows {
		for _, v := range r.Values {
			list = append(list, fmt.Sprintf("%.8g", v))
		}
	}
	return strings.Join(list, " ")
}
