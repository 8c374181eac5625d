package datacmd

import (
	"math"
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

func TestBucketsPrintInEveryFormat(t *testing.T) {
	avg, count := v1.Float(21.5), uint64(6)
	b := v1.Bucket{Time: 1_769_180_640_000_000, Sensor: "temperature", Avg: &avg, Count: &count}
	columns := (&QueryCmd{}).bucketColumns([]string{"avg", "count"})
	for format, want := range map[string]string{
		"csv":  "time,sensor,avg,count\n2026-01-23T15:04:00.000000Z,temperature,21.5,6\n",
		"json": `{"buckets":[` + "\n" + `{"time":"2026-01-23T15:04:00.000000Z","sensor":"temperature","avg":21.5,"count":6}` + "\n]}\n",
	} {
		if got := printed(t, format, "buckets", columns, b); got != want {
			t.Errorf("%s is %q, want %q", format, got, want)
		}
		if got := printed(t, format, "buckets", columns); !strings.HasPrefix(got, map[string]string{"csv": "time,sensor,avg,count\n", "json": `{"buckets":[]}`}[format]) {
			t.Errorf("nothing as %s is %q", format, got)
		}
	}
	if got := printed(t, "table", "buckets", columns, b); !strings.Contains(got, "AVG") || !strings.Contains(got, "21.5      6") {
		t.Errorf("table is %q", got)
	}
}

// TestMeansHaveNoNoise: a mean of tenths prints as one, and a value that was
// measured keeps its digits.
func TestMeansHaveNoNoise(t *testing.T) {
	noisy := (0.1 + 0.2 + 0.3) / 2 // at run time 0.30000000000000004
	noisy += 1e-17
	for _, c := range []struct {
		agg  string
		in   float64
		want string
	}{
		{"avg", 20.120000000000001, "20.12"}, {"avg", math.Nextafter(noisy, 1), "0.3"}, {"avg", 64.0 / 3, "21.3333333333"},
		{"avg", math.MaxFloat64, "1.79769313486e+308"}, {"avg", -1e-9, "-0.000000001"}, {"max", 0.30000000000000004, "0.30000000000000004"},
	} {
		if got := output.Number(figure(c.agg, c.in)); got != c.want {
			t.Errorf("%s of %v prints as %s, want %s", c.agg, c.in, got, c.want)
		}
	}
}

func TestQueryFlagsAreChecked(t *testing.T) {
	for _, c := range []struct {
		cmd  QueryCmd
		want string
	}{
		{QueryCmd{Device: []string{"d"}, Agg: "avg"}, "--step 1m"},
		{QueryCmd{Device: []string{"d"}, Step: "soon"}, "30s, 1m, 1h or 1d"},
		{QueryCmd{Device: []string{"d"}, Step: "1m", Order: "desc"}, "--order desc cannot be combined with --step"},
		{QueryCmd{Device: []string{"d"}, TZ: "Europe/Berlin"}, "--step 1d"},
		{QueryCmd{Device: []string{"d"}, Step: "1d", TZ: "Berlin"}, "use a time zone name"},
		{QueryCmd{}, "--where"},
		{QueryCmd{Device: []string{"d"}, Where: "anomaly"}, "ids and --where cannot be combined"},
	} {
		if _, err := c.cmd.question(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c.cmd, err)
		}
	}
	q, err := (&QueryCmd{Device: []string{"d"}, Step: "1d", Agg: "max,min"}).question()
	if err != nil || q.Step.Hours() != 24 || len(q.Agg) != 2 {
		t.Errorf("%+v, %v", q, err)
	}
}
