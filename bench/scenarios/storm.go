package scenarios

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/mqtt"
	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// StormConfig of the scenario of a node's clients that all come back at once.
type StormConfig struct {
	Clients int     `default:"15000" help:"Number of clients on the node that is killed."` // with durable sessions and wills
	Rate    float64 `default:"2000" help:"Background telemetry messages per second from other clients."`
	TLS     string  `default:"off" enum:"off,whole,resumed" help:"Client TLS mode: ${enum}. With resumption, clients reuse the TLS sessions they had with the killed node."`
	bench.Setup
}

// Storm is what the death of a node full of clients does to them and to the others.
type Storm struct {
	Clients int `json:"clients"`
	// Half, Most and All are seconds from the kill until so many clients had their
	// CONNACK and their session: 50 %, 99 %, 100 %.
	Half float64 `json:"half_s"`
	Most float64 `json:"most_s"`
	All  float64 `json:"all_s"`
	// Present is how many found their session as they had left it.
	Present int `json:"session_present"`
	// Resumed is how many had a short handshake, because the other node knew their TLS session.
	Resumed int `json:"tls_resumed"`
	// Refused counts answers that told a client to come again, Failed connections
	// that ended without an answer.
	Refused int     `json:"refused"`
	Failed  int     `json:"failed"`
	AckP50  float64 `json:"connack_p50_ms"` // from CONNECT to a CONNACK of success
	AckP99  float64 `json:"connack_p99_ms"`
	AckMax  float64 `json:"connack_max_ms"`
	// Telemetry of the clients that stay connected, second by second, from the kill on.
	Rate   float64        `json:"telemetry_per_second"`
	Before []bench.Second `json:"telemetry_before"`
	After  []bench.Second `json:"telemetry_after"`

	Checks report.Checks `json:"-"`
}

const (
	stormBefore = 10 * time.Second // of telemetry before the kill
	stormAfter  = 15 * time.Second
	stormMax    = 2 * time.Minute // for all to be back
)

// RunStorm fills one node of three with clients, kills it, and lets its clients go to
// the other two at once, as clients do: to the next address, after a pause with chance
// in it when that refuses.
func RunStorm(ctx context.Context, cfg StormConfig) (out *Storm, err error) {
	var c *devcluster.Cluster
	var stop func() error
	var at []string // of the clients
	secure := cfg.TLS == "whole" || cfg.TLS == "resumed"
	if secure {
		c, at, stop, err = cfg.SecureCluster(ctx)
	} else if c, stop, err = cfg.Cluster(ctx); err == nil {
		at = bench.MQTTAddrs(c)
	}
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, stop()) }()
	s := &storm{cfg: &cfg, c: c, at: at, out: &Storm{Clients: cfg.Clients, Rate: cfg.Rate}, acks: hdrhistogram.New(1, bench.LatencyMaxMicros, 3)}
	victim := c.Nodes()[bench.ClusterNodes-1]
	fmt.Fprintf(cfg.Progress, "%d clients connect to %s ...\n", cfg.Clients, victim.ID)
	all := newCrowd("meter", cfg.Clients, true, source)
	if secure {
		all.speakTLS(cfg.TLS == "resumed")
	}
	defer all.leave()
	if err := all.each(ctx, func(m *member) error { return s.settle(ctx, m, at[bench.ClusterNodes-1]) }); err != nil {
		return nil, err
	}
	if err := s.strike(ctx, all, victim); err != nil {
		return nil, err
	}
	var t bench.Tally // the probe fails unless all that it sent is acknowledged
	for _, second := range slices.Concat(s.out.Before, s.out.After) {
		t.Acked += uint64(second.Acked)
	}
	t.Sent = t.Acked
	s.out.Checks = report.Checks{t.Ledger(ctx, c)}
	return s.out, nil
}

type storm struct {
	cfg *StormConfig
	c   *devcluster.Cluster
	at  []string // where clients connect, in the order of the nodes
	out *Storm

	mu     sync.Mutex
	killed time.Time // zero until then
	back   []time.Duration
	acks   *hdrhistogram.Histogram
}

// settle connects a client before the storm and subscribes. A busy node may want it to come again.
func (s *storm) settle(ctx context.Context, m *member, addr string) error {
	for end := time.Now().Add(stormMax); ; {
		_, err := m.connect(ctx, addr)
		switch {
		case err == nil:
			return m.subscribe()
		case ctx.Err() != nil || time.Now().After(end):
			return err
		}
		time.Sleep(time.Second)
	}
}

