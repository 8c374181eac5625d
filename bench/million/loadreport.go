package million

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/bench/fleetfile"
	"github.com/sluice-iot/sluice/bench/report"
)

// Report is the result for people.
func (r *LoadResult) Report() *report.Report {
	f := r.Fleet
	transport := "plain TCP"
	if f.TLS {
		transport = "TLS"
	}
	login := "a " + string(f.Login) + " each"
	if r.Rows == nil {
		login = "no credentials; stored readings were not verified"
	}
	out := &report.Report{
		Title: "Load test with " + report.Count(f.Devices) + " devices",
		Summary: fmt.Sprintf("This report covers %d of %d generators. Clients used %s and %s. "+
			"Latency is measured from each message's scheduled time, and includes connecting and retries.", len(r.Indexes), r.Generators, transport, login),
	}
	t := out.Table("Groups", "kind", "habits", ">devices", ">interval", ">acknowledged", ">failed attempts", ">sent again", ">p50 ms", ">p99 ms", ">max ms")
	var total GroupResult
	var wakeUps int64
	for i := range r.Groups {
		g, spec := &r.Groups[i], &f.Groups[i]
		habits := strings.Trim(fmt.Sprint(spec.Habits), "[]")
		t.Row(spec.Kind, habits, g.Devices, spec.Interval, g.Acknowledged, g.Failures, g.Resent, g.P50, g.P99, g.Max)
		total.add(g)
		if spec.Kind == fleetfile.Sleeping {
			wakeUps += g.Acknowledged
		}
	}
	seconds := r.Ended.Sub(r.Began).Seconds()
	out.Figure(report.Number(float64(total.Acknowledged)/seconds), "messages per second, for "+report.Number(seconds)+" s")
	if wakeUps > 0 {
		out.Figure(report.Number(float64(wakeUps)/seconds), "wake-ups per second")
	}
	if f.Subscribers > 0 {
		out.Figure(report.Count(r.Delivered), "messages delivered to subscribers")
	}
	r.addChecks(out, &total)
	r.addNodes(out)
	r.addPlots(out)
	return out
}

func (r *LoadResult) addChecks(out *report.Report, total *GroupResult) {
	for _, text := range r.Errors {
		out.Check("The test ran to its end", false, "%s", text)
	}
	partial := len(r.Indexes) < r.Generators // a part may have nothing to send
	out.Check("Every message was acknowledged", total.Unacknowledged == 0 && (total.Acknowledged > 0 || partial),
		"%s of %s", report.Count(total.Acknowledged), report.Count(total.Acknowledged+total.Unacknowledged))
	if rows := r.Rows; rows != nil {
		out.Check("Every acknowledged reading is stored once", *rows == RowCounts{Expected: rows.Expected},
			"%s compared: %d missing, %d twice, %d never sent", report.Count(rows.Expected), rows.Missing, rows.Twice, rows.Foreign)
	}
	if r.LateMax == 0 {
		return
	}
	var worst time.Duration
	for i := range r.Groups {
		worst = max(worst, time.Duration(r.Groups[i].P99)*time.Millisecond)
	}
	out.Check("The cluster kept up", worst <= r.LateMax, "the slowest group's p99 is %v, and --late-max is %v", worst, r.LateMax)
	if len(r.Indexes) > 1 {
		out.Check("The generators ran together for at least half of the time", r.Skew <= r.Duration/2, "they began within %v", r.Skew.Round(time.Millisecond))
	}
}

func (r *LoadResult) addNodes(out *report.Report) {
	if len(r.Nodes) == 0 {
		return
	}
	t := out.Table("Nodes", "node", ">busy cores", ">peak memory", ">restarts")
	t.Note = "From the metrics of the nodes that --api leads to, sampled during the load."
	for _, name := range slices.Sorted(maps.Keys(r.Nodes)) {
		if n := r.Nodes[name]; n != nil {
			t.Row(name, n.Cores, size(n.MemoryPeak), n.Restarts)
		}
	}
}

func (r *LoadResult) addPlots(out *report.Report) {
	line := func(name string, value func(LoadSecond) float64) report.Series {
		series := report.Series{Name: name}
		for _, s := range r.Series {
			series.X = append(series.X, float64(s.Time-r.Began.Unix()))
			series.Y = append(series.Y, value(s))
		}
		return series
	}
	out.Add(&report.Lines{Title: "Rate", X: "seconds", Y: "per second", Series: []report.Series{
		line("messages", func(s LoadSecond) float64 { return float64(s.Messages) }),
		line("wake-ups", func(s LoadSecond) float64 { return float64(s.WakeUps) }),
		line("failed attempts", func(s LoadSecond) float64 { return float64(s.Failures) }),
	}})
	if slices.ContainsFunc(r.Series, func(s LoadSecond) bool { return s.ConnectedP99 > 0 }) {
		out.Add(&report.Lines{Title: "Latency of connected devices and gateways", X: "seconds", Y: "ms", Log: true, Series: []report.Series{
			line("p99", func(s LoadSecond) float64 { return s.ConnectedP99 }),
		}})
	}
}
