package scenarios

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/mqtt"
	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// ShadowsConfig of the scenario of device shadows.
type ShadowsConfig struct {
	Devices  int           `default:"50" help:"Number of connected devices, each with an application on another node."`
	Rate     int           `default:"200" help:"Total desired-state changes per second; each triggers a reported-state update."`
	Duration time.Duration `default:"20s" help:"Duration of the measurement."`
	Fill     int           `default:"0" help:"First create a 1 KiB shadow for this many other devices, measure memory, then kill and restart a node."`
	bench.Setup
}

// Shadows is how fast shadows answer, and what many of them cost.
type Shadows struct {
	Devices    int           `json:"devices"`
	Rate       float64       `json:"updates_per_second"`
	Accepted   bench.Gaps    `json:"update_to_accepted"`
	Delta      bench.Gaps    `json:"desired_to_delta"`
	Filled     *ShadowsFill  `json:"filled,omitempty"`
	LoadBefore float64       `json:"load_average_before"`
	LoadAfter  float64       `json:"load_average_after"`
	Checks     report.Checks `json:"-"`
}

// ShadowsFill is a cluster with many shadows. Memory is resident, of the node that has most; each has all shadows.
type ShadowsFill struct {
	Shadows      int     `json:"shadows"`
	Rate         float64 `json:"updates_per_second"`
	MemoryBefore int64   `json:"memory_before_bytes"`
	MemoryAfter  int64   `json:"memory_after_bytes"`
	Restart      float64 `json:"restart_seconds"` // from kill -9 until the node is ready
}

const (
	shadowFields   = 32 // of 32 bytes each
	shadowFillers  = 256
	shadowSamples  = 1000
	shadowPatience = time.Minute
	// What a third party has measured of AWS IoT Core, over the internet: p50 in milliseconds.
	awsAccepted, awsDelta = 151, 121
)

// RunShadows measures it on a fresh cluster.
func RunShadows(ctx context.Context, cfg ShadowsConfig) (out *Shadows, err error) {
	c, stop, err := cfg.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, stop()) }()
	out = &Shadows{Devices: cfg.Devices}
	if cfg.Fill > 0 {
		if err := out.fill(ctx, &cfg, c); err != nil {
			return nil, err
		}
	}
	fmt.Fprintf(cfg.Progress, "%d changes per second for %v\n", cfg.Rate, cfg.Duration)
	out.LoadBefore = bench.LoadAverage()
	pairs, errs := make([]shadowPair, cfg.Devices), make([]error, cfg.Devices)
	began := time.Now()
	var wg sync.WaitGroup
	for i := range pairs {
		wg.Go(func() { errs[i] = pairs[i].run(ctx, &cfg, c.Nodes(), i) })
	}
	wg.Wait()
	var accepted, delta []time.Duration
	for i := range pairs {
		accepted, delta = append(accepted, pairs[i].accepted...), append(delta, pairs[i].delta...)
	}
	out.Rate = 2 * float64(len(delta)) / time.Since(began).Seconds()
	out.Accepted = bench.GapsOf(accepted)
	out.Delta = bench.GapsOf(delta)
	out.LoadAfter = bench.LoadAverage()
	check := report.Check{Name: "Every change arrives once and in order, as delta and as accepted", Passed: len(delta) > 0, Detail: report.Count(len(delta)) + " changes"}
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		check.Passed, check.Detail = false, errs[i].Error()
	}
	out.Checks = append(out.Checks, check)
	return out, ctx.Err()
}

// shadowPair is a device and its application.
type shadowPair struct{ accepted, delta []time.Duration }

