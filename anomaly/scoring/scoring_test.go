package scoring

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/sluice-iot/sluice/anomaly/baseline"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

func mustParse(t interface{ Fatal(...any) }, list, missing string) *Features {
	f, err := ParseFeatures(SplitList(list), missing)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// rowsOf returns the rows that the points end, as text.
func rowsOf(s *Stream, points []store.Point) (rows []string) {
	for i := range points {
		s.Add(&points[i], func() { rows = append(rows, fmt.Sprint(s.Time(), s.Row().Window)) })
	}
	return rows
}

func TestFunctionsCoverTheLatestReadings(t *testing.T) {
	f := mustParse(t, "x, x:mean:4, x:std:4, x:min:4, x:max:4, x:slope:4, x:delta:4, x:oldest:4, x:change:2", "")
	var points []store.Point
	for i, x := range []float64{10, 2, 2, 6, 6} {
		points = append(points, store.Point{Time: int64(i), Sensor: "x", Value: x})
	}
	rows := rowsOf(f.NewStream(), points)
	if want := "4 [[6 4 2 2 6 1.6 4 2 0]]"; len(rows) != 2 || rows[1] != want {
		t.Errorf("got %q, want two rows, ending with %q", rows, want)
	}
}

func TestARowEndsWhenItIsCompleteOrALaterReadingArrives(t *testing.T) {
	points := []store.Point{
		{Time: 1, Sensor: "a", Value: 1},
		{Time: 2, Sensor: "b", Value: 2},
		{Time: 2, Sensor: "b", Value: 9}, // a second value
		{Time: 3, Sensor: "other", Value: 9},
		{Time: 4, Sensor: "a", Value: 3},
		{Time: 3, Sensor: "b", Value: 9}, // late
		{Time: 9, Sensor: "b", Value: 9, Quality: telemetry.QualityFuture},
		{Time: 4, Sensor: "b", Value: 4},
		{Time: 5, Sensor: "a", Value: 5},
	}
	for missing, want := range map[string]string{MissingHold: "2 [[1 2]]; 4 [[3 4]]", MissingNaN: "1 [[1 NaN]]; 2 [[NaN 2]]; 4 [[3 4]]"} {
		if got := strings.Join(rowsOf(mustParse(t, "a,b", missing).NewStream(), points), "; "); got != want {
			t.Errorf("%s: got %s, want %s", missing, got, want)
		}
	}
}

func TestLacksNamesTheSensor(t *testing.T) {
	s := mustParse(t, "a:mean:3,b", "").NewStream()
	for i, want := range []string{`sensor "a" has no valid readings`, `sensor "a" has 1 of the 3 readings needed`, "2 of the 3", `sensor "b" has no valid readings`} {
		if got := s.Lacks(); !strings.Contains(got, want) {
			t.Errorf("after %d readings: got %q, want %q", i, got, want)
		}
		s.Add(&store.Point{Time: int64(i), Sensor: "a"}, func() { t.Error("a row has ended") })
	}
}

func TestInvalidFeaturesAreExplained(t *testing.T) {
	for list, want := range map[string]string{
		"":                                       "0 features",
		"a,,b":                                   "invalid sensor name",
		"a\x1fb":                                 "invalid sensor name",
		"a:avg:3":                                `unknown function "avg": use change, delta, max, mean`,
		"a:mean:1":                               "2 to 10000",
		"a:mean:99999999999999999999999":         "2 to 10000",
		strings.Repeat("a:min:10000,", 21) + "b": "at most 200000",
		strings.Repeat("a,", FeaturesMax) + "b":  "1025 features",
	} {
		if _, err := ParseFeatures(SplitList(list), ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: got %v, want %q", list, err, want)
		}
	}
	if f := mustParse(t, "ns:temp,ns:temp:max:2", ""); !slices.Equal(f.Sensors, []string{"ns:temp"}) {
		t.Errorf("a sensor with a colon is read as %q", f.Sensors)
	}
}

func TestAnyAcceptedFeatureCanBeComputed(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		name := rapid.StringMatching(`[a: é]{0,3}(:(mean|slope|change|x|))?(:-?[0-9]{0,2})?`).Draw(t, "name")
		f, err := ParseFeatures([]string{name}, "")
		if err != nil {
			return
		}
		s, rows := f.NewStream(), 0
		for i := range 100 {
			s.Add(&store.Point{Time: int64(i), Sensor: f.Sensors[0], Value: float64(i)}, func() {
				if row := s.Row(); !math.IsNaN(row.Values()[0]) {
					rows++
				}
			})
		}
		if rows == 0 {
			t.Fatalf("%q gives no row", name)
		}
	})
}

