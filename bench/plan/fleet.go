package plan

import (
	"math"

	"github.com/sluice-iot/sluice/bench/fleetfile"
)

const byLoad = "make bench-plan"

// CPU and memory of clients with habits. The CPU times exclude the log entries, whose number depends on batching.
var (
	cpuReconnect       = measured(250, "us", "CPU of all nodes to log a sleeping device in and out, fitted", byLoad)
	cpuSubscribe       = measured(150, "us", "CPU of all nodes for its subscription, fitted", byLoad)
	cpuServerTLS       = measured(850, "us", "CPU per TLS 1.3 handshake with X25519 and P-256, fitted", byLoad)
	cpuClientTLS       = measured(150, "us", "further CPU for a client's certificate, fitted", byLoad)
	cpuDelivery        = measured(50, "us", "CPU of all nodes per publish and subscriber, fitted", byLoad)
	cpuRound           = measured(130, "us", "CPU per exchange of subscriptions or search for retained messages, fitted", byLoad)
	memoryQuietNode    = measured(90, "MiB", "resident memory of a lightly loaded node without its devices, fitted", byLoad)
	memoryCredential   = measured(200, "B", "memory of a credential, per replica, from a heap profile", "make bench-sleepers")
	memorySubscription = measured(250, "B", "memory of a subscription, on every node, from a heap profile", "make bench-sleepers")
)

// Approximate encoded sizes.
const (
	sessionEntryBytes     = 80  // an entry without its operations
	sessionOperationBytes = 100 // the mean of a CONNECT and a DISCONNECT
	wakeUpWireBytes       = 800 // TCP and MQTT packets of a connection
	handshakeWireBytes    = 2500
)

// habits are the totals of a fleet file. Rates are per second. All are zero for a plan from flags.
type habits struct {
	connections, sessions, subscriptions, credentials float64

	publishes  float64
	wakeUps    float64
	subscribes float64
	deliveries float64
	operations float64 // on sessions and retained messages, each of which needs a log entry
}

// awakeSeconds is how long a sleeping device is assumed to hold its connection.
const awakeSeconds = 1

// withFleet replaces the flags that describe the fleet by the means of its file.
func (c Config) withFleet(f *fleetfile.Fleet) Config {
	h := habits{connections: float64(f.Subscribers)}
	var messages, direct, readings float64
	for i := range f.Groups {
		g := &f.Groups[i]
		h.add(g)
		messages += g.Rate()
		readings += g.Rate() * float64(g.Sensors)
		if g.Kind != fleetfile.Gateway {
			direct += g.Rate()
		}
	}
	h.deliveries = h.publishes * float64(f.Subscribers)
	c.Fleet = f
	c.habits = h
	c.TLS = f.TLS
	c.Devices = Count(f.Devices)
	c.Interval = Span(float64(f.Devices) / messages)
	c.Sensors = int(math.Ceil(readings/messages - 1e-9))
	c.Direct = Share(direct / messages)
	return c
}

func (h *habits) add(g *fleetfile.Group) {
	clients := float64(g.Clients())
	connected := clients
	if g.Kind == fleetfile.Sleeping {
		connected = min(clients, math.Ceil(g.Rate()*awakeSeconds))
		h.wakeUps += g.Rate()
		h.operations += 2 * g.Rate()
		if g.Has(fleetfile.Commands) {
			h.subscribes += g.Rate()
		}
	}
	sessions := connected
	if g.Has(fleetfile.Durable) {
		sessions = clients
	}
	if g.Has(fleetfile.Commands) {
		h.subscriptions += sessions
	}
	if g.Has(fleetfile.Retain) {
		h.operations += g.Rate()
	}
	h.credentials += clients
	h.connections += connected
	h.sessions += sessions
	h.publishes += g.Rate() / float64(g.Batch())
}

func (c Config) sessions() float64 { return max(c.connections(), c.habits.sessions) }

// arrivals is how often per second messages for some shard reach a node. Those of one array arrive together.
func (c Config) arrivals(l layout) (n float64) {
	if c.Fleet == nil {
		return c.messages()
	}
	shards := float64(l.shards)
	for i := range c.Fleet.Groups {
		g := &c.Fleet.Groups[i]
		batch := float64(g.Batch())
		n += g.Rate() / batch * shards * (1 - math.Pow(1-1/shards, batch))
	}
	return n
}

// sessionEntries is like blocks for the operations on sessions. They do not wait for a latency budget, so they gather
// only while the cluster is busy.
func (c Config) sessionEntries(l layout, gather float64) float64 {
	turns := float64(l.nodes) * float64(l.shards) / (gather - c.gatherMin() + lingerSeconds)
	return -turns * math.Expm1(-c.habits.operations/turns)
}

// stateBytes is the memory of all devices in one replica.
func (c Config) stateBytes() (bytes float64) {
	if c.Fleet == nil {
		return float64(c.Devices) * deviceBytes(c.Sensors, c.Interval)
	}
	for i := range c.Fleet.Groups {
		g := &c.Fleet.Groups[i]
		each := deviceBytes(g.Sensors, Span(g.Interval.Seconds()))
		if g.Has(fleetfile.Retain) {
			each += 2*publishBytes + float64(g.Sensors)*publishSensorBytes // the message, and as much for its place in the index
		}
		bytes += float64(g.Devices) * each
	}
	return bytes + c.habits.credentials*memoryCredential
}

// habitCores returns the CPU that the habits of a fleet take on the fullest node.
func (c Config) habitCores(l layout) (parts Parts) {
	add := func(name string, micros float64) {
		if micros > 0 {
			parts = append(parts, Part{name, micros / 1e6 / c.survivors(l)})
		}
	}
	h := c.habits
	add("wake-ups: login, session, subscription", h.wakeUps*cpuReconnect+h.subscribes*cpuSubscribe)
	if c.TLS && c.Fleet != nil {
		each := cpuServerTLS
		if c.Fleet.Login == fleetfile.Certificate {
			each += cpuClientTLS
		}
		add("TLS handshakes", h.wakeUps*each)
	}
	add("subscribers", h.deliveries*cpuDelivery)
	return parts
}

// habitTraffic returns the bytes per second of wake-ups, and of the copies for subscribers.
func (c Config) habitTraffic(messageBytes float64) (wakeUps, copies float64) {
	if c.Fleet == nil {
		return 0, 0
	}
	wakeUps = c.habits.wakeUps * wakeUpWireBytes
	if c.TLS {
		wakeUps += c.habits.wakeUps * handshakeWireBytes
	}
	return wakeUps, c.messages() * messageBytes * float64(c.Fleet.Subscribers)
}

// roundsMax is how many pulls of subscriptions, and how many searches for retained messages, a node handles per second.
const roundsMax = 200

// roundCores returns the CPU of both on one node. Above roundsMax, subscriptions share them.
func (c Config) roundCores(l layout) float64 {
	pulls := 2 * c.habits.subscribes * (1 - 1/float64(l.nodes))
	return (min(pulls, roundsMax) + min(c.habits.subscribes, roundsMax)) * cpuRound / 1e6
}

// processBytes is the memory of a node without its state. Its buffers grow with the load until one core is busy.
func (c Config) processBytes(l layout) float64 {
	if c.Fleet == nil {
		return memoryNode * mib
	}
	return (memoryQuietNode + (memoryNode-memoryQuietNode)*min(1, c.cores(l).Sum())) * mib
}
