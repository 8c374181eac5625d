package rehearsal

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/bench/report"
)

// beginReport writes the report when the test ends, also after a fatal error.
func beginReport(t *testing.T, cfg *config, title, target string) *report.Report {
	version, err := exec.CommandContext(t.Context(), cfg.binary, "version").Output()
	must(t, err)
	command := fmt.Sprintf("make %s DEVICES=%d INTERVAL=%v DURATION=%v SHARDS=%d", target, cfg.devices, cfg.interval, cfg.duration, cfg.shards)
	if cfg.server != "" {
		command += " DATABASE=URL"
	}
	r := &report.Report{Title: title, Run: report.Begin(command, strings.Fields(string(version))[1], 0)}
	must(t, os.MkdirAll(filepath.Dir(cfg.report), 0o750))
	file, err := os.Create(cfg.report)
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() && r.Checks.Err() == nil {
			r.Check("The run is complete", false, "see the output of the command")
		}
		r.Run.End()
		must(t, cmp.Or(r.WriteText(os.Stdout), r.WriteHTML(file), file.Close()))
		say("the report is %s", cfg.report)
	})
	return r
}

func (r *rehearsal) minute(at time.Time) float64 { return at.Sub(r.fleet.routine.Start).Minutes() }

// reading computes a point from a sample and its predecessor.
type reading func(previous, s *sample) float64

func (r *rehearsal) series(name string, y reading) report.Series {
	line := report.Series{Name: name}
	for i := 1; i < len(r.samples); i++ {
		line.X = append(line.X, r.minute(r.samples[i].at))
		line.Y = append(line.Y, y(&r.samples[i-1], &r.samples[i]))
	}
	return line
}

func perSecond(amount reading) reading {
	return func(previous, s *sample) float64 { return amount(previous, s) / s.at.Sub(previous.at).Seconds() }
}

func (r *rehearsal) plot(title, unit string, series ...report.Series) *report.Lines {
	plot := &report.Lines{Title: title, X: "minutes", Y: unit, Series: series}
	for _, e := range r.journal.episodes {
		plot.Marks = append(plot.Marks, report.Mark{X: r.minute(e.from), Label: strings.Fields(e.name)[0]})
	}
	plot.Marks = append(plot.Marks, report.Mark{X: r.minute(r.end), Label: "Checks"})
	r.result.Add(plot)
	return plot
}

func (r *rehearsal) plotNodes(title, unit, metric string, scale float64) {
	plot := r.plot(title, unit)
	for i, n := range r.Nodes() {
		y := func(_, s *sample) float64 { return s.value(i, metric) / scale }
		if strings.HasSuffix(metric, "_total") {
			y = perSecond(func(previous, s *sample) float64 {
				return math.Max(0, s.value(i, metric)-previous.value(i, metric)) / scale
			})
		}
		plot.Series = append(plot.Series, r.series(n.ID, y))
	}
}

func (r *rehearsal) describe() {
	r.result.Summary = fmt.Sprintf("%s devices on %s connections reported every %v for %.1f minutes to three secured nodes with %v.",
		report.Count(r.devices), report.Count(len(r.fleet.senders)), r.interval, r.minute(r.end), r.database)
	var cpu float64
	for i := range r.Nodes() {
		cpu += r.quantile(i, cpuSeconds, r.quiet, r.end, 1) - r.quantile(i, cpuSeconds, r.quiet, r.end, 0)
	}
	r.result.Figure(report.Number(r.rate()), "messages a second")
	r.result.Figure(report.Number(cpu/r.end.Sub(r.quiet).Seconds()), "cores for all nodes, after the faults")
	r.plot("Acknowledgements", "messages/s", r.series("PUBACK", perSecond(func(_, s *sample) float64 { return s.acked })))
	r.plot("Time from a message's timestamp to its PUBACK", "ms",
		r.series("median", func(_, s *sample) float64 { return s.p50 }),
		r.series("p99", func(_, s *sample) float64 { return s.p99 })).Log = true
	r.plot("Sink", "million records", r.series("delivered", func(_, s *sample) float64 { return s.sunk / 1e6 }))
	r.plotNodes("CPU", "cores", cpuSeconds, 1)
	r.plotNodes("Resident memory", "MiB", resident, mib)
	r.plotNodes("Memory in use", "MiB", liveMemory, mib)
	r.plotNodes("Goroutines", "goroutines", goroutines, 1)
	r.plotNodes("File descriptors", "descriptors", descriptors, 1)
	r.plotNodes("Write-ahead log", "MiB", logSize, mib)
	r.plotNodes("Tier", "rows", tierRows, 1)
	table := r.result.Table("Alarms and errors", "Fault", "Kind", ">Count", ">First minute", ">Last minute", "First text")
	for _, f := range r.journal.findings() {
		table.Row(cmp.Or(f.cause, "NONE"), f.kind, f.count, r.minute(f.at), r.minute(f.last), fmt.Sprintf("%.300s", f.text))
	}
	table = r.result.Table("Connections closed by the nodes", "Fault", "Reason", ">Count", ">First minute", ">Last minute")
	for _, s := range r.disconnects.summarize(r.journal.episodes) {
		table.Row(s.fault, s.reason, int(s.count), r.minute(s.first), r.minute(s.last))
	}
}