func readerOf(points []store.Point) Reader {
	return func(_ context.Context, q store.Query) (out []store.Point, _ error) {
		for _, p := range slices.SortedFunc(slices.Values(points), func(a, b store.Point) int { return q.Compare(&a, &b) }) {
			if q.Matches(&p) && len(out) < q.Limit {
				out = append(out, p)
			}
		}
		return out, nil
	}
}

func TestAResumedStreamEqualsOneThatSawEverything(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		f := mustParse(t, rapid.SampledFrom([]string{"a", "a,b,c", "a:slope:3,b:change:4,b:change:2,c"}).Draw(t, "features"), rapid.SampledFrom([]string{MissingHold, MissingNaN}).Draw(t, "missing"))
		if len(f.Names) == 3 && !f.nan { // as a detector
			f.window = rapid.IntRange(1, 6).Draw(t, "window")
		}
		random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		var points []store.Point
		for i := range rapid.IntRange(0, 90).Draw(t, "points") {
			p := store.Point{Time: random.Int64N(30), Sensor: string("aaabbcd"[random.IntN(7)]), Value: float64(i)}
			if random.IntN(10) == 0 {
				p.Quality = telemetry.QualityFuture
			}
			points = append(points, p)
		}
		slices.SortFunc(points, func(a, b store.Point) int { return a.Compare(&b) })
		cut := rapid.Int64Range(0, 30).Draw(t, "cut")
		i, _ := slices.BinarySearchFunc(points, cut, func(p store.Point, cut int64) int { return int(p.Time - cut) })
		whole := f.NewStream()
		rowsOf(whole, points[:i])
		resumed, err := f.Resume(context.Background(), readerOf(points), "d", cut)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := rowsOf(resumed, points[i:]), rowsOf(whole, points[i:]); !slices.Equal(got, want) {
			t.Fatalf("got  %q\nwant %q", got, want)
		}
	})
}

func TestAnAlertLastsUntilTheScoreClears(t *testing.T) {
	a := Alerts{Model: "pumps", Device: "p1"}
	why := []baseline.Contribution{{Sensor: "flow", Value: 2, Expected: 10, Share: 0.7}, {Sensor: "amps", Value: 30, Expected: 6, Share: 0.29}, {Sensor: "volts", Share: 0.01}}
	var got []string
	for i, score := range []float64{0.9, 2, 0.9, 1.5, 4, 0.1, 0.9} {
		r := Result{Values: []float64{score, 0}, Verdict: &baseline.Result{Score: score, Clear: score < 0.5, Contributions: why}}
		if c := a.Observe(int64(i), &r); c != nil {
			got = append(got, fmt.Sprintf("%d-%d:%g", c.Opened, c.Closed, c.Severity))
			if want := "flow is 2 (expected 10, share 70%); amps is 30 (expected 6, share 29%)"; c.Shares != want || c.Sensor != "flow" || c.Source() != "model.pumps" {
				t.Errorf("got %+v, want the detail %q", c, want)
			}
		}
		got = append(got, fmt.Sprint(r.Values[1]))
	}
	if want := "0 1-0:60 1 1 1 1-0:70 1 1-5:70 0 0"; strings.Join(got, " ") != want {
		t.Errorf("got %q, want %s", got, want)
	}
}
