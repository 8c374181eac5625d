package compare

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/report"
)

// Result of a comparison.
type Result struct {
	Duration time.Duration `json:"load_duration_ns"`
	Rounds   int           `json:"rounds"`
	Rival    string        `json:"rival"`
	ZoneRTT  time.Duration `json:"zone_rtt_ns,omitempty"`
	Loads    []string      `json:"loads"`
	Systems  []*System     `json:"systems"`
}

// System is one of those compared, and what it did.
type System struct {
	Name     string `json:"name"`
	Version  string `json:"version"`
	AckMeans string `json:"acknowledgement_means"`
	Checked  string `json:"checked"`
	// Loads has those that it got through, by name.
	Loads  map[string]*Measure `json:"loads"`
	Checks []report.Checks     `json:"checks"` // by round

	promise string // what its checks amount to
}

// Measure is the medians of the rounds, figure by figure, and the rounds.
type Measure struct {
	Sample
	Rounds []Sample `json:"rounds"`
}

// Run measures. A system that does not start the first time is an error; one that breaks later fails a check.
func Run(ctx context.Context, cfg Config) (*Result, error) {
	p, err := cfg.plan()
	if err != nil {
		return nil, err
	}
	res := &Result{Duration: cfg.Duration, Rounds: cfg.Rounds, Rival: p.rival, ZoneRTT: cfg.ZoneRTT}
	for _, l := range p.loads {
		res.Loads = append(res.Loads, l.name)
	}
	for _, s := range p.systems {
		if s.reach != nil {
			if err := s.reach(ctx); err != nil {
				return nil, fmt.Errorf("%s: %w", s.Name, err)
			}
		}
		s.Loads = map[string]*Measure{}
		res.Systems = append(res.Systems, &s.System)
	}
	order := rand.New(rand.NewPCG(cfg.Seed, 0)).Perm(len(p.systems))
	for round := range cfg.Rounds {
		for i := range order {
			s := p.systems[order[(i+round)%len(order)]] // another goes first each time
			checks, err := cfg.turn(ctx, s, p.loads, round+1)
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
			if err != nil && round == 0 && checks == nil {
				return nil, fmt.Errorf("%s: %w", s.Name, err)
			}
			if err != nil {
				checks = append(checks, report.Check{Name: "The system starts and stops", Detail: err.Error()})
			}
			s.Checks = append(s.Checks, checks)
		}
	}
	return res, nil
}

// turn starts a system, loads it, checks it and stops it.
func (c *Config) turn(ctx context.Context, s *system, loads []load, round int) (checks report.Checks, err error) {
	say := func(text string) { fmt.Fprintf(c.Progress, "round %d of %d, %s: %s\n", round, c.Rounds, s.Name, text) }
	// A target keeps what earlier runs have sent, and may drop what it has seen.
	t := &turn{cfg: c, say: say, label: fmt.Sprintf("%s-%d", url.PathEscape(s.Name), round), prefix: "b" + strconv.FormatInt(time.Now().Unix(), 36)}
	dir, remove, err := c.directory(t.label)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, remove()) }()
	say("starting")
	if t.server, err = s.start(ctx, dir); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, t.server.stop()) }()
	answered := report.Check{Name: t.tally.Answered().Name, Passed: true}
	for _, l := range loads {
		sample, err := t.measure(ctx, l)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if err != nil {
			answered.Passed, answered.Detail = false, fmt.Sprintf("%s: %v", l.title, err)
			say(answered.Detail)
			break
		}
		s.add(l.name, sample)
		say(l.title + ": " + sample.String())
	}
	if t.tally.Sent == 0 && answered.Passed { // idle alone: the checks need messages
		if _, err := t.publish(ctx, bench.Load{Window: 1, Most: 10, Duration: time.Minute}); err != nil {
			answered.Passed, answered.Detail = false, err.Error()
		}
	}
	if answered.Passed {
		answered = t.tally.Answered()
	}
	say("checking")
	return append(report.Checks{answered}, t.server.check(ctx, t)...), nil
}

// directory is a new one for the data and logs of a turn; below --data it stays.
func (c *Config) directory(label string) (dir string, remove func() error, err error) {
	if c.Dir == "" {
		dir, err = os.MkdirTemp("", "sluice-bench-")
		return dir, func() error { return os.RemoveAll(dir) }, err
	}
	if err = os.MkdirAll(c.Dir, 0o750); err == nil {
		dir, err = os.MkdirTemp(c.Dir, label+"-")
	}
	return dir, func() error { return nil }, err
}

func (s *System) add(load string, round Sample) {
	if s.Loads[load] == nil {
		s.Loads[load] = &Measure{}
	}
	m := s.Loads[load]
	m.Rounds = append(m.Rounds, round)
	for i, f := range m.figures() {
		var values []float64
		for j := range m.Rounds {
			values = append(values, *m.Rounds[j].figures()[i])
		}
		slices.Sort(values)
		*f = (values[(len(values)-1)/2] + values[len(values)/2]) / 2
	}
}

func (s *Sample) figures() []*float64 {
	return []*float64{&s.Rate, &s.P50, &s.P99, &s.CPU, &s.Core, &s.Memory, &s.Flushed}
}

func (s *Sample) String() string {
	cost := fmt.Sprintf("%s %% of a core, %s MiB", known(s.Core), known(s.Memory))
	if s.Rate == 0 {
		return cost
	}
	return fmt.Sprintf("%s/s, p50 %s ms, p99 %s ms, %s us of CPU per message, %s", known(s.Rate), known(s.P50), known(s.P99), known(s.CPU), cost)
}
