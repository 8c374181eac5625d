package engine

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/storage"

	"github.com/sluice-iot/sluice/shard/query/promql/pushdown"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	second = int64(1000)
	minute = 60 * second
	hour   = 60 * minute
	day    = 24 * hour
	epoch  = 1_772_323_200 * second // 2026-03-01
)

var patient = func() Limits {
	l := DefaultLimits
	l.Timeout = 5 * time.Minute
	return l
}()

func every(interval int64, n int) (times []int64) {
	for i := range int64(n) {
		times = append(times, epoch+i*interval)
	}
	return times
}

func at(expr string, t int64) Query { return Query{Expr: expr, Start: time.UnixMilli(t)} }

func over(expr string, from, to, step int64) Query {
	return Query{Expr: expr, Start: time.UnixMilli(from), End: time.UnixMilli(to), Step: time.Duration(step) * time.Millisecond}
}

func ignore(*promql.Result) error { return nil }

// evaluate returns a vector as sorted "labels value" pairs, and a matrix in Prometheus' notation.
func evaluate(t *testing.T, e *Engine, q Query) (out string) {
	t.Helper()
	if err := e.Evaluate(t.Context(), q, func(r *promql.Result) error { out = describe(r); return nil }); err != nil {
		t.Fatalf("%s: %v", q.Expr, err)
	}
	return out
}

func describe(r *promql.Result) string {
	vector, err := r.Vector()
	if err != nil {
		return r.String()
	}
	var lines []string
	for _, s := range vector {
		lines = append(lines, fmt.Sprint(s.Metric, " ", s.F))
	}
	slices.Sort(lines)
	return strings.Join(lines, "; ")
}

// allReadings is a storage without any pushdown: it returns every reading of a cluster, whatever the hints.
type allReadings struct {
	storage.LabelQuerier
	cluster *memoryCluster
}

func (a allReadings) Querier(_, _ int64) (storage.Querier, error) { return a, nil }

func (a allReadings) Select(context.Context, bool, *storage.SelectHints, ...*labels.Matcher) storage.SeriesSet {
	var list []storage.Series
	for id, stored := range a.cluster.stored {
		s := promql.Series{Metric: labels.FromStrings("__name__", stored[0].Name, "device_id", id)}
		for i, t := range stored[0].Times {
			s.Floats = append(s.Floats, promql.FPoint{T: t / 1000, F: stored[0].Values[i]})
		}
		list = append(list, promql.NewStorageSeries(s))
	}
	slices.SortFunc(list, func(a, b storage.Series) int { return labels.Compare(a.Labels(), b.Labels()) })
	return &listSet{SeriesSet: storage.EmptySeriesSet(), list: append([]storage.Series{nil}, list...)}
}

type listSet struct {
	storage.SeriesSet
	list []storage.Series
}

func (s *listSet) Next() bool         { s.list = s.list[1:]; return len(s.list) > 0 }
func (s *listSet) At() storage.Series { return s.list[0] }

// irregular returns devices with gaps from a second to days. Times are multiples of a second, so they often hit boundaries.
func irregular(r *rand.Rand) (c *memoryCluster, end int64) {
	c = &memoryCluster{}
	gaps := []int64{second, 30 * second, minute, 5 * minute, 6 * minute, hour, 9 * day}[:3+r.IntN(5)]
	for d := range 3 {
		times := []int64{epoch + r.Int64N(10)*minute}
		for range r.IntN(40) {
			times = append(times, times[len(times)-1]+gaps[r.IntN(1+r.IntN(len(gaps)))])
		}
		c.add(fmt.Sprint("d", d), "x", times...)
		end = max(end, times[len(times)-1])
	}
	return c, end
}

