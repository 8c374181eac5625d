package engine

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/sluice-iot/sluice/shard/query/promql/partial"
	"github.com/sluice-iot/sluice/shard/query/promql/pushdown"
	"github.com/sluice-iot/sluice/shard/query/querymem"
)

// untidyFleet has gaps, equal times, equal and special values, and devices that lack a site or a sensor.
func untidyFleet(r *rand.Rand) *memoryCluster {
	c := &memoryCluster{}
	special := []float64{math.NaN(), math.Inf(1), math.Inf(-1)}
	value := func(int) float64 {
		if r.IntN(40) == 0 {
			return special[r.IntN(len(special))]
		}
		return float64(1 + r.IntN(6))
	}
	for d := range 12 {
		id := fmt.Sprint("d", d)
		c.device(id).Attributes = []pushdown.Attribute{{Key: "model", Value: fmt.Sprint(d % 2)}, {Key: "site", Value: strings.Repeat("s", r.IntN(4))}}
		for _, sensor := range []string{"x", "Kühl.y", "z{le=1}", "z{le=+Inf}"}[:1+r.IntN(4)] {
			times := []int64{epoch + r.Int64N(20)*minute}
			for range r.IntN(30) {
				times = append(times, times[len(times)-1]+[]int64{0, 30, 60, 60, 60, 60, 90, 900}[r.IntN(8)]*second)
			}
			c.addValues(id, sensor, times, value)
		}
	}
	return c
}

// randomExpr returns an expression whose value depends neither on rounding nor on the choice between equal values.
func randomExpr(r *rand.Rand, depth int) string {
	pick := func(list ...string) string { return list[r.IntN(len(list))] }
	modifier := pick("", "", "", "", " offset 7m", " offset -90s", " @ end()", " @ start() offset 1m")
	if depth == 0 {
		selector := pick("x", "x", "Kühl.y", "z", `x{site="s"}`, `x{device_id=~"d1|d2"}`, `{__name__=~"x|z"}`)
		return fmt.Sprintf(pick("%s%s", "%s%s", "%s%s", "sum_over_time(%s[5m]%s)", "max_over_time(%s[4m]%s)", "min_over_time(%s[10m]%s)",
			"changes(%s[9m] anchored%s)"), selector, modifier)
	}
	grouping := pick("", "by (site)", "by (site, le)", "by (device_id)", "by (__name__)", "without (device_id)", "without (le, model)")
	template := pick(
		"sum G (A)", "count G (A)", "min G (A)", "max G (A)", "group G (A)", "quantile G (1/4, A)", "quantile G (2, A)",
		"floor(0.013 + 8 * avg G (A))", "floor(0.013 + 8 * stddev G (A))", "floor(0.013 + 8 * stdvar G (A))",
		`count_values G ("v", A + 0)`, `count_values G ("device_id", A + 0)`, "sum G (topk G (3, A))", "sum G (bottomk G (2, A))",
		"count G (limitk G (2, A))", "limit_ratio(0.5, A)", "sum(topk(time() / 60 % 3, A))",
		"A > 2", "-A", "A * -2", "A + B", "A or B", "A unless B", "A and on (site) B", "A or vector(0)", "A > bool on (device_id, le) B",
		"A - on (site) group_left max by (site) (B)", "count(B) * on () group_right () A", "A > scalar(min(B))", "clamp_max(A, scalar(count(B)))",
		"A + ignoring (device_id) B", "A and on () minute() > 20", "absent(A)", "timestamp(A) % 64", "floor(histogram_quantile(0.5, A))",
		`label_replace(A, "site", "$1", "device_id", "(..).*")`, `label_join(A, "device_id", "", "site", "device_id")`,
		"max_over_time(A[6m:50s]M)", "count_over_time(A[40s:]M)", "absent_over_time(A[3m:1m]M)", `absent_over_time(x{device_id="d3"}[2m]M)`,
	)
	first, second := "("+randomExpr(r, depth-1)+")", "("+randomExpr(r, r.IntN(depth))+")"
	if strings.Contains(first, "@") { // Prometheus misplaces @ within a shifted subquery that starts with the query
		modifier = ""
	}
	return strings.NewReplacer("A", first, "B", second, "G", grouping, "M", modifier).Replace(template)
}

// matrixOf returns the result of any numeric query.
func matrixOf(t testing.TB, e *Engine, q Query) (matrix promql.Matrix, warnings []string, err error) {
	err = e.Evaluate(t.Context(), q, func(r *promql.Result) error {
		matrix = copyMatrix(r.Value)
		warnings, _ = r.Warnings.AsStrings(q.Expr, 0, 0)
		return nil
	})
	return matrix, warnings, err
}

