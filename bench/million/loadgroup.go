package million

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/bench/fleetfile"
	"github.com/sluice-iot/sluice/bench/mqtt"
)

// loadWindow is the number of publishes that a connected client has in flight at most.
const loadWindow = 16

// These sizes exceed those of a generated message. They allow for the time that a publish spends on a slow link.
const (
	messageBytes = 250
	readingBytes = 30
)

// group is one generator's part of a group of the fleet file. Its clients are numbered from 0.
type group struct {
	*fleet // has no senders if the devices sleep
	spec   *fleetfile.Group
	test   *loadTest
	format profile
	slow   slowness

	skipped  int // clients of generators with a lower index
	clients  int
	sleepers *sleepers // nil unless the devices sleep
	failures atomic.Int64
}

func newGroup(t *loadTest, spec *fleetfile.Group) *group {
	from, to := t.cfg.part(spec.Clients())
	g := &group{spec: spec, test: t, skipped: from, clients: to - from}
	g.fleet = newFleet(shape{seed: t.seed, gatewayDevices: 1, window: loadWindow}, t.cfg.Broker)
	g.dial = g.dialClient
	g.slow = slowness{roundTrip: spec.RoundTrip, bytesPerSecond: spec.BytesPerSecond, handshakeDelay: spec.HandshakeDelay}
	g.ackTimeout = t.cfg.Timeout + g.slow.exchange(spec.Batch()*(messageBytes+spec.Sensors*readingBytes))
	g.format = profile{
		prefix:    t.owner.prefix(),
		sensors:   sensorNames(spec.Sensors),
		attribute: fmt.Sprintf("%q:%q", ownerAttribute, t.spec.Name),
		retain:    spec.Has(fleetfile.Retain),
	}
	switch spec.Kind {
	case fleetfile.Sleeping:
		g.sleepers = newSleepers(g)
		return g
	case fleetfile.Gateway:
		g.format.prefix += "via-"
	}
	for i := range g.clients {
		g.senders = append(g.senders, &sender{schedule: g.scheduleOf(i), fleet: g.fleet, home: i % len(g.addrs)})
	}
	return g
}

// firstDevice returns the number of a client's first device. For g.clients, it is the end of this generator's devices.
func (g *group) firstDevice(client int) int {
	return g.spec.First + min((g.skipped+client)*g.spec.PerGateway, g.spec.Devices)
}

// timingOf is scheduleOf without the names, which allocate.
func (g *group) timingOf(client int) schedule {
	c := schedule{seed: g.seed, profile: &g.format, first: g.firstDevice(client), batch: g.spec.Batch(), interval: g.spec.Interval}
	c.array = g.spec.Kind == fleetfile.Gateway
	c.devices = g.firstDevice(client+1) - c.first
	c.batches = int64((c.devices + c.batch - 1) / c.batch)
	c.offset = time.Duration(hash(c.seed, c.first, saltOffset) % uint64(c.spacing()))
	return c
}

func (g *group) scheduleOf(client int) schedule {
	c := g.timingOf(client)
	if c.array {
		c.client = fmt.Sprintf("%sgateway-%08d", g.test.owner.prefix(), c.first)
		c.topic = "gateways/" + c.client + "/telemetry"
	} else {
		c.client = g.format.id(c.first)
		c.topic = "devices/" + c.client + "/telemetry"
	}
	return c
}

// dialClient begins a connection with the habits of the group.
func (g *group) dialClient(ctx context.Context, c *schedule, addr string) (*link, error) {
	hello := greeting{slow: g.slow, options: mqtt.Options{ClientID: c.client, Clean: !g.spec.Has(fleetfile.Durable)}}
	if g.sleepers != nil {
		hello.options.KeepAliveSeconds = 120 // connected clients have none, because they send no pings
	}
	if g.spec.Has(fleetfile.Will) {
		hello.options.WillTopic = "devices/" + c.client + "/status"
		hello.options.WillPayload = "offline"
	}
	if g.spec.Has(fleetfile.Commands) {
		hello.filters = []string{"cmnd/" + c.client + "/#"}
	}
	conn, err := g.test.logins.dial(ctx, addr, hello)
	if err != nil {
		g.failures.Add(1)
		g.test.noteFailure(c.client, err)
	}
	return conn, err
}

// publishes returns how many publishes of a client have been sent and acknowledged.
func (g *group) publishes(client int) (sent, acked int64) {
	if g.sleepers != nil {
		d := &g.sleepers.devices[client]
		return d.sent.Load(), d.acked.Load()
	}
	return g.senders[client].sent.Load(), g.senders[client].acked.Load()
}

// backlog returns the acknowledged messages, and those that were due before a time and have no acknowledgement.
func (g *group) backlog(at time.Duration) (acked, owed int64) {
	if g.sleepers != nil {
		acked = g.sleepers.acked.Load()
		return acked, max(g.sleepers.due(at)-acked, 0)
	}
	for _, s := range g.senders {
		n := s.messages(s.acked.Load())
		acked += n
		owed += max(s.messages(s.due(at-1))-n, 0)
	}
	return acked, owed
}
