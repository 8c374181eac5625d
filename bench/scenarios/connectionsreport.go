package scenarios

import (
	"fmt"

	"github.com/sluice-iot/sluice/bench/report"
)

// Report is the result for people.
func (o *Connections) Report() *report.Report {
	r := &report.Report{Title: "Idle connections", Checks: o.Checks,
		Summary: fmt.Sprintf("Connection rate and resource usage of %s idle clients on one of three nodes (%d shards).", report.Count(o.Clients), o.Shards)}
	if o.TLS {
		r.Title = "Idle TLS connections"
	}
	r.Figure(report.Number(o.Steps[0].Rate), "connections per second, with replicated persistent sessions")
	r.Figure(report.Number(o.Idle[0].RSS)+" B", "of additional resident memory per client")
	r.Figure(report.Number(o.Idle[0].Bytes)+" B", "of memory in use per client")
	rates := &report.Bars{Title: "Clients per second"}
	r.Add(rates)
	t := r.Table("Steps", "step", ">per s", ">p50 ms", ">p99 ms", ">max ms", ">us node", ">us kernel", ">us clients", ">us 3 nodes", ">per node core", ">log B/replica")
	t.Note = "Per node core: operations per second that one core of the connected node could sustain, derived from its CPU time."
	for _, s := range o.Steps {
		rates.Add("", s.Name, s.Rate)
		t.Row(s.Name, s.Rate, s.P50, s.P99, s.Max, s.CPU, s.System, s.Client, s.CPUAll, s.PerCore, s.LogBytes)
	}
	idleTable(r, "Idle, per client", o.Idle).Note = fmt.Sprintf("%.0f B on the connected node only, %.0f B replicated to each node.", o.Local, o.Replicated)
	if len(o.Full) > 0 {
		idleTable(r, fmt.Sprintf("All nodes loaded (%d clients in the cluster), per local client", len(o.Full)*o.Clients), o.Full)
	}
	return r
}

func idleTable(r *report.Report, title string, nodes []IdleNode) *report.Table {
	t := r.Table(title, "node", ">bytes", ">RSS bytes", ">goroutines", ">CPU ms/s before", ">CPU ms/s idle")
	for _, n := range nodes {
		name := n.Node + ", a peer"
		if n.Connected {
			name = n.Node + ", connected"
		}
		t.Row(name, n.Bytes, n.RSS, fmt.Sprintf("%.2f", n.Goroutines), n.CPUBefore, n.CPUIdle)
	}
	return t
}
