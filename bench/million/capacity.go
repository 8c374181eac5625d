package million

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/bench/report"
)

const (
	// The search ends when a rate that failed is at most capacityResolution times one that passed.
	capacityResolution = 1.12
	capacityStep       = 1.25
	capacityTrialsMax  = 8
	// faultShare of the capacity is offered during the faults.
	faultShare = 0.7
)

// Trial is one run of a search, on a new cluster and without faults.
type Trial struct {
	Rate    float64 `json:"offered_per_second"`
	Steady  *Steady `json:"steady"`
	Failure string  `json:"failure,omitempty"` // the first check that failed
}

// Search finds the highest rate at which one executable passes all checks.
type Search struct {
	Name     string  `json:"name"`
	Capacity float64 `json:"capacity_per_second"` // 0 if no trial passed
	Trials   []Trial `json:"trials"`

	binary string
}

// CapacityResult is the result of FindCapacity.
type CapacityResult struct {
	Searches []*Search     `json:"searches"` // this version, then the baseline
	Faults   *Result       `json:"faults"`
	Checks   report.Checks `json:"-"`
}

// FindCapacity searches from the rate of cfg, alternating with the baseline if there is one, and then runs the faults.
func FindCapacity(ctx context.Context, cfg Config, baseline string) (*CapacityResult, error) {
	if cfg.Database != "" || cfg.Dir != "" || cfg.Fit {
		return nil, errors.New("--capacity needs a new cluster for each trial, and cannot be combined with --database, --data or --fit")
	}
	cfg.Reference = 0
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	own := &Search{Name: "this version", binary: cfg.NodeBinary}
	res := &CapacityResult{Searches: []*Search{own}}
	if baseline != "" {
		res.Searches = append(res.Searches, &Search{Name: "baseline", binary: baseline})
	}
	for range capacityTrialsMax {
		for _, s := range res.Searches {
			if err := res.step(ctx, cfg, s); err != nil {
				return nil, fmt.Errorf("%s: %w", s.Name, err)
			}
		}
	}
	for _, s := range res.Searches {
		_, more := s.next(0)
		res.Checks = append(res.Checks, report.Check{
			Name: "The search finds the capacity (" + s.Name + ")", Passed: !more,
			Detail: fmt.Sprintf("%.0f messages/s is the highest rate that passed in %d trials", s.Capacity, len(s.Trials)),
		})
	}
	if own.Capacity == 0 || slices.Equal(cfg.Faults, []string{faultsNone}) {
		return res, nil
	}
	var err error
	cfg.setRate(faultShare * own.Capacity)
	if res.Faults, err = Run(ctx, cfg); err != nil {
		return nil, fmt.Errorf("faults: %w", err)
	}
	res.Checks = append(res.Checks, res.Faults.Checks...)
	return res, nil
}

func (c *Config) setRate(rate float64) {
	c.Interval = time.Duration(float64(c.Devices) / rate * float64(time.Second)).Round(time.Millisecond)
}

// step runs the next trial of a search, if it needs one.
func (res *CapacityResult) step(ctx context.Context, cfg Config, s *Search) error {
	rate, more := s.next(cfg.shape().rate())
	if !more {
		return nil
	}
	cfg.setRate(rate)
	cfg.NodeBinary = s.binary
	cfg.Faults = []string{faultsNone}
	r, err := Run(ctx, cfg)
	if err := errors.Join(err, ctx.Err()); err != nil {
		return err
	}
	t := Trial{Rate: r.Rate, Steady: r.Steady}
	if i := slices.IndexFunc(r.Checks, func(c report.Check) bool { return !c.Passed }); i >= 0 {
		t.Failure = r.Checks[i].Name
	}
	if r.Audit != nil { // overload excuses neither a loss nor a duplicate
		if checks := r.Audit.checks(); checks.Err() != nil {
			res.Checks = append(res.Checks, checks.Of(fmt.Sprintf("%s, %.0f messages/s", s.Name, t.Rate))...)
		}
	}
	s.add(t)
	fmt.Fprintf(cfg.Progress, "%s at %.0f messages/s: %s\n", s.Name, t.Rate, t.verdict())
	return nil
}

func (t *Trial) verdict() string {
	if t.Failure == "" {
		return "passed"
	}
	return "failed: " + t.Failure
}

func (s *Search) add(t Trial) {
	s.Trials = append(s.Trials, t)
	if t.Failure == "" {
		s.Capacity = max(s.Capacity, t.Rate)
	}
}

// next returns the rate of the next trial, or false if the capacity is known.
func (s *Search) next(first float64) (rate float64, more bool) {
	var failed *Trial // the lowest
	for i := range s.Trials {
		if t := &s.Trials[i]; t.Failure != "" && (failed == nil || t.Rate < failed.Rate) {
			failed = t
		}
	}
	switch {
	case len(s.Trials) == 0:
		return first, true
	case failed == nil:
		return s.Capacity * capacityStep, true
	case s.Capacity > 0:
		return min(math.Sqrt(s.Capacity*failed.Rate), s.Capacity*math.Sqrt(capacityStep)), failed.Rate > s.Capacity*capacityResolution
	case failed.Steady == nil:
		return failed.Rate / 2, true
	}
	return min(max(failed.Steady.Acknowledged, failed.Rate/10), failed.Rate/math.Sqrt(capacityStep)), true
}

// Report formats the result.
func (res *CapacityResult) Report() *report.Report {
	out := &report.Report{
		Title: "Capacity", Checks: res.Checks,
		Summary: fmt.Sprintf("The highest rate at which a new cluster passes every check, within %.0f%%. Nodes and generator share one machine.", 100*(capacityResolution-1)),
	}
	table := out.Table("Trials", "nodes", ">offered/s", ">acknowledged/s", ">p99 ms", ">us/message", ">CPU headroom", "result")
	for _, s := range res.Searches {
		out.Figure(report.Number(s.Capacity), "messages per second: "+s.Name)
		for _, t := range s.Trials {
			if t.Steady == nil {
				table.Row(s.Name, t.Rate, "-", "-", "-", "-", t.verdict())
				continue
			}
			table.Row(s.Name, t.Rate, t.Steady.Acknowledged, t.Steady.P99, t.Steady.CPU, t.Steady.headroomText(), t.verdict())
		}
	}
	if s := res.Searches; len(s) == 2 && s[1].Capacity > 0 {
		out.Figure(fmt.Sprintf("%.2f times", s[0].Capacity/s[1].Capacity), "the capacity of the baseline")
	}
	if r := res.Faults; r != nil {
		out.Figure(report.Number(r.Rate), "messages per second during the faults")
		out.Figure(size(r.MemoryPeak), "peak memory of all nodes in that run")
		r.addSteady(out)
		r.addRecoveries(out)
		r.addPlots(out)
	}
	return out
}
