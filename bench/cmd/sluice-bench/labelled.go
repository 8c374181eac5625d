package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"sync"

	"github.com/sluice-iot/sluice/bench/command"
	"github.com/sluice-iot/sluice/bench/lasting"
	"github.com/sluice-iot/sluice/bench/nab"
	"github.com/sluice-iot/sluice/bench/report"
)

type labelledCmd struct {
	Data          string `required:"" placeholder:"DIR" help:"Directory with the folders labelled, tep, nab, healthy and unseen, and optionally further."`
	command.Flags `set:"seed=1"`
}

func (labelledCmd) Help() string {
	return "Counts the events found, the false alerts and the healthy time in alert on recordings with labelled faults. Beside it runs a rule that alerts at six standard deviations of the last 288 readings."
}

type labelledResult struct {
	Set      string         `json:"set"`
	Sluice   lasting.Events `json:"sluice"`
	SixSigma lasting.Events `json:"six_sigma"`
	Matched  lasting.Events `json:"sigma_with_equal_false_alerts"`
}

type labelledReport struct {
	Sets     []labelledResult `json:"sets"`
	NAB      float64          `json:"nab"`
	Injected []lasting.Result `json:"injected"` // of injectedSets
	Ordinary []ordinaryResult `json:"ordinary"`
}

var injectedSets = []string{"healthy", "unseen"}

func (c *labelledCmd) Run(ctx context.Context) error {
	return command.Run(ctx, program, c.Flags, c.Data, evaluateLabelled)
}

func evaluateLabelled(_ context.Context, dir string) (*labelledReport, error) {
	sets, corpus, err := lasting.LoadLabelled(dir)
	if err != nil {
		return nil, err
	}
	for _, set := range sets {
		if set.Name == "aiops_kpi" {
			sets = append(sets, set.Smallest(6))
		}
	}
	r := new(labelledReport)
	for _, part := range []string{"development", "heldout"} {
		ordinary, labelled, err := lasting.LoadFurther(filepath.Join(dir, "further"), part)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		sets = append(sets, labelled...)
		r.Ordinary = append(r.Ordinary, evaluateOrdinary(part, ordinary...)...)
	}
	r.Sets = make([]labelledResult, len(sets))
	var running sync.WaitGroup
	defer running.Wait()
	for i, set := range sets {
		running.Go(func() {
			ours, rule := set.Evaluate(lasting.Sluice), lasting.NewSigmaRule(set)
			r.Sets[i] = labelledResult{Set: set.Name, Sluice: ours, SixSigma: rule.At(6), Matched: rule.Matched(ours.FalseAlerts)}
		})
	}
	for _, name := range injectedSets {
		recordings, err := lasting.Load(filepath.Join(dir, name))
		if err != nil {
			return nil, err
		}
		r.Injected = append(r.Injected, lasting.Evaluate(recordings, lasting.Sluice))
		r.Ordinary = append(r.Ordinary, evaluateOrdinary(name, lasting.OrdinarySet(name, recordings))...)
	}
	sheet, err := corpus.Prepare(corpus.Scores())
	if err == nil {
		r.NAB = sheet.Best(nab.Standard).Score
	}
	return r, err
}

func (l *labelledReport) Report() *report.Report {
	r := &report.Report{Title: "Labelled recordings", Summary: "Events found / false alerts / share of healthy time in alert, with default settings."}
	r.Figure(fixed(l.NAB, 1), "NAB score at the best threshold")
	cell := func(e lasting.Events) string {
		return fmt.Sprintf("%d / %d / %.1f%%", e.Found, e.FalseAlerts, e.InAlertPercent())
	}
	t := r.Table("Events", "set", ">events", ">sluice", ">F1", ">covered", ">six sigma", ">sigma, no more false alerts")
	for _, x := range l.Sets {
		t.Row(x.Set, x.Sluice.Events, cell(x.Sluice), fixed(x.Sluice.F1(), 2), fixed(x.Sluice.CoveredPercent(), 0)+"%", cell(x.SixSigma), cell(x.Matched))
	}
	t.Note = "Covered is the mean share of an event during which an alert is open."
	reportOrdinary(r, l.Ordinary)
	reportGrades(r, l.Ordinary)
	t = r.Table("Injected faults", "set", ">faults", ">found", ">other alerts per device-month", ">open at the end")
	for i, x := range l.Injected {
		faults, found := x.Total()
		t.Row(injectedSets[i], faults, found, fixed(float64(x.FalseAlarms)/x.Months, 2), x.OpenAtEnd)
	}
	return r
}

func fixed(f float64, digits int) string { return strconv.FormatFloat(f, 'f', digits, 64) }