func sameMatrix(a, b promql.Matrix) bool {
	return slices.EqualFunc(a, b, func(a, b promql.Series) bool {
		return labels.Equal(a.Metric, b.Metric) && slices.EqualFunc(a.Floats, b.Floats, func(a, b promql.FPoint) bool {
			return a.T == b.T && (cmp.Compare(a.F, b.F) == 0 || math.Abs(a.F/b.F-1) < 1e-12)
		})
	})
}

func TestSplitAndUnsplitResultsAreEqual(t *testing.T) {
	t.Parallel()
	const seeds, queries = 15, 40
	nonEmpty := 0
	for seed := range uint64(seeds) {
		r := rand.New(rand.NewPCG(seed, 4))
		c := untidyFleet(r)
		e := c.engine(patient)
		c.worker.batchSeries = 1 + r.IntN(6)
		for range queries {
			from, step := epoch+r.Int64N(60)*minute, []int64{0, 15 * second, minute, 7 * minute}[r.IntN(4)]
			q := over(randomExpr(r, 1+r.IntN(3)), from, from+step*r.Int64N(12)+r.Int64N(2)*second, step)
			q.Lookback = []time.Duration{0, 0, time.Minute, time.Hour}[r.IntN(4)]
			c.unsplit = true
			want, _, wantErr := matrixOf(t, e, q)
			c.unsplit = false
			got, _, err := matrixOf(t, e, q)
			if wantErr != nil && strings.Contains(wantErr.Error(), "found duplicate series") && err == nil {
				continue // Prometheus reports duplicates without a partner only if another device has one
			}
			if (err == nil) != (wantErr == nil) || errors.As(err, new(*InvalidError)) || !sameMatrix(got, want) {
				t.Fatalf("seed %d, %+v:\n got %.300s, %v\nwant %.300s, %v", seed, q, got, err, want, wantErr)
			}
			nonEmpty += min(len(got), 1)
		}
	}
	if nonEmpty < seeds*queries/2 {
		t.Errorf("only %d results were not empty", nonEmpty)
	}
}

// These expressions have gone wrong in other sharded engines, or are hard to print for a shard.
func TestUnusualExpressionsSurviveSplitting(t *testing.T) {
	t.Parallel()
	c := regularFleet(8, 20)
	for _, sensor := range []string{"inf", "sum", "on", "1.5", "h{le=1}", "h{le=+Inf}"} {
		c.add("odd", sensor, every(minute, 20)...)
	}
	e := c.engine(patient)
	for _, expr := range []string{
		"avg(x) by (site)[10m:5m]", "(x > 3)[10m:5m]", "(x[3m])", "x anchored or x",
		"avg by (model) (rate(x[5m]) * on (site) group_left (model) avg by (site, model) (x))",
		`sum(absent_over_time(x{site="2"}[1h:1m])) or count_values without (job) ("value", absent({series="7"}))`,
		"histogram_quantile(0.4, sum by (le) (rate(h[5m])))", "quantile without (__name__) (--pi(), x)",
		`{"inf"} + {"sum"} + {"on"} + {"1.5"}`, `sum by ("a b", "1", ".5", "by") (x{"a.b"!='"\\', "1"=""})`,
		`sum by ("inf", "NaN", "without") (x)`, `x + ignoring ("nan") group_left ("Inf") x`,
		"-2 ^ x + (-2) ^ x - - x", "x * 1e-300 < +Inf != NaN", "x offset (1m) + 3", "x offset -(1m + 1s) * 2", "x * 1ms", "Inf ^ x",
		`count_values("__name__", x)`, `count_values without (v) ("v", x)`, "sum by (site, site) (x)",
		`topk(scalar(count(label_replace(x, "a", "", "", ""))), x)`,
	} {
		c.unsplit = true
		want, _, wantErr := matrixOf(t, e, at(expr, epoch+15*minute))
		c.unsplit = false
		if got, _, err := matrixOf(t, e, at(expr, epoch+15*minute)); len(want) == 0 || !sameMatrix(got, want) {
			t.Errorf("%s:\n got %.200s, %v\nwant %.200s, %v", expr, got, err, want, wantErr)
		}
	}
}

// regularFleet has four sites, and a reading per minute whose value is the number of the device.
func regularFleet(devices, readings int) *memoryCluster {
	c, times := &memoryCluster{}, every(minute, readings)
	for n := range devices {
		d := n * 7919 % devices
		id := fmt.Sprintf("d%06d", n)
		c.addValues(id, "x", times, func(int) float64 { return float64(d) })
		c.device(id).Attributes = []pushdown.Attribute{{Key: "model", Value: "m1"}, {Key: "site", Value: fmt.Sprint(d % 4)}}
	}
	return c
}