func TestPushdownDoesNotChangeResults(t *testing.T) {
	t.Parallel()
	expressions := []string{
		"x", "timestamp(x)", "x offset 7m", "x offset -90s", "x @ end()", "timestamp(x @ start())", "sum(x) - min(x offset 1m)",
		"rate(x[10m])", "count_over_time(x[5m] offset 1m)", "sum_over_time(x[20m:1m])", "max_over_time((x offset 30s)[9m:45s] offset 2m)",
		"increase(x[10m] anchored)", "increase(x[10m] smoothed)", "x smoothed", "absent(x)",
		`count_values("v", x)`, "max_over_time(x[7m])", "min_over_time(x[90s] offset 1m)", "last_over_time(x[1h])",
		"x / on () group_left max(x)", "min(x) - on () group_right x",
		"max_over_time(sum(x)[10m:45s] @ end() offset 1m)", "min_over_time(sum_over_time(count(x)[3m:50s] offset -1m)[7m:2m])",
		"x + (x @ start() - scalar(min(x @ end())))", "sum(count_over_time(x[2m + step()] offset (1m * 2)))", "sum_over_time(sum(x)[10s:1m])",
	}
	nonEmpty := 0
	for seed := range uint64(60) {
		r := rand.New(rand.NewPCG(seed, 1))
		c, end := irregular(r)
		c.unsplit = seed%4 == 0
		e, reference := c.engine(patient), allReadings{storage.NoopQuerier(), c}
		for _, expr := range expressions {
			from, step := epoch+r.Int64N((end-epoch)/minute+10)*minute, []int64{0, 15 * second, minute, 7 * minute, hour}[r.IntN(5)]
			q := over(expr, from, from+step*r.Int64N(30)+r.Int64N(2)*second, step)
			q.Lookback = []time.Duration{time.Minute, 5 * time.Minute, 2 * time.Hour}[r.IntN(3)]
			opts := promql.NewPrometheusQueryOpts(false, q.Lookback, nil)
			plain, err := e.promql.NewInstantQuery(t.Context(), reference, opts, expr, q.Start)
			if step > 0 {
				plain, err = e.promql.NewRangeQuery(t.Context(), reference, opts, expr, q.Start, q.End, q.Step)
			}
			if err != nil {
				t.Fatal(err)
			}
			got, want := evaluate(t, e, q), describe(plain.Exec(t.Context()))
			if got != want {
				t.Fatalf("seed %d, %+v:\n got %s\nwant %s", seed, q, got, want)
			}
			nonEmpty += min(len(got), 1)
		}
	}
	if nonEmpty < 300 {
		t.Errorf("only %d results were not empty", nonEmpty)
	}
}

