package million

import (
	"fmt"
	"math"

	"github.com/sluice-iot/sluice/bench/report"
)

// Report is the result for people.
func (r *Result) Report() *report.Report {
	c := &r.Config
	out := &report.Report{
		Title: report.Count(c.Devices) + " devices",
		Summary: fmt.Sprintf("Each reports %d sensors every %v to three nodes: %s directly, the others through %s gateways, with up to %d messages per publish. "+
			"The load is open-loop: latency is measured from each message's scheduled time. Nodes and generator share one machine.",
			len(sensors), c.Interval, report.Count(c.Direct), report.Count(r.Gateways), c.Batch),
		Checks: r.Checks,
	}
	if s := r.Steady; s != nil {
		out.Figure(report.Number(s.Acknowledged), "messages per second acknowledged, of "+report.Number(s.Offered)+" offered")
		out.Figure(report.Number(s.P99)+" ms", "p99 acknowledgement latency")
		out.Figure(report.Number(s.CPU)+" us", "of CPU per message, all nodes")
	}
	if r.CostRatio > 0 {
		out.Figure(fmt.Sprintf("%.2f times", r.CostRatio), "the cost per message with "+report.Count(r.Reference.Devices)+" devices")
	}
	out.Figure(size(r.MemoryPeak), "peak memory, all nodes")
	r.addSteady(out)
	r.addDatabase(out)
	r.addRecoveries(out)
	r.addPlots(out)
	return out
}

func (r *Result) addSteady(out *report.Report) {
	if r.Steady == nil {
		return
	}
	runs, columns := []*Steady{r.Steady}, []string{"", ">fleet"}
	if r.Reference != nil {
		runs, columns = append(runs, r.Reference), append(columns, ">reference")
	}
	t := out.Table("Steady phase", columns...)
	add := func(name string, value func(*Steady) any) {
		row := []any{name}
		for _, s := range runs {
			row = append(row, value(s))
		}
		t.Row(row...)
	}
	add("devices", func(s *Steady) any { return s.Devices })
	add("seconds", func(s *Steady) any { return s.Seconds })
	add("offered messages/s", func(s *Steady) any { return s.Offered })
	add("acknowledged messages/s", func(s *Steady) any { return s.Acknowledged })
	add("acknowledgement p50, ms", func(s *Steady) any { return s.P50 })
	add("acknowledgement p99, ms", func(s *Steady) any { return s.P99 })
	add("acknowledgement max, ms", func(s *Steady) any { return s.Max })
	add("messages per block", func(s *Steady) any { return s.BlockMessages })
	add("log bytes per message and replica", func(s *Steady) any { return s.LogBytes })
	add("resident memory of all nodes, GiB", func(s *Steady) any { return float64(s.Memory) / gib })
	add("log syncs/s, one node", func(s *Steady) any { return s.Syncs })
	add("bytes between zones per message", func(s *Steady) any { return s.CrossZoneBytes })
	add("CPU headroom that the nodes report", func(s *Steady) any { return s.headroomText() })
	add("busy cores, all nodes", func(s *Steady) any { return s.Cores })
	add("CPU us per message, generator", func(s *Steady) any { return s.GeneratorCPU })
	add("CPU us per message, all nodes", func(s *Steady) any { return s.CPU })
	for i, stage := range r.Steady.Stages {
		add("of which "+stage.Name, func(s *Steady) any { return fmt.Sprintf("%.2f", s.Stages[i].CPU) })
	}
}

func (s *Steady) headroomText() string {
	if s.CPUHeadroom == nil {
		return "-"
	}
	return fmt.Sprintf("%.0f%%", 100**s.CPUHeadroom)
}

func (r *Result) addDatabase(out *report.Report) {
	b, s := r.BareCopy, r.Steady
	if b == nil {
		return
	}
	t := out.Table("Database", "", ">Sluice, steady phase", ">bare COPY")
	t.Row("readings/s", s.DatabaseRows, b.Rate)
	t.Note = "The bare COPY runs alone at full speed and writes only the telemetry table. Sluice also writes devices and device_changes."
	if b.Ratio == 0 {
		t.Note += " CPU time is not compared, because the server's processes are not visible on this machine."
		return
	}
	t.Row("server CPU us per reading", s.DatabaseCPU, b.ServerCPU)
	out.Figure(fmt.Sprintf("%.0f %%", 100*b.Ratio), "of the readings that a bare COPY stores with the same server CPU time")
}

func (r *Result) addRecoveries(out *report.Report) {
	if len(r.Recoveries) == 0 {
		return
	}
	seconds := func(s float64) string {
		if s < 0 {
			return "never"
		}
		return fmt.Sprintf("%.1f", s)
	}
	t := out.Table("Faults", "fault", ">nodes ready", ">all connected", ">rate back", ">caught up", ">stored", ">p99 ms", ">sent again", "what happens")
	t.Note = "Seconds since the fault, sampled once per second. Caught up: messages scheduled during the fault are acknowledged too. " +
		fmt.Sprintf("Stored: no node's files lag by more than one and a half flushes per shard, or the database by %v plus one and a half batch windows.", databaseLag*3/2)
	for _, f := range r.Recoveries {
		t.Row(f.Fault, seconds(f.Ready), seconds(f.Connected), seconds(f.RateBack), seconds(f.CaughtUp), seconds(f.Stored), f.P99, f.Resent, f.What)
	}
}

func (r *Result) addPlots(out *report.Report) {
	var marks []report.Mark
	if r.Steady != nil {
		marks = append(marks, report.Mark{X: r.Steady.From, Label: phaseSteady})
	}
	for _, f := range r.Recoveries {
		marks = append(marks, report.Mark{X: f.At, Label: f.Fault})
	}
	line := func(name string, value func(*Second) float64) report.Series {
		out := report.Series{Name: name}
		for i := range r.Series {
			if s := &r.Series[i]; s.Phase != phaseEnd {
				v := value(s)
				if v < 0 { // not known
					v = math.NaN()
				}
				out.X, out.Y = append(out.X, s.At), append(out.Y, v)
			}
		}
		return out
	}
	plot := func(title, y string, log bool, series ...report.Series) {
		out.Add(&report.Lines{Title: title, X: "seconds", Y: y, Log: log, Series: series, Marks: marks})
	}
	plot("Rate", "messages/s", false,
		line("acknowledged", func(s *Second) float64 { return s.Acknowledged }), line("offered", func(s *Second) float64 { return s.Offered }))
	plot("Acknowledgement latency", "ms", true,
		line("p50", func(s *Second) float64 { return s.P50 }), line("p99", func(s *Second) float64 { return s.P99 }))
	plot("Unflushed backlog", "messages", false, line("unflushed", func(s *Second) float64 { return float64(s.Backlog) }))
	plot("Memory and disk of all nodes", "GiB", false,
		line("resident memory", func(s *Second) float64 { return float64(s.Memory) / gib }), line("disk", func(s *Second) float64 { return float64(s.Disk) / gib }))
}