func TestMemoryAndTrafficFollowTheResult(t *testing.T) {
	t.Parallel()
	c, limits := regularFleet(3000, 3), patient
	limits.Series, limits.Samples, limits.EngineSamples, limits.Bytes = 100, 100, 500, 300<<10
	e := c.engine(limits)
	c.worker.batchSeries = 16
	for expr, want := range map[string]float64{
		"max(avg by (site) (x))":                             1501,
		"stdvar(x % 2)":                                      0.25,
		`max(count_values("v", x % 3))`:                      1000,
		"sum(topk by (site) (1, x))":                         2996 + 2997 + 2998 + 2999,
		"count(limitk(5, x))":                                5,
		"x > 2998":                                           2999,
		"sum(rate(x[5m]) + (x + 1) / (x + 1))":               3000,
		"count(x > scalar(avg(x)))":                          1500,
		"count(x == on (site) group_left max by (site) (x))": 4,
		"x and topk(1, max_over_time(x[5m] @ end()))":        2999,
		"max_over_time(count(x)[2m:1m])":                     3000,
		"count(sum without (model) (x))":                     3000,
		"absent(x) or absent_over_time(x[1h]) or vector(7)":  7,
		"avg(x * 0 + 1e308)":                                 1e308,
	} {
		got, _, err := matrixOf(t, e, over(expr, epoch+minute, epoch+2*minute, minute))
		if bytes := c.responseBytes.Swap(0); err != nil || len(got) != 1 || !(math.Abs(got[0].Floats[1].F/want-1) < 1e-12) || bytes > 4000 {
			t.Errorf("%s: got %.200s, %v from %d bytes, want %v", expr, got, err, bytes, want)
		}
	}
	if got := evaluate(t, e, at("quantile(0.5, x)", epoch+2*minute)); got != "{} 1499.5" {
		t.Errorf("the median is %s, want 1499.5", got)
	}
}

func TestTopkIsOrderedAndLabelsBreakTies(t *testing.T) {
	t.Parallel()
	e := regularFleet(100, 1).engine(patient)
	var got []string
	err := e.Evaluate(t.Context(), at(`topk(3, x{device_id="d000050"} or x * 0)`, epoch), func(r *promql.Result) error {
		for _, s := range r.Value.(promql.Vector) {
			got = append(got, s.Metric.Get("device_id"))
		}
		slices.Sort(got[1:])
		return nil
	})
	if want := []string{"d000050", "d000000", "d000001"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
}

// FuzzShardMessages checks that no request or frame causes a panic while it is decoded.
func FuzzShardMessages(f *testing.F) {
	g := partial.Grid{Start: 10, End: 50, Step: 10}
	s := promql.Series{Metric: labels.FromStrings("a", "b"), Floats: []promql.FPoint{{T: 10, F: 1}, {T: 30, F: 2}}}
	one := &parser.NumberLiteral{Val: 1}
	kinds := []*parser.AggregateExpr{nil, {Op: parser.AVG, Without: true}, {Op: parser.TOPK, Param: one}, {Op: parser.QUANTILE, Param: one}}
	f.Add((&fragment{expr: "x", grid: g, named: []string{"a"}, inputs: map[string]promql.Matrix{"i": {s}}}).encode())
	for _, kind := range kinds {
		result, frames := partial.New(kind, g), partial.Frames{Kind: frameRecords}
		result.Add(s)
		result.Encode(&frames)
		for n := range len(frames.All()[0]) + 1 {
			f.Add(frames.All()[0][:n])
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		decodeFragment(b)
		v := evaluator{limits: patient}.newEvaluation(querymem.NewPool(patient.Bytes, 1).Open(), 0, nil)
		for _, kind := range kinds {
			if result := partial.New(kind, g); v.receive(t.Context(), result, b) == nil {
				result.Matrix()
			}
		}
	})
}

// BenchmarkFleet measures everything but the store, on 20,000 devices with 60 readings each.
func BenchmarkFleet(b *testing.B) {
	const devices, end = 20_000, epoch + 59*minute
	e := regularFleet(devices, 60).engine(patient)
	for name, q := range map[string]Query{
		"current avg":     at("avg by (site) (x)", end),
		"current topk":    at("topk(10, x)", end),
		"ranged avg":      over("avg by (site) (x)", epoch, end, minute),
		"ranged topk":     over("topk(10, x)", epoch, end, minute),
		"topk of maxima":  at("topk(10, max_over_time(x[1h]))", end),
		"avg of averages": over("avg by (site) (avg_over_time(x[5m]))", epoch, end, 5*minute),
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if err := e.Evaluate(b.Context(), q, ignore); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N*devices), "ns/series")
		})
	}
}
