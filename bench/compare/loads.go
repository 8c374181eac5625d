package compare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/patterns"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// load is what the connections do: QoS 1, a device each, messages of about 200 bytes with four readings.
type load struct {
	name, title string
	rate        float64 // messages per second; 0: whenever the window allows
	window      int     // of each connection; 0: nobody connects
	connections int     // 0: the default
	afterFull   bool    // begins at the end of the heaviest load, while a store is busy with that

	pattern *patterns.Pattern // publishers and subscribers instead of telemetry; may be nil
}

const (
	connections = 50
	fullWindow  = 80
	warmUp      = time.Second // of each load, before it is measured
	// idleAfter is when what a start has caused is over.
	idleAfter = 5 * time.Second
	flushWait = 75 * time.Second // a little more than the default of flush.interval
)

// loads are in the order in which they run: what a heavy one leaves to do must not fall on a light one.
var loads = append([]load{
	{name: "idle", title: "idle"},
	{name: "500", title: "500/s", rate: 500, window: fullWindow},
	{name: "2000", title: "2,000/s", rate: 2000, window: fullWindow},
	{name: "10000", title: "10,000/s", rate: 10_000, window: fullWindow},
	{name: "20000", title: "20,000/s", rate: 20_000, window: fullWindow},
	{name: "40000", title: "40,000/s", rate: 40_000, window: fullWindow},
	{name: "50x16", title: "50 x 16 in flight", window: 16},
	{name: "3000x1", title: "3,000 x 1 in flight", window: 1, connections: 3000},
	{name: "4000", title: "4,000 in flight", window: fullWindow},
	{name: "2000-after", title: "2,000/s after full load", rate: 2000, window: fullWindow, afterFull: true},
}, patternLoads()...)

// allPatterns selects every load with subscribers.
const allPatterns = "patterns"

func loadsNamed(names []string) (out []load, err error) {
	known := []string{allPatterns}
	for _, l := range loads {
		known = append(known, l.name)
		if slices.Contains(names, l.name) || l.pattern != nil && slices.Contains(names, allPatterns) {
			out = append(out, l)
		}
	}
	if len(out) == 0 || slices.ContainsFunc(names, func(n string) bool { return !slices.Contains(known, n) }) {
		return nil, fmt.Errorf("invalid --loads %s: choose from %s", strings.Join(names, ","), strings.Join(known, ","))
	}
	return out, nil
}

// Sample is one system under one load. CPU and memory are those of all its processes, and absent where these are not known.
type Sample struct {
	Rate    float64 `json:"acknowledged_per_second,omitempty"`
	P50     float64 `json:"p50_ms,omitempty"`
	P99     float64 `json:"p99_ms,omitempty"`
	CPU     float64 `json:"cpu_us_per_message,omitempty"`
	Core    float64 `json:"cpu_percent_of_a_core,omitempty"`
	Memory  float64 `json:"resident_mib,omitempty"`     // at the end
	Flushed float64 `json:"messages_flushed,omitempty"` // by Sluice from its log to its store meanwhile
	// Seconds are kept of loads with a rate only: at full load the generator has no time to spare.
	Seconds []bench.Second `json:"seconds,omitempty"`
}

// turn is one system in one round.
type turn struct {
	cfg     *Config
	server  *server
	say     func(progress string)
	label   string // of its files
	prefix  string // of its devices and clients
	results []*bench.Result
	tally   bench.Tally

	patternMessages uint64 // acknowledged; not telemetry, and therefore not in tally
}

// publish runs a load on devices that nothing has used yet, and keeps what the checks need.
func (t *turn) publish(ctx context.Context, l bench.Load) (*bench.Result, error) {
	l.Addrs, l.Login, l.Connections, l.Seed = t.server.addrs, t.server.login, cmp.Or(l.Connections, connections), t.cfg.Seed
	l.Prefix = fmt.Sprintf("%s%x", t.prefix, len(t.results))
	res, err := bench.Run(ctx, l)
	if res != nil {
		t.results = append(t.results, res)
		t.tally.Add(res)
		if err != nil || res.Acked < res.Published {
			first, _, _ := strings.Cut(fmt.Sprint(errors.Join(err, errors.New("timeout"))), "\n") // connections break alike
			err = fmt.Errorf("%d of %d publishes were not acknowledged: %s", res.Published-res.Acked, res.Published, first)
		}
	}
	return res, err
}

