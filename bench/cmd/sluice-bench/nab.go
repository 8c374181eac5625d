package main

import (
	"context"
	"fmt"
	"math"

	"github.com/sluice-iot/sluice/bench/command"
	"github.com/sluice-iot/sluice/bench/nab"
	"github.com/sluice-iot/sluice/bench/report"
)

type nabCmd struct {
	Data string `required:"" placeholder:"DIR" help:"Directory containing nab.tar.gz and published_scores.tar.xz, or the unpacked benchmark."`
	command.Flags
}

func (nabCmd) Help() string {
	return "Runs the Numenta Anomaly Benchmark with the detector's default parameters, and reproduces the published scores of detectors whose per-row scores are supplied."
}

func (c *nabCmd) Run(ctx context.Context) error {
	return command.Run(ctx, program, c.Flags, c.Data, func(_ context.Context, dir string) (*nabResult, error) {
		r, err := nab.Run(dir)
		return (*nabResult)(r), err
	})
}

type nabResult nab.Report

const (
	nabFiles = 58 // of the whole benchmark
	nabFloor = 55 // as in the tests of package nab: well below what is measured, so that a loss of detection is noticed
)

func (n *nabResult) Report() *report.Report {
	r := &report.Report{Title: "Numenta Anomaly Benchmark", Summary: "Detection of labelled anomalies in public time series. A perfect detector scores 100; one that detects nothing scores 0."}
	ours := n.Ours.Corpus[nab.Standard.Name]
	r.Figure(report.Number(ours), "Sluice's score, with the threshold optimised by the benchmark")
	r.Figure(report.Number(n.Ours.Fixed[nab.Standard.Name]), "Sluice's score with a fixed threshold, as in production")
	if n.Files == nabFiles {
		r.Check("The detector reaches its minimum score", ours >= nabFloor, "%.2f in the standard profile, at least %d required", ours, nabFloor)
	}
	bars := &report.Bars{Title: "Score in the standard profile", Note: "The detector's constants were tuned with knowledge of this benchmark, so Sluice's scores are optimistic."}
	r.Add(bars)
	t := r.Table(fmt.Sprintf("Numenta Anomaly Benchmark: %d files, %s rows, %d windows", n.Files, report.Number(float64(n.Rows)), n.Windows), "detector", "threshold")
	for _, p := range nab.Profiles() {
		t.Columns = append(t.Columns, ">"+p.Name)
	}
	row := func(detector, threshold string, scores map[string]float64) {
		if scores == nil {
			return
		}
		cells := []any{detector, threshold}
		for _, p := range nab.Profiles() {
			cells = append(cells, fmt.Sprintf("%.2f", scores[p.Name]))
		}
		t.Row(cells...)
		if detector == "sluice" || threshold == "published figure" {
			bars.Add("", detector+", "+threshold, scores[nab.Standard.Name])
		}
	}
	row("sluice", "from the corpus", n.Ours.Corpus)
	row("sluice", "cross-validated", n.Ours.CrossValidated)
	row("sluice", "severity 50, fixed", n.Ours.Fixed)
	for _, l := range n.Reproduced {
		row(l.Detector, "published figure", l.Published)
		row(l.Detector, "reproduced here", l.Corpus)
		row(l.Detector, "cross-validated", l.CrossValidated)
		off := 0.0
		for profile, published := range l.Published {
			off = max(off, math.Abs(l.Corpus[profile]-published))
		}
		r.Check("The scorer reproduces the published scores of "+l.Detector, off <= 0.01, "maximum difference %.5f", off)
	}
	for _, l := range n.Published {
		row(l.Detector, "published figure", l.Published)
	}
	return r
}
