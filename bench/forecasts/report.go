package forecasts

import (
	"fmt"
	"math"

	"github.com/sluice-iot/sluice/bench/report"
)

// The limits detect a regression: the released forecaster stays within them.
const (
	coverageTolerance = 5 // points
	cpuMillisMax      = 5
)

var maseMax = map[string]float64{"m4_hourly": 0.85, "sensors_hourly": 0.93}

func (s Score) calibrated() bool {
	return math.Abs(s.Coverage80-80) <= coverageTolerance && math.Abs(s.Coverage95-95) <= coverageTolerance
}

// Report describes the result.
func (res *Result) Report() *report.Report {
	r := &report.Report{Title: "Forecasts", Summary: "Forecasts of the last 48 hours of each series. A lower MASE is better; coverage should equal the interval's level."}
	bars := &report.Bars{Title: "MASE"}
	r.Add(bars)
	t := r.Table("Forecasts of 48 hours", "data", ">series", "method", ">MASE", ">in 80% interval", ">in 95% interval", ">CPU ms per series")
	for _, d := range res.Datasets {
		row := func(method string, s Score) {
			t.Row(d.Name, d.Series, method, fmt.Sprintf("%.3f", s.MASE), fmt.Sprintf("%.1f%%", s.Coverage80), fmt.Sprintf("%.1f%%", s.Coverage95), fmt.Sprintf("%.2f", s.CPUMillis))
			bars.Add("", d.Name+", "+method, s.MASE)
		}
		s := d.Sluice
		row("sluice", s)
		row("seasonal naive", d.SeasonalNaive)
		r.Figure(report.Number(s.MASE), "MASE on "+d.Name)
		if limit, ok := maseMax[d.Name]; ok {
			r.Check("Accuracy on "+d.Name, s.MASE <= limit, "MASE %.3f, at most %.2f required", s.MASE, limit)
			r.Check("Coverage on "+d.Name, s.calibrated(), "%.1f%% and %.1f%%, within %d points of 80%% and 95%% required", s.Coverage80, s.Coverage95, coverageTolerance)
			r.Check("CPU time on "+d.Name, s.CPUMillis <= cpuMillisMax, "%.2f ms per series, at most %d required", s.CPUMillis, cpuMillisMax)
		}
	}
	return r
}