func TestAdaptiveLookbackIsTheSameInInstantAndRangeQueries(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 2))
		c, end := irregular(r)
		step := []int64{minute, 7 * minute, hour, 11 * hour}[r.IntN(4)]
		from, e := epoch+r.Int64N((end-epoch)/minute+10)*minute, c.engine(patient)
		ranged := map[int64]float64{}
		err := e.Evaluate(t.Context(), over("sum(x)", from, from+20*step, step), func(r *promql.Result) error {
			for _, s := range r.Value.(promql.Matrix) {
				for _, p := range s.Floats {
					ranged[p.T] = p.F
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		for now := from; now <= from+20*step; now += step {
			if got, want := evaluate(t, e, at("sum(x) or vector(0)", now)), fmt.Sprint("{} ", ranged[now]); got != want {
				t.Fatalf("seed %d at %d: the instant query gives %s, the range query %s", seed, now, got, want)
			}
		}
	}
}

func TestSeriesStayVisibleUntilTheyMissTwoReadings(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		times   []int64
		visible int64
	}{
		"every second": {every(second, 100), 5 * minute},
		"hourly":       {every(hour, 20), 150 * minute},
		"daily":        {every(day, 3), 60 * hour},
		"weekly":       {every(7*day, 3), 8 * day},
		"first":        {every(0, 1), 25 * hour},
		"bursts":       {append(every(second, 4), epoch+hour+3*second, epoch+hour+4*second), 150 * minute},
		"old outage":   {append([]int64{epoch - day}, every(second, 9)...), 5 * minute},
	} {
		cluster := &memoryCluster{}
		cluster.add("d", "x", c.times...)
		e, stale := cluster.engine(patient), c.times[len(c.times)-1]+c.visible
		if before, after := evaluate(t, e, at("count(x)", stale-1)), evaluate(t, e, at("count(x)", stale)); before != "{} 1" || after != "" {
			t.Errorf("%s: got %q just before %d ms and %q then, want the series to end there", name, before, c.visible, after)
		}
	}
}

func TestLabels(t *testing.T) {
	t.Parallel()
	c := &memoryCluster{}
	for id, groups := range map[string]string{"a": "north", "b": "pumps, north", "c": ""} {
		c.add(id, "x", epoch)
		c.device(id).Attributes = []pushdown.Attribute{{Key: telemetry.FleetGroup, Value: groups}, {Key: "seq", Value: id + "7", Volatile: true}}
	}
	c.device("a").Attributes = append(c.device("a").Attributes, pushdown.Attribute{Key: "note", Value: strings.Repeat("n", 129)})
	for _, sensor := range []string{"cpu.idle", "Kühlung", "flow rate", "disk{mount=/a~2Cb,site=x}", "odd{b=1,a=2}"} {
		c.add("h", sensor, epoch)
	}
	c.add("spoof", "y", epoch, epoch) // the second value corrects the first
	c.device("h").Attributes = []pushdown.Attribute{{Key: "site", Value: "berlin"}}
	c.device("spoof").Attributes = []pushdown.Attribute{{Key: "__name__", Value: "x"}, {Key: "device_id", Value: "a"}, {Key: "group", Value: "north"}}
	e := c.engine(patient)
	for expr, want := range map[string]string{
		`x{device_id="a"}`:                   `{__name__="x", device_id="a", group="north"} 1`,
		`sum(x)`:                             `{} 3`,
		`sum by (group) (x)`:                 `{group="north"} 1; {group="north,pumps"} 1; {} 1`,
		`count({group="north"})`:             `{} 2`,
		`count(x{group="north,pumps"})`:      `{} 1`,
		`count(x{group=~"north|pumps"})`:     `{} 2`,
		`count(x{group!="pumps"})`:           `{} 2`,
		`count(x{group!~"n.*"})`:             `{} 1`,
		`count(x{group=""})`:                 `{} 1`,
		`count(x{group!=""})`:                `{} 2`,
		`count(x{device_id=~"a|c|none"})`:    `{} 2`,
		`sum by (seq) (x{device_id="c"})`:    `{seq="c7"} 1`,
		`x{seq="c7"} + x`:                    `{device_id="c", seq="c7"} 2`,
		`count(x{note=~"n+"})`:               `{} 1`,
		`cpu.idle + Kühlung + {"flow rate"}`: `{device_id="h", site="berlin"} 3`,
		`disk{mount="/a,b"}`:                 `{__name__="disk", device_id="h", exported_site="berlin", mount="/a,b", site="x"} 1`,
		`count({"odd{b=1,a=2}"})`:            `{} 1`,
		`sum_over_time(y[1m])`:               `{device_id="spoof", exported___name__="x", exported_device_id="a", exported_group="north"} 2`,
	} {
		if got := evaluate(t, e, at(expr, epoch)); got != want {
			t.Errorf("%s:\n got %s\nwant %s", expr, got, want)
		}
	}
	groups, _, err := e.LabelValues(t.Context(), "group", Selection{Since: math.MinInt64})
	if err != nil || !slices.Equal(groups, []string{"north", "pumps"}) {
		t.Errorf("values of group: %q, %v", groups, err)
	}
	if names, _, err := e.LabelNames(t.Context(), Selection{Since: epoch + 1}); err != nil || len(names) > 0 {
		t.Errorf("label names after the latest reading: %q, %v", names, err)
	}
}

func TestAttributeThatChangesDuringAQueryDoesNotSeparateItsOperands(t *testing.T) {
	t.Parallel()
	c := &memoryCluster{}
	c.add("d", "x", epoch)
	c.before = func(context.Context, telemetry.ShardID) error {
		c.device("d").Attributes = []pushdown.Attribute{{Key: "seq", Value: fmt.Sprint(c.requests.Load())}}
		return nil
	}
	if got, want := evaluate(t, c.engine(patient), at(`x{device_id="d"} + x{device_id="d"}`, epoch)), `{device_id="d", seq="1"} 2`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestRequestsArePerShard(t *testing.T) {
	t.Parallel()
	c := &memoryCluster{}
	for i := range 300 {
		c.add(fmt.Sprint("d", i), "x", every(minute, 20)...)
	}
	for _, sensor := range []string{"l1", "l2", "l3", "l4", "l5", "l6"} { // four fill a response
		c.add("long", sensor, every(second, 100_000)...)
	}
	for i := range 300 { // several pages of labels
		c.add(fmt.Sprint("wordy", i), "w", epoch)
		c.device(fmt.Sprint("wordy", i)).Attributes = []pushdown.Attribute{{Key: "note", Value: strings.Repeat("n", 16_000)}}
	}
	for _, want := range []struct {
		query           Query
		result          string
		requests, scans int64
		unsplitRequests int64
	}{
		{at("sum(x)", epoch+20*minute), "{} 6000", testShards, 0, testShards},
		{at("sum(x)", epoch+10*minute), "{} 3300", testShards, testShards, 2 * testShards},
		{at("sum(x + x offset 1m - x offset 12m)", epoch+14*minute), "{} 7800", testShards, 2 * testShards, 6 * testShards},
		{at(`sum(x{device_id="d7"})`, epoch+10*minute), "{} 11", 1, 1, 2},
		{at(`count_over_time(l1{device_id="long"}[2d])`, epoch+2*day-1), `{device_id="long"} 100000`, 1, 1, 2},
		{at(`sum(last_over_time({device_id="long"}[2d]))`, epoch+2*day-1), "{} 600000", 1, 1, 3},
		{at(`count(w{note!=""})`, epoch), "{} 300", testShards, 0, 2 * testShards},
	} {
		c.unsplit = true
		got := evaluate(t, c.engine(patient), want.query)
		if requests := c.requests.Swap(0); got != want.result || requests != want.unsplitRequests {
			t.Errorf("%s, unsplit: got %s from %d requests, want %s and %d", want.query.Expr, got, requests, want.result, want.unsplitRequests)
		}
		c.unsplit = false
		c.scans.Store(0)
		got = evaluate(t, c.engine(patient), want.query)
		if requests, scans := c.requests.Swap(0), c.scans.Load(); got != want.result || requests != want.requests || scans != want.scans {
			t.Errorf("%s: got %s from %d requests and %d scans, want %s, %d and %d", want.query.Expr, got, requests, scans, want.result, want.requests, want.scans)
		}
	}
}

func TestLimitsAndFailures(t *testing.T) {
	t.Parallel()
	c := &memoryCluster{}
	for i := range 10 {
		c.add(fmt.Sprint("d", i), "x", every(second, 600)...)
	}
	limits := patient
	limits.Series, limits.Samples, limits.EngineSamples = 15, 1000, 500
	e := c.engine(limits)
	for q, want := range map[Query]string{
		at("rate(x[10m]) + delta(x[10m])", epoch+10*minute): "loads more than 1000 samples",
		at("x[70s]", epoch+5*minute):                        "more than 500 samples in memory",
		at("1 + info(x)", epoch):                            `1:5: parse error: function "info" is not enabled`,
		at(`label_replace(none, "a", "", "a", "(")`, epoch): "invalid regular expression",
		at(`x{device_id="d1"}[1h]`, epoch+hour/2):           "more than 500 samples in memory",
		at("sum_over_time(vector(1)[1y:1s])", 0):            "more than 500 samples in memory",
		at("sum(x", epoch):                                  "1:6: parse error: unclosed left parenthesis",
		at("1 +\n rate(x)", epoch):                          "2:7: parse error: expected type range vector",
		over("x[1m]", epoch, epoch+minute, second):          "invalid expression type",
	} {
		if err := e.Evaluate(t.Context(), q, ignore); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", q.Expr, err, want)
		}
	}
	evaluate(t, e, over("x", epoch, epoch+10*minute, minute)) // 6,000 readings, of which the shards send 110

	for expr, want := range map[string]string{"x + x": "more than 15 series", "rate(x[5m])": "loads more than 1000 samples"} {
		c.unsplit = true
		if err := e.Evaluate(t.Context(), at(expr, epoch+10*minute), ignore); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s, unsplit: got %v, want %q", expr, err, want)
		}
		c.unsplit = false
		evaluate(t, e, at(expr, epoch+10*minute))
	}

	c.before = func(_ context.Context, id telemetry.ShardID) error {
		return map[telemetry.ShardID]error{1: store.ErrUnavailable}[id]
	}
	if err := e.Evaluate(t.Context(), at("sum(x) or vector(0)", epoch), ignore); !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("without shard 1: %v", err)
	}
	if _, _, err := e.LabelNames(t.Context(), Selection{}); !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("label names without shard 1: %v", err)
	}
}

func TestQueueIsBoundedAndWaitingCountsTowardsTheTimeout(t *testing.T) {
	t.Parallel()
	limits := patient
	limits.Running = 1
	for queued, want := range []error{ErrBusy, ErrTimeout} {
		limits.Queued = queued
		e := (&memoryCluster{}).engine(limits)
		err := e.Evaluate(t.Context(), at("1", epoch), func(*promql.Result) error {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
			defer cancel()
			return e.Evaluate(ctx, at("2", epoch), ignore)
		})
		if !errors.Is(err, want) {
			t.Errorf("with a queue of %d: got %v, want %v", queued, err, want)
		}
		evaluate(t, e, at("3", epoch))
	}
}

func TestVersionIsThatOfTheModule(t *testing.T) {
	mod, err := os.ReadFile("../../../../go.mod")
	if want := "github.com/prometheus/prometheus v0." + strings.Replace(Version, ".", "", 1); err != nil || !strings.Contains(string(mod), want) {
		t.Errorf("go.mod lacks %s: update Version (%v)", want, err)
	}
}