func (p *shadowPair) run(ctx context.Context, cfg *ShadowsConfig, nodes []*devcluster.Node, i int) error {
	thing := fmt.Sprintf("lamp-%d", i)
	topic := "$aws/things/" + thing + "/shadow/update"
	var ends [2]*bench.Publisher
	for k, end := range [...]struct{ client, filter string }{{thing, "/delta"}, {"app-" + thing, "/accepted"}} {
		conn, err := bench.Dial(ctx, nodes[(i+k)%len(nodes)].MQTT, end.client)
		if err != nil {
			return err
		}
		defer conn.Stop()
		if err := conn.Subscribe(topic + end.filter); err != nil {
			return err
		}
		ends[k] = conn
	}
	device, app := ends[0], ends[1]
	period := time.Duration(cfg.Devices) * time.Second / time.Duration(cfg.Rate)
	began := time.Now()
	due := began.Add(time.Duration(rand.New(rand.NewPCG(cfg.Seed, uint64(i))).Int64N(int64(period))))
	for version := uint64(1); due.Sub(began) < cfg.Duration; version, due = version+2, due.Add(period) {
		sent := due // if it is late, that counts
		if wait := time.Until(due); wait > 0 {
			if err := retry.Sleep(ctx, wait); err != nil {
				return err
			}
			sent = time.Now()
		}
		if err := p.change(device, app, topic, version, sent); err != nil {
			return fmt.Errorf("%s: %w", thing, err)
		}
	}
	return nil
}

// change has the application desire something, and the device report it.
func (p *shadowPair) change(device, app *bench.Publisher, topic string, version uint64, sent time.Time) error {
	reported := make(chan error, 1)
	go func() {
		err := awaitVersion(device, version)
		if err == nil {
			p.delta = append(p.delta, time.Since(sent))
			err = updateShadow(device, topic, fmt.Appendf(nil, `{"state":{"reported":{"level":%d}},"clientToken":"r%[1]d"}`, version))
		}
		reported <- err
	}()
	err := updateShadow(app, topic, fmt.Appendf(nil, `{"state":{"desired":{"level":%d}},"clientToken":"d%[1]d"}`, version))
	if err == nil {
		err = awaitVersion(app, version)
		p.accepted = append(p.accepted, time.Since(sent))
	}
	if err = errors.Join(err, <-reported); err != nil {
		return err
	}
	return awaitVersion(app, version+1)
}

func updateShadow(p *bench.Publisher, topic string, payload []byte) error {
	_, err := p.Write(mqtt.V311.AppendPublish(nil, 1, topic, payload, false))
	return err
}

// awaitVersion takes the next message, which has to be of a version.
func awaitVersion(p *bench.Publisher, want uint64) error {
	for {
		if err := p.SetReadDeadline(time.Now().Add(shadowPatience)); err != nil {
			return err
		}
		if first, err := p.Reader.Peek(1); err != nil || mqtt.Type(first[0]>>4) != mqtt.Puback {
			break // receive meets the error, too
		}
		if _, err := p.ReadAck(); err != nil {
			return err
		}
	}
	payload, err := p.Receive(shadowPatience)
	if err != nil {
		return fmt.Errorf("wait for version %d: %w", want, err)
	}
	var got struct{ Version uint64 }
	if err := json.Unmarshal([]byte(payload), &got); err != nil || got.Version != want {
		return fmt.Errorf("got %s, want version %d", payload, want)
	}
	return nil
}

// filledState is 1 KiB that does not compress to less than half.
func filledState(seed uint64, device int) []byte {
	rng := rand.New(rand.NewPCG(seed, uint64(device)))
	b := []byte(`{"reported":{`)
	for i := range shadowFields {
		b = fmt.Appendf(b, `"setting_%02d":"%016x",`, i, rng.Uint64())
	}
	return append(b[:len(b)-1], "}}"...)
}

func filledThing(i int) string { return fmt.Sprintf("meter-%07d", i) }

