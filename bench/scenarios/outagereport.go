package scenarios

import (
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/report"
)

// Report is the outage for people.
func (o *Outage) Report() *report.Report {
	r := &report.Report{Title: "Database outage", Checks: o.Checks,
		Summary: fmt.Sprintf("The database was down for %v while devices kept sending %.0f messages per second. The cluster buffered them until it returned.", o.For, o.Rate)}
	left := "not growing"
	if h := o.Backlog.HoursLeft; h >= 0 {
		left = fmt.Sprintf("room for %.1f more hours", h)
	}
	r.Figure(report.Count(o.Acked), fmt.Sprintf("messages were acknowledged, %d were not", o.Refused))
	r.Figure(report.Count(o.Backlog.Messages), fmt.Sprintf("pending at the end of the outage, in %.1f MiB of log across all replicas; %s", float64(o.Backlog.Bytes)/(1<<20), left))
	r.Figure(o.Drain.Round(time.Second).String(), "for the database to catch up, at "+report.Number(o.DrainRows)+" rows per second")
	r.Add(o.memoryPlot())
	phases := r.Table("Phases; times in ms", "phase", ">time", ">ack p50", ">ack p99", ">db p50", ">db p99", ">rows/COPY")
	memory := r.Table("Memory", "phase", "node", ">first MiB", ">last MiB", ">most MiB", ">MiB per hour")
	for _, p := range o.Phases {
		phases.Row(p.Name, p.Duration.Round(time.Second), p.P50, p.P99, p.Database50, p.Database99, p.CopyRows)
		for _, t := range p.Memory {
			memory.Row(p.Name, t.Node, t.First, t.Last, t.Most, t.MiBPerHour)
		}
	}
	return r
}

func (o *Outage) memoryPlot() *report.Lines {
	plot := &report.Lines{Title: "Node memory", X: "seconds", Y: "MiB", Series: make([]report.Series, bench.ClusterNodes)}
	from := 0.0
	for n, p := range o.Phases {
		if n > 0 {
			plot.Marks = append(plot.Marks, report.Mark{X: from, Label: p.Name})
		}
		for i, t := range p.Memory {
			line := &plot.Series[i]
			line.Name, line.Y = t.Node, append(line.Y, t.samples...)
			for _, at := range t.sampledFrom {
				line.X = append(line.X, from+at)
			}
		}
		from += p.Duration.Seconds()
	}
	return plot
}
