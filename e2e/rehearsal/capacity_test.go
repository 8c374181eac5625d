package rehearsal

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/bench/reference"
	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/bench/usage"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// A rate is sustained if acknowledgements are this prompt, and the sink and a database have its messages this soon after the step.
const (
	p99Max = time.Second
	lagMax = 10 * time.Second
)

// TestCapacity raises the rate of the same fleet on a bare cluster and on that of the rehearsal, until each falls behind.
func TestCapacity(t *testing.T) {
	cfg := readConfig(t)
	result := beginReport(t, &cfg, "Capacity of the production configuration", "rehearsal-capacity")
	steps := result.Table("Steps", "Configuration", ">Messages/s", ">Node CPU, µs per message", ">p99, ms", ">Lag, s", ">Largest node, MiB", "Sustained")
	bars := &report.Bars{Title: "Highest sustained rate", Unit: "messages/s"}
	result.Add(bars)
	for _, name := range []string{"bare", "production"} {
		t.Run(name, func(t *testing.T) {
			s := &staircase{name: name, steps: steps, length: variable(t, "STEP", "2m", time.ParseDuration)}
			s.prepare(t, cfg)
			rate := s.climb(variable(t, "STEPS", "8", strconv.Atoi))
			result.Summary = fmt.Sprintf("Three nodes with %v, in steps of %v. The fleet and all other parts share their machine.", s.database, s.length)
			result.Check("The "+name+" cluster sustains a rate", rate > 0, "%s messages/s", report.Number(rate))
			bars.Add("", name, rate)
		})
	}
	must(t, result.Checks.Err())
}

// staircase measures one configuration.
type staircase struct {
	*production
	name   string
	steps  *report.Table
	length time.Duration
	round  int // with which the next step begins
	viewer *dashboards
}

func (s *staircase) prepare(t *testing.T, cfg config) {
	if s.name == "bare" {
		s.production = newProduction(t, cfg)
		s.cluster = startCluster(t, &cfg, devcluster.Options{Nodes: 3, Database: s.database.url})
		s.loadHistory(-1) // creates the devices
	} else {
		s.production = startProduction(t, cfg)
		s.lake.consume(t, s.journal, func([]byte) {})
	}
	must(t, s.await(s.stored))
	must(t, s.await(s.drained))
}

// drained fails while a database or the sink is behind. The embedded store and a batch window hold rows back by design.
func (s *staircase) drained(ctx context.Context) error {
	status, err := s.api.Status(ctx)
	if err == nil && s.database.url != "" && status.BatchWindowSeconds == 0 {
		err = s.stored(ctx)
	}
	if err != nil || s.lake == nil {
		return err
	}
	ledger, err := s.api.Ledger(ctx)
	want := (int64(ledger.Totals.Applied) - meteredDevices*reference.MeteredSteps) * reference.RoutineSensors
	if got := s.lake.records.Load(); err == nil && got < want {
		err = fmt.Errorf("the sink has %d of %d records", got, want)
	}
	return err
}

// climb doubles the rate until a step fails, and then bisects to within 15%. It returns the highest sustained rate.
func (s *staircase) climb(stepsMax int) (passed float64) {
	rate, failed := s.rate(), 0.0
	for n := 0; n < stepsMax && (failed == 0 || failed > 1.15*passed); n++ {
		if s.step(rate) {
			passed = rate
		} else {
			failed = rate
		}
		rate *= 2
		if failed > 0 {
			rate = (passed + failed) / 2
		}
	}
	if failed == 0 {
		s.steps.Note += "The " + s.name + " cluster has not reached its limit: raise STEPS. "
	}
	return passed
}

func (s *staircase) step(rate float64) bool {
	s.routine.Interval = time.Duration(float64(s.devices) / rate * float64(time.Second))
	f := s.startFleet(s.round)
	defer f.stop()
	if s.lake != nil && s.viewer == nil {
		s.viewer = s.openDashboards()
	}
	var end time.Time
	used, err := usage.Measure(s.Nodes(), func() (err error) {
		time.Sleep(s.length)
		if end, err = f.finish(); err != nil {
			return err
		}
		return s.await(s.drained)
	})
	must(s.t, err)
	lag := time.Since(end)
	latency := f.takeLatency()
	p99 := latency.ValueAtQuantile(99)
	sustained := p99 <= p99Max.Milliseconds() && lag <= lagMax && s.healthy(s.t.Context()) == nil
	s.round = int(end.Sub(f.routine.Start)/f.routine.Interval) + 1
	s.steps.Row(s.name, rate, used.CPU.Microseconds()/latency.TotalCount(), p99, lag.Seconds(), used.Resident.Total/mib, sustained)
	say("%v", s.steps.Rows[len(s.steps.Rows)-1])
	return sustained
}
