package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/internal/dev/devedge"
	"github.com/sluice-iot/sluice/internal/dev/relay"
)

// gateway is an agent or a mosquitto bridge, with its devices and its uplink.
type gateway struct {
	name, address string
	pid           int
	receivers     []int          // processes at the other end
	agent         *devedge.Agent // nil for a bridge
	fleet         *fleet
	// delivered waits until the other end has all messages of the fleet.
	delivered func(context.Context) error

	link      *relay.Relay
	bytes     atomic.Int64              // on the link, in both directions
	connected atomic.Pointer[time.Time] // when the link first carried a connection after a cut
	roundTrip atomic.Int64              // added to new connections, as a time.Duration
	bandwidth atomic.Int64              // of new connections upstream, in bits per second; 0 is unlimited
	stalled   atomic.Bool               // new connections wait
	cleanups  []func()
}

// A starter starts the process of a gateway and waits for its connection.
type starter func(context.Context, *gateway) error

var gateways atomic.Int64

// with runs use on a new gateway. One without devices connects directly instead of through a link.
func (b *testbed) with(ctx context.Context, start starter, l load, use func(*gateway) error) (err error) {
	g := &gateway{name: fmt.Sprintf("site%02d", gateways.Add(1))}
	defer func() {
		for _, cleanup := range slices.Backward(g.cleanups) {
			cleanup()
		}
	}()
	if l.devices > 0 {
		g.link = &relay.Relay{Each: g.carry}
	}
	if err := start(ctx, g); err != nil {
		return err
	}
	if l.devices > 0 {
		if g.fleet, err = b.newFleet(g, l); err != nil {
			return err
		}
	}
	return use(g)
}

func (g *gateway) onClose(f func()) { g.cleanups = append(g.cleanups, f) }

// route returns the address at which the gateway reaches target.
func (g *gateway) route(target string) (string, error) {
	if g.link == nil {
		return target, nil
	}
	g.link.Pick = func() string {
		for g.stalled.Load() {
			time.Sleep(10 * time.Millisecond)
		}
		return target
	}
	if err := g.link.Listen(); err != nil {
		return "", err
	}
	g.onClose(g.link.Close)
	g.onClose(g.restore)
	return g.link.Addr(), nil
}

func (g *gateway) carry() relay.Send {
	g.connected.CompareAndSwap(nil, new(time.Now()))
	delay := time.Duration(g.roundTrip.Load())
	latest := make(chan struct{}) // closed after the latest delayed write
	close(latest)
	bandwidth, free := g.bandwidth.Load(), time.Now() // free is when the bytes so far have passed
	return func(to io.Writer, up bool, b []byte) error {
		g.bytes.Add(int64(len(b)))
		if bandwidth > 0 && up {
			if earliest := time.Now().Add(-10 * time.Millisecond); free.Before(earliest) { // makes up for late timers, but not for idle time
				free = earliest
			}
			free = free.Add(time.Duration(8*len(b)) * time.Second / time.Duration(bandwidth))
			time.Sleep(time.Until(free))
		}
		if delay > 0 && !up {
			data, previous, written := slices.Clone(b), latest, make(chan struct{})
			latest = written
			time.AfterFunc(delay, func() {
				<-previous
				_, _ = to.Write(data) // the other direction notices a closed connection
				close(written)
			})
			return nil
		}
		_, err := to.Write(b)
		return err
	}
}

// cut resets the connection. A bridge's further attempts stall instead of being reset, because mosquitto 2.0.11 with a
// backlog can stop responding after a reset during the TLS handshake.
func (g *gateway) cut() {
	g.stalled.Store(g.agent == nil)
	g.link.Away(g.agent != nil)
	g.link.Cut()
	g.connected.Store(nil)
}

func (g *gateway) restore() {
	g.link.Away(false)
	g.stalled.Store(false)
}

// proc returns a number from a file in the /proc directory of the gateway's process.
func (g *gateway) proc(file, field string) (n int64, err error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", g.pid, file))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(text), "\n"+field+":")
	if _, err := fmt.Sscan(rest, &n); err != nil {
		return 0, fmt.Errorf("read %s of process %d: %w", field, g.pid, err)
	}
	return n, nil
}

// cpu returns the CPU time of the gateway, and that of its receivers.
func (g *gateway) cpu() (spent [2]time.Duration, err error) {
	for i, pid := range append([]int{g.pid}, g.receivers...) {
		t, err := bench.CPUOf(pid)
		if err != nil {
			return spent, err
		}
		spent[min(i, 1)] += t
	}
	return spent, nil
}

// defaults differ from the agent's only in reconnecting sooner.
const defaults = "uplink: {max_backoff: 500ms}\n"

// agentWith returns a starter of an agent with a configuration.
func (b *testbed) agentWith(yaml string) starter {
	return func(ctx context.Context, g *gateway) (err error) {
		if g.agent, err = devedge.New(filepath.Join(b.dir, g.name), append(strings.Fields(b.emulator), b.agent)...); err != nil {
			return err
		}
		g.onClose(g.agent.Kill)
		g.address, g.delivered = g.agent.MQTT, g.drained
		if err := g.agent.Configure(yaml); err != nil {
			return err
		}
		if err := b.enroll(ctx, g); err != nil {
			return err
		}
		if err := g.startAgent(ctx); err != nil {
			return err
		}
		return g.drained(ctx)
	}
}

func (b *testbed) enroll(ctx context.Context, g *gateway) (err error) {
	site := v1.SiteRequest{ID: g.name, SiteSettings: v1.SiteSettings{Devices: []string{g.name + "-*"}}}
	if site.Cluster, err = g.route(b.node.Shared); err != nil {
		return err
	}
	enrollment, err := b.api.CreateSite(ctx, site)
	if err != nil {
		return err
	}
	defer g.bytes.Store(0)
	return g.agent.Enroll(ctx, enrollment)
}

func (g *gateway) startAgent(ctx context.Context) error {
	if err := g.agent.Start(ctx); err != nil {
		return err
	}
	g.pid = g.agent.Process.Pid
	return nil
}

func (g *gateway) drained(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	_, err := g.agent.Await(ctx, devedge.Drained)
	return err
}

// counted makes the cluster's ledger decide when messages are delivered. No other gateway may be sending.
func (b *testbed) counted(start starter) starter {
	return func(ctx context.Context, g *gateway) error {
		if err := start(ctx, g); err != nil {
			return err
		}
		for _, n := range b.cluster.Nodes() {
			g.receivers = append(g.receivers, n.PID)
		}
		before, err := b.api.Ledger(ctx)
		g.delivered = func(ctx context.Context) error {
			return until(ctx, "the messages of "+g.name, func() bool {
				now, err := b.api.Ledger(ctx)
				return err == nil && now.Totals.Applied >= before.Totals.Applied+uint64(g.fleet.sent)
			})
		}
		return err
	}
}

// deliver publishes n messages and waits until the other end has them.
func (g *gateway) deliver(ctx context.Context, n int) error {
	if err := g.fleet.publish(ctx, n); err != nil {
		return err
	}
	return g.delivered(ctx)
}
