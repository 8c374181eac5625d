package million

import (
	"fmt"
	"time"
)

// shape says who publishes what, and how often. Devices are numbered from 0, the direct ones first.
type shape struct {
	seed           uint64
	devices        int
	direct         int
	gatewayDevices int
	batch          int
	window         int
	interval       time.Duration
}

// rate is in messages per second.
func (s shape) rate() float64 { return float64(s.devices) / s.interval.Seconds() }

func (s shape) gateways() int {
	return (s.devices - s.direct + s.gatewayDevices - 1) / s.gatewayDevices
}

func (s shape) connections() int { return s.direct + s.gateways() }

// schedule is what one connection publishes. Its publishes are numbered from 0; each round has `batches` of them,
// evenly spread over the interval, and in them one message of each of its devices.
type schedule struct {
	seed     uint64
	client   string
	topic    string
	array    bool // of a gateway
	first    int  // device
	devices  int
	batch    int
	batches  int64
	interval time.Duration
	offset   time.Duration // of publish 0; < interval / batches

	profile *profile // nil outside a load test
}

// schedule is that of connection i.
func (s shape) schedule(i int) schedule {
	c := schedule{seed: s.seed, first: i, devices: 1, batch: 1, interval: s.interval}
	if g := i - s.direct; g >= 0 {
		c.array, c.first, c.batch = true, s.direct+g*s.gatewayDevices, s.batch
		c.devices = min(s.gatewayDevices, s.devices-c.first)
		c.client = fmt.Sprintf("gateway-%d", g)
		c.topic = "gateways/" + c.client + "/telemetry"
	} else {
		c.client = deviceID(s.seed, i)
		c.topic = "devices/" + c.client + "/telemetry"
	}
	c.batches = int64((c.devices + c.batch - 1) / c.batch)
	c.offset = time.Duration(hash(s.seed, c.first, saltOffset) % uint64(max(c.spacing(), 1)))
	return c
}

// connectionOf is the connection that carries a device.
func (s shape) connectionOf(device int) int {
	if device < s.direct {
		return device
	}
	return s.direct + (device-s.direct)/s.gatewayDevices
}

// spacing is the time between two publishes of a round.
func (c *schedule) spacing() time.Duration { return max(c.interval/time.Duration(c.batches), 1) }

// at is when publish n is due, since the start.
func (c *schedule) at(n int64) time.Duration {
	return c.offset + time.Duration(n/c.batches)*c.interval + time.Duration(n%c.batches)*c.spacing()
}

// due is how many publishes are due by t.
func (c *schedule) due(t time.Duration) int64 {
	if t -= c.offset; t < 0 {
		return 0
	}
	return int64(t/c.interval)*c.batches + min(int64(t%c.interval/c.spacing())+1, c.batches)
}

// messages is how many the first n publishes hold.
func (c *schedule) messages(n int64) int64 {
	return n/c.batches*int64(c.devices) + n%c.batches*int64(c.batch)
}

// content is the round of publish n and its devices, from <= device < to.
func (c *schedule) content(n int64) (round int64, from, to int) {
	from = c.first + int(n%c.batches)*c.batch
	return n / c.batches, from, min(from+c.batch, c.first+c.devices)
}

// publishOf is the publish that holds the message of a device in a round.
func (c *schedule) publishOf(device int, round int64) int64 {
	return round*c.batches + int64((device-c.first)/c.batch)
}

// message is what a device says in a round; start is that of the run, in microseconds since 1970.
func (c *schedule) message(start int64, device int, round int64) message {
	m := measure(c.seed, device, round)
	m.time = start + c.at(c.publishOf(device, round)).Microseconds()
	if half := uint64(c.spacing().Microseconds() / 2); c.array && half > 0 && c.profile == nil {
		// A gateway has gathered it since its last publish: each device at its own moment, which jitters.
		m.time -= int64(hash(c.seed, device, saltMoment)%half + hash(^c.seed, device, round)%min(half, jitterMicros))
	}
	return m
}

const jitterMicros = 5000
