package aggregate

import (
	"context"
	"errors"
	"math"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/sluice-iot/sluice/internal/querymem"
	"github.com/sluice-iot/sluice/store"
)

// rolledUp has one series with a number of readings, of which only the last is still stored.
type rolledUp uint64

func (rolledUp) Sensors(context.Context, string) ([]string, error) { return []string{"t"}, nil }

func (rolledUp) Readings(context.Context, store.Query) ([]store.Point, error) {
	return []store.Point{{Time: 7200e6, Sensor: "t", Value: 3}}, nil
}

func (n rolledUp) Buckets(context.Context, store.Aggregate) ([]store.Bucket, error) {
	return []store.Bucket{{Sensor: "t", Count: uint64(n), First: 1, Last: 3, Sum: 4}}, nil
}

func TestExpiredAndExcessiveReadingsAreRefused(t *testing.T) {
	for _, c := range []struct {
		agg      string
		readings rolledUp
		want     string // empty for an answer
	}{
		{"sum,first,avg", 2, ""},
		{"p50,twa,increase", 1, ""},
		{"p50", 2, "have expired"},
		{"increase", 2, "1970-01-01T02:00:00"},
		{"twa", 2, "have expired"},
		{"share:on", 2, "have expired"},
		{"p50", PercentileReadingsMax + 1, "percentiles are limited"},
		{"twa", ReadingsMax + 1, "readings per request"},
	} {
		funcs, err := ParseFuncs(c.agg)
		if err != nil {
			t.Fatal(err)
		}
		rows, err := New(Query{Funcs: funcs, From: math.MinInt64, To: math.MaxInt64}, c.readings, querymem.NewPool(querymem.DefaultBytes, 1).Open()).Rows(t.Context(), []string{"d"})
		if c.want == "" && (err != nil || len(rows) != 1) || c.want != "" && (!errors.As(err, new(*RefusedError)) || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s of %d readings: %v, %v; want %q", c.agg, c.readings, rows, err, c.want)
		}
	}
}

func TestParsedFuncsCanBeEvaluated(t *testing.T) {
	parts := rapid.SampledFrom(strings.Fields("avg count twa increase p p1 00 . 9 e9 - , , share: duration: : > = < on NaN %2C \x00"))
	rapid.Check(t, func(rt *rapid.T) {
		list := strings.Join(rapid.SliceOfN(parts, 0, 5).Draw(rt, "parts"), "")
		funcs, err := ParseFuncs(list)
		if err != nil {
			if !strings.Contains(err.Error(), "(item ") && !strings.Contains(err.Error(), "duplicate") {
				rt.Fatalf("%q: the error has no position: %v", list, err)
			}
			return
		}
		rows, err := New(Query{Funcs: funcs, From: math.MinInt64, To: day, Now: day}, rolledUp(1), querymem.NewPool(querymem.DefaultBytes, 1).Open()).Rows(t.Context(), []string{"d"})
		if err != nil || len(rows[0].Values) != strings.Count(list, ",")+1 || math.IsNaN(rows[0].Values[0]) {
			rt.Fatalf("%q: %v, %v", list, rows, err)
		}
	})
}
