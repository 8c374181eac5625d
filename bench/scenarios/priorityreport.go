package scenarios

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/report"
)

func priorityReport() *report.Report {
	return &report.Report{Title: "Commands under overload",
		Summary: "Delivery latency of commands, compared with unprioritised bulk messages, while the cluster is overloaded with telemetry."}
}

// Report is the result for people.
func (o *Priority) Report() *report.Report {
	r := priorityReport()
	r.Checks = o.Checks
	r.Figure(bench.FormatMillis(o.Loaded.Commands.Delivered.P50), "median command latency under overload; idle: "+bench.FormatMillis(o.Idle.Commands.Delivered.P50))
	r.Figure(report.Number(o.Telemetry.Rate), "telemetry messages per second acknowledged under overload")
	bars := &report.Bars{Title: "Median delivery latency", Unit: "ms"}
	r.Add(bars)
	t := bench.GapsTable(r, "Latency from publish, ms", o.LoadBefore, o.LoadAfter)
	class := func(round, name string, c *PriorityClass) {
		bars.Add(round, name, c.Delivered.P50)
		c.Ack.Row(t, fmt.Sprintf("%s: %s acknowledged", round, name))
		c.Delivered.Row(t, fmt.Sprintf("%s: %s delivered, %d lost", round, name, c.Lost))
	}
	class("idle", "commands", &o.Idle.Commands)
	class("idle", "bulk", &o.Idle.Bulk)
	class("overload", "commands", &o.Loaded.Commands)
	class("overload", "bulk", &o.Loaded.Bulk)
	o.Telemetry.Latency.Row(t, "overload: telemetry acknowledged")
	r.Table("Telemetry", ">messages/s", ">us/msg", ">msg/block", ">subscribers", ">times cut off").Row(o.Telemetry.Rate, o.CPU, o.Block, o.Telemetry.Subscribers, o.Telemetry.Cut)
	return r
}

// Report compares medians over the rounds of each target.
func (runs Priorities) Report() *report.Report {
	r := priorityReport()
	var targets []string
	of := map[string]Priorities{}
	for _, o := range runs {
		target := cmp.Or(o.Target, "default")
		if of[target] = append(of[target], o); len(of[target]) == 1 {
			targets = append(targets, target)
		}
		r.Checks = append(r.Checks, o.Checks.Of(fmt.Sprintf("%s, round %d", target, len(of[target])))...)
	}
	bars := &report.Bars{Title: "Median delivery latency under overload", Unit: "ms"}
	r.Add(bars)
	t := r.Table("Medians of the rounds; times in ms", "commit_target", ">rounds", ">messages/s", ">ack p50", ">us/msg", ">msg/block", ">command p50", ">p99", ">bulk p50", ">p99")
	for _, target := range targets {
		m := of[target].medians()
		t.Row(target, len(of[target]), m[0], m[1], m[2], m[3], m[4], m[5], m[6], m[7])
		bars.Add("commit target "+target, "commands", m[4])
		bars.Add("commit target "+target, "bulk", m[6])
		r.Figure(bench.FormatMillis(m[4]), fmt.Sprintf("command latency with commit target %s, at %s messages per second", target, report.Number(m[0])))
	}
	return r
}

// medians are in the order of the table's columns.
func (runs Priorities) medians() (out [8]float64) {
	var columns [len(out)][]float64
	for _, o := range runs {
		command, bulk := o.Loaded.Commands.Delivered, o.Loaded.Bulk.Delivered
		for i, v := range [...]float64{o.Telemetry.Rate, o.Telemetry.Latency.P50, o.CPU, o.Block, command.P50, command.P99, bulk.P50, bulk.P99} {
			columns[i] = append(columns[i], v)
		}
	}
	for i, v := range columns {
		slices.Sort(v)
		out[i] = (v[(len(v)-1)/2] + v[len(v)/2]) / 2
	}
	return out
}
