package bench

import (
	"fmt"
	"slices"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/sluice-iot/sluice/bench/report"
)

// Span is a distribution in milliseconds.
type Span struct {
	P50     float64 `json:"p50_ms"`
	P99     float64 `json:"p99_ms"`
	Most    float64 `json:"max_ms"`
	Samples int64   `json:"samples"`
}

// SpanOf reads a histogram of microseconds.
func SpanOf(h *hdrhistogram.Histogram) Span {
	return Span{P50: Quantile(h, 50), P99: Quantile(h, 99), Most: float64(h.Max()) / 1000, Samples: h.TotalCount()}
}

// Quantile of a histogram of microseconds, in milliseconds.
func Quantile(h *hdrhistogram.Histogram, q float64) float64 {
	return float64(h.ValueAtQuantile(q)) / 1000
}

// SpanTable adds a plot and a table to a report, and returns what puts a span into both.
func SpanTable(r *report.Report, title string) func(name string, s Span) {
	bars := &report.Bars{Title: title, Unit: "ms"}
	r.Add(bars)
	t := r.Table(title+", ms", "", ">p50", ">p99", ">max", ">samples")
	return func(name string, s Span) {
		bars.Add(name, "p50", s.P50)
		bars.Add(name, "p99", s.P99)
		t.Row(name, s.P50, s.P99, s.Most, s.Samples)
	}
}

// Gaps are quantiles of the longest times without an acknowledgement.
type Gaps struct {
	Count int     `json:"count"`
	P50   float64 `json:"p50_ms"`
	P90   float64 `json:"p90_ms"`
	P99   float64 `json:"p99_ms"`
	Max   float64 `json:"max_ms"`
}

// GapsOf summarizes some durations, which it sorts.
func GapsOf(ds []time.Duration) Gaps {
	if len(ds) == 0 {
		return Gaps{}
	}
	slices.Sort(ds)
	at := func(q float64) float64 { return Milliseconds(ds[min(len(ds)-1, int(q*float64(len(ds))))]) }
	return Gaps{Count: len(ds), P50: at(0.50), P90: at(0.90), P99: at(0.99), Max: Milliseconds(ds[len(ds)-1])}
}

// GapsTable adds a table for Gaps.row.
func GapsTable(r *report.Report, title string, loadBefore, loadAfter float64) *report.Table {
	t := r.Table(title, "", ">values", ">p50", ">p90", ">p99", ">max")
	t.Note = fmt.Sprintf("Load average %.1f before, %.1f after.", loadBefore, loadAfter)
	return t
}

// Row adds the summary to a table.
func (g Gaps) Row(t *report.Table, name string) { t.Row(name, g.Count, g.P50, g.P90, g.P99, g.Max) }

// Milliseconds converts a duration, to the microsecond.
func Milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// FormatMillis formats milliseconds with their unit.
func FormatMillis(v float64) string { return report.Number(v) + " ms" }

// extend gives each line its next value.
func extend(lines []report.Series, values ...float64) {
	for i, v := range values {
		lines[i].Y = append(lines[i].Y, v)
	}
}
