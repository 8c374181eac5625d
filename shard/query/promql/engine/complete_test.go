package engine

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
	seriesname "github.com/sluice-iot/sluice/telemetry/series"
)

func wantResults(t *testing.T, e *Engine, now int64, want map[string]string) {
	t.Helper()
	for expr, result := range want {
		if got := evaluate(t, e, at(expr, now)); got != result {
			t.Errorf("%s:\n got %s\nwant %s", expr, got, result)
		}
	}
}

func TestUntrackedSensorsAreFoundInTheStore(t *testing.T) {
	t.Parallel()
	c := &memoryCluster{}
	for i := range device.SeriesMax - 10 {
		c.add("gateway", fmt.Sprint("other", i), epoch)
	}
	for i := range 100 {
		c.add("gateway", fmt.Sprintf("fuel{fleet=%d,truck=%d}", i%2, i), epoch-minute, epoch)
	}
	c.add("gateway", "fuel{fleet=daily}", epoch-2*day, epoch-day)
	c.add("gateway", "fuel{fleet=sold}", epoch-day-minute, epoch-day)
	c.add("clock-ahead", "fuel{fleet=0}", epoch)
	d := c.device("clock-ahead")
	d.Sensors, d.Untracked, d.LastSeen = nil, true, epoch-hour
	e := c.engine(patient)
	wantResults(t, e, epoch, map[string]string{
		"count by (fleet) (fuel)":                      `{fleet="0"} 51; {fleet="1"} 50; {fleet="daily"} 1`,
		`count(last_over_time({__name__=~"f.*"}[2d]))`: "{} 103",
		`sum({truck="99"})`:                            "{} 2",
	})
	trucks, warnings, err := e.LabelValues(t.Context(), "truck", Selection{Since: math.MinInt64})
	if len(trucks) != 100 || len(warnings) > 0 || err != nil {
		t.Errorf("got %d trucks, %v, %v, want 100", len(trucks), warnings, err)
	}
	selectors, _ := ParseSelectors([]string{`fuel{device_id="gateway"}`})
	if list, _, err := e.Series(t.Context(), Selection{Selectors: selectors, Since: epoch - hour}); len(list) != 100 || err != nil {
		t.Errorf("got %d series of the last hour, %v, want 100", len(list), err)
	}
	limits := patient
	limits.Series = 50
	if got, warnings, err := matrixOf(t, c.engine(limits), at("count(fuel)", epoch)); len(got) != 1 || !strings.Contains(fmt.Sprint(warnings), "gateway") {
		t.Errorf("with too many series: got %s, %v, %v, want a warning that names the device", got, warnings, err)
	}
}

func TestInstanceIsTheNameOfTheDevice(t *testing.T) {
	t.Parallel()
	c := &memoryCluster{}
	instances := []string{"C:", "https://example.com/a b", "web1:9100"}
	c.add("windows", "up{instance=C:}", epoch)
	for _, instance := range instances[1:] {
		c.add(telemetry.DeviceIDOf(instance), "up{job=node}", epoch)
	}
	e := c.engine(patient)
	wantResults(t, e, epoch, map[string]string{
		`up{device_id="web1:9100"}`:         `{__name__="up", device_id="web1:9100", job="node"} 1`,
		`up{instance=~"web.*"}`:             `{__name__="up", device_id="web1:9100", instance="web1:9100", job="node"} 1`,
		"sum by (instance) (up)":            `{instance="C:"} 1; {instance="https://example.com/a b"} 1; {instance="web1:9100"} 1`,
		"count(up / on (instance, job) up)": "{} 3",
		`absent(up{instance="web2:9100"})`:  `{instance="web2:9100"} 1`,
	})
	if got, _, err := e.LabelValues(t.Context(), "instance", Selection{}); err != nil || !slices.Equal(got, instances) {
		t.Errorf("got the values %q, %v, want %q", got, err, instances)
	}
}

func TestShortenedSeriesHasAllLabelsOrAWarning(t *testing.T) {
	t.Parallel()
	namer, path := seriesname.NewNamer(seriesname.Rule{}), strings.Repeat("p", 200)
	namer.Begin([]byte("x"))
	namer.Label([]byte("app"), []byte("a"))
	namer.Label([]byte("path"), []byte(path))
	c, sensor := &memoryCluster{}, namer.Sensor(nil)
	c.add("known", sensor, epoch)
	c.add("unknown", sensor, epoch)
	c.device("known").FullNames = []string{"x{app=a,path=" + path + "}"}
	for expr, want := range map[string]string{
		`count(x{app="a"})`:                        "2 series, 0 warnings",
		`count({"` + sensor + `"})`:                "2 series, 0 warnings",
		`count(last_over_time(x{path=~"p+"}[1h]))`: "1 series, 1 warnings",
	} {
		got, warnings, err := matrixOf(t, c.engine(patient), at(expr, epoch))
		if len(got) != 1 || fmt.Sprintf("%v series, %d warnings", got[0].Floats[0].F, len(warnings)) != want {
			t.Errorf("%s: got %s, %v, %v, want %s", expr, got, warnings, err, want)
		}
	}
	if list, _, err := c.engine(patient).Series(t.Context(), Selection{}); len(list) != 2 || list[0].Get("path") != path {
		t.Errorf("got the series %v, %v, want the first with its path", list, err)
	}
}