// strike kills the node under telemetry and waits for everybody.
func (s *storm) strike(ctx context.Context, all *crowd, victim *devcluster.Node) error {
	survivors := bench.MQTTAddrs(s.c)[:bench.ClusterNodes-1]
	var telemetry error
	var seconds []bench.ProbeSecond
	var publishing sync.WaitGroup
	publishing.Go(func() {
		seconds, telemetry = runProbe(ctx, s.cfg.Binary, bench.Probe{Addr: survivors, Rate: s.cfg.Rate, Duration: stormBefore + stormAfter, Seed: s.cfg.Seed})
	})
	fmt.Fprintf(s.cfg.Progress, "telemetry at %.0f/s for %v, then the kill ...\n", s.cfg.Rate, stormBefore)
	waiting, cancel := context.WithTimeout(ctx, stormBefore+stormMax)
	defer cancel()
	var clients sync.WaitGroup
	for i, m := range all.members {
		clients.Go(func() { s.survive(waiting, m, i, s.at[:bench.ClusterNodes-1]) })
	}
	if err := retry.Sleep(ctx, stormBefore); err != nil {
		return err
	}
	s.mu.Lock()
	s.killed = time.Now()
	s.mu.Unlock()
	err := victim.Kill()
	publishing.Wait()
	clients.Wait()
	if err = errors.Join(err, telemetry, ctx.Err()); err != nil {
		return err
	}
	return s.conclude(seconds)
}

// survive waits until the client's connection breaks and brings it back.
func (s *storm) survive(ctx context.Context, m *member, i int, addrs []string) {
	nc := m.nc
	stop := context.AfterFunc(ctx, func() { _ = nc.Close() }) // wakes the read
	_, err := nc.Read(make([]byte, 1))
	stop()
	if err == nil || ctx.Err() != nil {
		return // still there: the node did not die
	}
	_ = nc.Close()
	m.nc = nil
	chance := rand.New(rand.NewPCG(s.cfg.Seed, uint64(i)))
	for try := 0; ctx.Err() == nil; try++ {
		took, err := m.connect(ctx, addrs[(i+try)%len(addrs)])
		s.mu.Lock()
		var r mqtt.Refusal
		switch {
		case err == nil:
			s.back = append(s.back, time.Since(s.killed))
			// A value beyond the histogram's end is recorded at its end.
			_ = s.acks.RecordValue(min(took.Microseconds(), bench.LatencyMaxMicros))
			if m.present {
				s.out.Present++
			}
			if m.resumed {
				s.out.Resumed++
			}
			s.mu.Unlock()
			return
		case errors.As(err, &r):
			s.out.Refused++
		default:
			s.out.Failed++
		}
		s.mu.Unlock()
		select {
		case <-ctx.Done():
		case <-time.After(time.Second + time.Duration(chance.Int64N(int64(time.Second)))):
		}
	}
}

func (s *storm) conclude(seconds []bench.ProbeSecond) error {
	o := s.out
	if len(s.back) < o.Clients {
		return fmt.Errorf("%d of %d clients did not reconnect within %v; %d attempts were told to retry, %d got no response", o.Clients-len(s.back), o.Clients, stormMax, o.Refused, o.Failed)
	}
	slices.Sort(s.back)
	o.Half, o.Most, o.All = s.back[len(s.back)/2].Seconds(), s.back[len(s.back)*99/100].Seconds(), s.back[len(s.back)-1].Seconds()
	o.AckP50 = bench.Quantile(s.acks, 50)
	o.AckP99 = bench.Quantile(s.acks, 99)
	o.AckMax = bench.Quantile(s.acks, 100)
	for _, second := range seconds {
		switch second.Second.At = second.From.Sub(s.killed).Seconds(); {
		case second.From.Before(s.killed.Add(-time.Second)):
			o.Before = append(o.Before, second.Second)
		default:
			o.After = append(o.After, second.Second)
		}
	}
	return nil
}

// Report is the result for people.
func (o *Storm) Report() *report.Report {
	r := &report.Report{Title: "Reconnect storm", Checks: o.Checks, Summary: fmt.Sprintf(
		"A node with %s clients was killed, and they all reconnected to the other two at once, while other devices sent %.0f messages per second.", report.Count(o.Clients), o.Rate)}
	r.Check("Every client resumes its session", o.Present == o.Clients, "%d of %d; %d also resumed their TLS session", o.Present, o.Clients, o.Resumed)
	r.Figure(report.Number(o.Half)+" s", "until half of the clients had reconnected")
	r.Figure(report.Number(o.All)+" s", "until all had reconnected")
	bench.AddSeconds(r, "Background telemetry", slices.Concat(o.Before, o.After), report.Mark{Label: "node killed"})
	r.Table("Reconnecting clients", ">half, s", ">99 %, s", ">all, s", ">told to retry", ">no answer", ">CONNACK p50 ms", ">p99 ms", ">max ms").
		Row(o.Half, o.Most, o.All, o.Refused, o.Failed, o.AckP50, o.AckP99, o.AckMax)
	return r
}
