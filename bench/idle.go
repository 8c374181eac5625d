package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// IdleConfig of a cluster that has nothing to do.
type IdleConfig struct {
	Duration time.Duration `default:"30s" help:"Duration of the measurement."`
	Setup    `set:"shards=256"`
}

// Idle is what a cluster of three costs while nobody talks to it.
type Idle struct {
	Duration time.Duration `json:"duration_ns"`
	Shards   uint32        `json:"shards"`
	Cores    float64       `json:"cores"` // of CPU, all nodes together
	Load     float64       `json:"load_average"`

	Checks report.Checks `json:"-"`
}

// aloneFirst is how long a new cluster is left alone first.
const aloneFirst = 10 * time.Second

// RunIdle measures it.
func RunIdle(ctx context.Context, cfg IdleConfig) (out *Idle, err error) {
	c, stop, err := cfg.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, stop()) }()
	fmt.Fprintf(cfg.Progress, "measuring an idle cluster of %d shards for %v\n", cfg.Shards, aloneFirst+cfg.Duration)
	spent := func(after time.Duration) (sum time.Duration, err error) {
		if err := retry.Sleep(ctx, after); err != nil {
			return 0, err
		}
		for _, n := range c.Nodes() {
			cpu, err := CPUOf(n.PID)
			if err != nil {
				return 0, err
			}
			sum += cpu
		}
		return sum, nil
	}
	before, err := spent(aloneFirst)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	after, err := spent(cfg.Duration)
	if err != nil {
		return nil, err
	}
	out = &Idle{Duration: cfg.Duration, Shards: cfg.Shards, Cores: (after - before).Seconds() / time.Since(began).Seconds(), Load: loadAverage()}
	out.Checks, err = cfg.judgeAwake(ctx, c)
	return out, err
}

// Report is the result for people.
func (i *Idle) Report() *report.Report {
	r := &report.Report{Title: "An idle cluster", Checks: i.Checks,
		Summary: "CPU usage of three idle nodes. A few messages are sent afterwards to confirm that they still work."}
	r.Figure(report.Number(i.Cores)+" cores", fmt.Sprintf("in total for three nodes with %d idle shards, over %v at a load average of %.1f", i.Shards, i.Duration, i.Load))
	return r
}