func TestSilentDeviceIsReadOnceUntilItSendsAgain(t *testing.T) {
	t.Parallel()
	c := &memoryCluster{}
	c.add("d", "x", every(minute, 20)...)
	e := c.engine(patient)
	for _, want := range []int64{2, 0} {
		if got := evaluate(t, e, at("x", epoch+3*day)); got != "" || c.scans.Load() != want {
			t.Errorf("got %q from %d scans, want nothing from %d", got, c.scans.Load(), want)
		}
		c.scans.Store(0)
	}
	c.add("slow", "y", epoch)
	wantResults(t, e, epoch+2*day, map[string]string{"count(y)": ""})
	c.stored["slow"][0].Columns = scan.Columns{Times: []int64{(epoch - day) * 1000, epoch * 1000}, Values: []float64{1, 1}}
	c.device("slow").LastSeen++ // a late reading shows that it reports daily
	wantResults(t, e, epoch+2*day, map[string]string{"count(y)": "{} 1"})
}

// expire replaces the readings of a series before a time by rollups.
func expire(s *scan.Series, before int64, noFirst bool) {
	for ; s.Times[0] < before*1000; s.Times, s.Values = s.Times[1:], s.Values[1:] {
		t, v := s.Times[0], s.Values[0]
		if n := len(s.Summaries); n == 0 || store.HourOf(s.Summaries[n-1].LastTime) != store.HourOf(t) {
			s.Summaries = append(s.Summaries, scan.Summary{Rollup: true, NoFirst: noFirst, First: v, FirstTime: t, Min: v, Max: v})
		}
		r := &s.Summaries[len(s.Summaries)-1]
		r.Count++
		r.Min, r.Max, r.Sum = min(r.Min, v), max(r.Max, v), r.Sum+v
		if r.Last, r.LastTime = v, t; noFirst {
			r.First, r.FirstTime = v, t
		}
	}
}

func TestResultsFromRollupsAreExactOrHaveAWarning(t *testing.T) {
	t.Parallel()
	fleet := func() *memoryCluster {
		c, r := &memoryCluster{}, rand.New(rand.NewPCG(1, 5))
		c.addValues("d", "x", every(minute, 600), func(int) float64 { return float64(r.IntN(1000)) })
		c.addValues("d", "kwh", every(minute, 600), func(i int) float64 { return float64(i % 205) })
		return c
	}
	const last = epoch + 10*hour - 1
	type outcome struct{ same, warned bool }
	cases := map[Query]outcome{
		at("increase(kwh[9h] anchored)", last):        {same: true, warned: true},
		at("quantile_over_time(0.5, x[10h])", last):   {warned: true},
		at("quantile_over_time(0.5, x[2h])", last):    {same: true},
		at("sum_over_time(x[8h20m])", last):           {warned: true},
		at("sum_over_time(x[5m])", epoch+hour+hour/3): {warned: true},
		over("sum(x)", epoch+hour-1, last, hour):      {same: true, warned: true},
	}
	for _, function := range []string{"max", "min", "sum", "avg", "count", "last"} {
		cases[at(function+"_over_time(x[90d])", last)] = outcome{same: true}
		cases[over("sum("+function+"_over_time(x[2h]))", epoch-1, last, hour)] = outcome{same: true}
	}
	for _, noFirst := range []bool{false, true} {
		raw, rolled := fleet(), fleet()
		for i := range rolled.stored["d"] {
			expire(&rolled.stored["d"][i], epoch+7*hour, noFirst)
		}
		for q, want := range cases {
			before, _, _ := matrixOf(t, raw.engine(patient), q)
			after, warnings, err := matrixOf(t, rolled.engine(patient), q)
			if got := (outcome{sameMatrix(before, after), len(warnings) > 0}); err != nil || len(before) == 0 || got != want {
				t.Errorf("%s, without first readings %v: got %s, %v, %v for %s, want %+v", q.Expr, noFirst, after, warnings, err, before, want)
			}
		}
	}
}

func TestALimitListsSeriesOfAFleetThatIsTooLarge(t *testing.T) {
	t.Parallel()
	c := &memoryCluster{}
	for i := range 40 {
		c.add(fmt.Sprint("d", i), "x", epoch)
	}
	limits := patient
	limits.Series = 15
	e := c.engine(limits)
	// The caller truncates the list, and needs a further series to report that.
	if list, _, err := e.Series(t.Context(), Selection{Limit: 5}); len(list) <= 5 || err != nil {
		t.Errorf("limit 5: got %d series, %v, want more than 5", len(list), err)
	}
	for _, limit := range []int{0, 16} {
		_, _, err := e.Series(t.Context(), Selection{Limit: limit})
		if err == nil || !strings.Contains(err.Error(), "more than 15 series") {
			t.Errorf("limit %d: got %v, want a refusal", limit, err)
		}
	}
}