func (t *turn) measure(ctx context.Context, l load) (s Sample, err error) {
	if l.pattern != nil {
		return t.measurePattern(ctx, l)
	}
	if l.window == 0 {
		retry.Wait(ctx, min(idleAfter, t.cfg.Duration))
		_, err = t.watch(ctx, l, &s, func() { retry.Wait(ctx, t.cfg.Duration) })
		return s, err
	}
	before := bench.Load{Rate: l.rate, Window: l.window, Duration: warmUp}
	if l.afterFull {
		before.Rate, before.Duration = 0, t.cfg.Duration
	}
	if _, err := t.publish(ctx, before); err != nil {
		return s, err
	}
	// Sluice flushes when enough has come together or a minute is over, so the first stretch may have nothing of it.
	for end := time.Now().Add(flushWait); ; {
		s, err = t.stretch(ctx, l)
		if err != nil || !l.afterFull || t.server.cluster == nil || s.Flushed > 0 || time.Now().After(end) {
			return s, err
		}
		t.say(l.title + ": no flush during the measurement, repeating")
	}
}

// stretch measures a load for the duration.
func (t *turn) stretch(ctx context.Context, l load) (s Sample, err error) {
	var timeline bench.Timeline
	var cpu time.Duration
	measured := bench.Load{Connections: l.connections, Rate: l.rate, Window: l.window, Duration: t.cfg.Duration, Around: func(publish func()) (err error) {
		cpu, err = t.watch(ctx, l, &s, func() { timeline.Began = time.Now(); publish() })
		return err
	}}
	if l.rate > 0 {
		measured.Latency = timeline.Add
	}
	res, err := t.publish(ctx, measured)
	if err != nil {
		return s, err
	}
	s.Rate, s.CPU, s.Seconds = res.Rate(), cpu.Seconds()*1e6/float64(max(res.Acked, 1)), timeline.Seconds()
	s.P50, s.P99 = float64(res.Latency.ValueAtQuantile(50))/1000, float64(res.Latency.ValueAtQuantile(99))/1000
	return s, nil
}

// watch notes what the server spends during something, and returns its CPU time.
func (t *turn) watch(ctx context.Context, l load, s *Sample, during func()) (time.Duration, error) {
	flushed, err := t.flushed(ctx, l)
	if err != nil {
		return 0, err
	}
	profiled := t.profile(ctx, l)
	before, _, errBefore := t.server.usage()
	began := time.Now()
	during()
	after, bytes, errAfter := t.server.usage()
	s.Core, s.Memory = 100*(after-before).Seconds()/time.Since(began).Seconds(), float64(bytes)/(1<<20)
	now, err := t.flushed(ctx, l)
	s.Flushed = float64(now - flushed)
	return after - before, errors.Join(errBefore, errAfter, err, profiled())
}

// flushed is how many messages the store of a Sluice has. An idle one is not asked, which might wake it.
func (t *turn) flushed(ctx context.Context, l load) (uint64, error) {
	if t.server.cluster == nil || l.window == 0 {
		return 0, nil
	}
	counts, err := bench.LedgerOf(ctx, t.server.cluster)
	return counts.Flushed, err
}

// profile begins the profiles that are wanted; what it returns waits for them.
func (t *turn) profile(ctx context.Context, l load) func() error {
	var nodes []*devcluster.Node
	if t.cfg.Profiles != "" && t.server.cluster != nil {
		nodes = t.server.cluster.Nodes()
	}
	var wg sync.WaitGroup
	errs := make([]error, len(nodes))
	for i, n := range nodes {
		path := filepath.Join(t.cfg.Profiles, fmt.Sprintf("%s-%s-%s.pprof", t.label, l.name, n.ID))
		wg.Go(func() { errs[i] = bench.SaveProfile(ctx, n, t.cfg.Duration, path) })
	}
	return func() error { wg.Wait(); return errors.Join(errs...) }
}