// fill gives many devices a shadow, and sees whether they are there after a node has been killed.
func (s *Shadows) fill(ctx context.Context, cfg *ShadowsConfig, c *devcluster.Cluster) (err error) {
	f := &ShadowsFill{Shadows: cfg.Fill}
	if f.MemoryBefore, err = mostMemory(c); err != nil {
		return err
	}
	fmt.Fprintf(cfg.Progress, "creating shadows for %s devices\n", report.Count(cfg.Fill))
	began, errs := time.Now(), make([]error, shadowFillers)
	var next atomic.Int64
	var wg sync.WaitGroup
	for k := range errs {
		wg.Go(func() { errs[k] = fillShadows(ctx, cfg, c.Nodes()[k%len(c.Nodes())].MQTT, k, &next) })
	}
	wg.Wait()
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		return fmt.Errorf("fill shadows: %w", errs[i])
	}
	f.Rate = float64(cfg.Fill) / time.Since(began).Seconds()
	if f.MemoryAfter, err = mostMemory(c); err != nil {
		return err
	}
	n := c.Nodes()[0]
	began = time.Now()
	if err := errors.Join(n.Kill(), n.Start(), n.WaitReady(ctx)); err != nil {
		return err
	}
	f.Restart, s.Filled = time.Since(began).Seconds(), f
	if _, err := bench.AwaitSettled(ctx, c); err != nil {
		return err
	}
	return s.sample(ctx, cfg, n)
}

func fillShadows(ctx context.Context, cfg *ShadowsConfig, addr string, k int, next *atomic.Int64) error {
	conn, err := bench.Dial(ctx, addr, fmt.Sprintf("filler-%d", k))
	if err != nil {
		return err
	}
	defer conn.Stop()
	defer context.AfterFunc(ctx, conn.Stop)()
	for i := int(next.Add(1)) - 1; i < cfg.Fill && err == nil; i = int(next.Add(1)) - 1 {
		if err = updateShadow(conn, "$aws/things/"+filledThing(i)+"/shadow/update", fmt.Appendf(nil, `{"state":%s}`, filledState(cfg.Seed, i))); err == nil {
			_, err = conn.ReadAck()
		}
	}
	return err
}

func (s *Shadows) sample(ctx context.Context, cfg *ShadowsConfig, n *devcluster.Node) error {
	cl, err := n.Client()
	if err != nil {
		return err
	}
	defer cl.Close()
	wrong, rng := 0, rand.New(rand.NewPCG(cfg.Seed, 0))
	for range shadowSamples {
		i := rng.IntN(cfg.Fill)
		if got, err := cl.Shadow(ctx, client.ShadowID{Device: filledThing(i)}, false); err != nil || got.Version != 1 || !slices.Equal(got.State, filledState(cfg.Seed, i)) {
			wrong++
		}
	}
	s.Checks = append(s.Checks, report.Check{Name: "Shadows are intact after kill -9 of a node", Passed: wrong == 0,
		Detail: fmt.Sprintf("%d of %s sampled shadows differ", wrong, report.Count(shadowSamples))})
	return nil
}

func mostMemory(c *devcluster.Cluster) (most int64, err error) {
	for _, n := range c.Nodes() {
		bytes, problem := n.Memory()
		most, err = max(most, bytes), errors.Join(err, problem)
	}
	return most, err
}

// Report is the result for people.
func (s *Shadows) Report() *report.Report {
	r := &report.Report{Title: "Device shadows", Checks: s.Checks, Summary: "An application changes the desired state over MQTT, and its device, on another node, reports it. " +
		"Every update is on the disks of two of three nodes before any client is notified."}
	r.Figure(bench.FormatMillis(s.Accepted.P50), fmt.Sprintf("from update to accepted (p50); AWS IoT Core, over the internet: %d ms", awsAccepted))
	r.Figure(bench.FormatMillis(s.Delta.P50), fmt.Sprintf("from desired to delta (p50); AWS IoT Core: %d ms", awsDelta))
	t := bench.GapsTable(r, fmt.Sprintf("Latency in ms, with %d devices and %s updates per second", s.Devices, report.Number(s.Rate)), s.LoadBefore, s.LoadAfter)
	s.Accepted.Row(t, "update to accepted")
	s.Delta.Row(t, "desired to delta")
	if f := s.Filled; f != nil {
		r.Figure(fmt.Sprintf("%d MiB", f.MemoryAfter>>20), fmt.Sprintf("resident per node with %s shadows of 1 KiB, %d MiB without; written at %s per second, ready %s s after kill -9",
			report.Count(f.Shadows), f.MemoryBefore>>20, report.Number(f.Rate), report.Number(f.Restart)))
	}
	return r
}
