package plan

import (
	"context"
	"fmt"
	"math"
	"strings"

	"github.com/sluice-iot/sluice/bench/fleetfile"
	"github.com/sluice-iot/sluice/cluster/placement"
)

// Plan is the cluster with the fewest nodes that carries a fleet.
type Plan struct {
	Config      Config  `json:"config"`
	Messages    float64 `json:"messages_per_second"`
	Readings    float64 `json:"readings_per_second"`
	Connections float64 `json:"connections"`

	Nodes  int `json:"nodes"`
	Shards int `json:"shards"`
	// DecidedBy says what a node would have too much of if there were fewer; nothing if there cannot be fewer.
	DecidedBy []string `json:"nodes_decided_by"`
	Node      Node     `json:"node"`
	// MessagesPerBlock goes from a cluster that spends all its cores on short waits to one that is just busy.
	MessagesPerBlock [2]float64 `json:"messages_per_block"`
	Network          Network    `json:"network_bytes_per_second"`
	ReconnectSeconds float64    `json:"zone_loss_reconnect_seconds,omitempty"`
	DatabaseBytes    Bytes      `json:"database_bytes,omitempty"` // of one copy
	// Timescale is the same with TimescaleDB: compressed, with its aggregates.
	Timescale Parts           `json:"timescaledb_bytes,omitempty"`
	Database  *DatabaseServer `json:"database_server,omitempty"`
	Bucket    *Bucket         `json:"bucket,omitempty"`
	Balancer  Balancer        `json:"load_balancer"`

	Month     []Cost     `json:"month"`
	Spread    Spread     `json:"placement"`
	Warnings  []string   `json:"warnings"`
	Constants []Constant `json:"constants"`
}

// Cost is one thing that is paid for, in a month.
type Cost struct {
	Name     string  `json:"name"`
	Quantity float64 `json:"quantity"`
	Unit     string  `json:"unit"`
	Price    float64 `json:"price,omitempty"` // of a unit; 0: not given
	Cost     float64 `json:"cost,omitempty"`
}

// Make finds the plan. It is an error if no cluster within the product's limits carries the fleet.
func Make(ctx context.Context, c Config) (*Plan, error) {
	if c.FleetFile != "" {
		f, err := fleetfile.Read(c.FleetFile)
		if err != nil {
			return nil, err
		}
		c = c.withFleet(f)
	}
	if err := c.Validate(); err != nil {
		return nil, err
	}
	if least := c.shardsMin(); least > shardsMax {
		return nil, fmt.Errorf("this fleet is too large for one cluster: it needs %v shards, and a cluster has at most %v; divide the fleet among several clusters", Count(least), Count(shardsMax))
	} else if c.Shards > 0 && c.Shards < least {
		return nil, fmt.Errorf("--shards is %d: use at least %d, because a shard applies its messages on one core and has at most %v sessions", c.Shards, least, Count(sessionsMax))
	}
	var over []string
	var perShard []float64
	var hashed Count
	for nodes := c.nodesMin(); nodes <= nodesMax; nodes += c.Zones {
		// Placing takes time, so it is done only for clusters that have room for what placement promises.
		l := c.promised(nodes, shardsPerNode)
		if o := c.exceeded(c.node(l)); len(o) > 0 {
			over = o
			continue
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if len(perShard) != l.shards {
			var err error
			if perShard, hashed, err = c.hash(ctx, l.shards); err != nil {
				return nil, err
			}
		}
		s := c.spread(nodes, perShard)
		s.Hashed = hashed
		devices, groups := s.DevicesPerNode.Max, s.ReplicasPerNode.Max
		if c.rebuilds() {
			devices, groups = max(devices, s.EvictionDevicesPerNode.Max), max(groups, s.EvictionReplicasPerNode.Max)
		}
		l.share, l.groups = devices/float64(c.Devices), int(groups)
		if o := c.exceeded(c.node(l)); len(o) > 0 {
			over = o
			continue
		}
		return c.plan(l, s, over), nil
	}
	return nil, fmt.Errorf("this fleet is too large for one cluster: with the maximum of %d nodes, each would still need %s; allow larger nodes, more shards or more devices behind gateways, or divide the fleet among several clusters",
		nodesMax, strings.Join(over, " and "))
}

// nodesMin is the smallest cluster with a node for each replica, and zones of equal size.
func (c Config) nodesMin() int { return (c.Replicas + c.Zones - 1) / c.Zones * c.Zones }

// promised is a layout whose fullest node has as much as placement allows.
func (c Config) promised(nodes, perNode int) layout {
	l := layout{nodes: nodes, shards: c.Shards}
	if l.shards == 0 {
		l.shards = min(max(perNode*nodes, c.shardsMin()), shardsMax)
	}
	holders := float64(nodes)
	if c.rebuilds() {
		holders = c.survivors(l)
	}
	l.groups = min(l.shards, int(math.Ceil(placement.LoadBound*float64(l.shards*c.Replicas)/holders)))
	l.share = float64(l.groups) / float64(l.shards)
	return l
}

// exceeded lists what a node needs beyond what it may have.
func (c Config) exceeded(n Node) (over []string) {
	if n.Cores > float64(c.NodeCores) {
		over = append(over, fmt.Sprintf("%v cores (--node-cores is %d)", Count(n.Cores), c.NodeCores))
	}
	if n.Memory > c.NodeMemory {
		over = append(over, fmt.Sprintf("%v of memory (--node-memory is %v)", n.Memory, c.NodeMemory))
	}
	if n.Disk > c.NodeDisk {
		over = append(over, fmt.Sprintf("%v of disk (--node-disk is %v)", n.Disk, c.NodeDisk))
	}
	if n.Connections > connectionsMax {
		over = append(over, fmt.Sprintf("%v connections (a node has been tested with %v)", Count(n.Connections), Count(connectionsMax)))
	}
	if text := c.exceededBalancer(n); text != "" {
		over = append(over, text)
	}
	if n.Groups > groupsMax {
		over = append(over, fmt.Sprintf("%d replicas (a node should hold at most %d)", n.Groups, groupsMax))
	}
	return over
}

func (c Config) plan(l layout, s Spread, decidedBy []string) *Plan {
	p := &Plan{
		Config: c, Messages: c.messages(), Readings: c.readings(), Connections: c.connections(),
		Nodes: l.nodes, Shards: l.shards, DecidedBy: append([]string{}, decidedBy...), Node: c.node(l), Spread: s, Constants: Constants,
	}
	p.Balancer = Balancer{c.addressesFor(p.Node, balancerNLB), c.addressesFor(p.Node, balancerHAProxy)}
	finest, busy := c.finestBatching(l, p.Node.Cores), c.batching(l, c.gatherMax())
	p.MessagesPerBlock = [2]float64{p.Messages / finest.blocks, p.Messages / busy.blocks}
	p.Network = c.network(l, finest, s.FollowersElsewhere)
	if c.zoneSafe() {
		p.ReconnectSeconds = c.reconnect(l, p.Node)
	}
	cost := func(name string, quantity float64, unit string, price float64) {
		p.Month = append(p.Month, Cost{Name: name, Quantity: quantity, Unit: unit, Price: price, Cost: quantity * price})
	}
	nodes := float64(l.nodes)
	cost("cores", nodes*p.Node.Cores, "core-months", c.PriceCore)
	cost("memory", nodes*float64(p.Node.Memory)/gib, "GiB-months", c.PriceMemory)
	cost("disk", nodes*float64(p.Node.Disk)/gib, "GiB-months", c.PriceDisk)
	if c.database() {
		p.sizeDatabase()
		cost("disk of the database, one copy", float64(p.Database.Disk)/gib, "GiB-months", c.PriceDisk)
	}
	if c.LocalRetention > 0 {
		p.Bucket = c.bucket(l.shards)
		cost("bucket", float64(p.Bucket.Bytes)/gib, "GiB-months", c.PriceBucket)
	}
	cost("traffic between zones", float64(p.Network.BetweenZones)*month/gib, "GiB", c.PriceCrossZone)
	p.warn()
	return p
}

// withFewShards is the smallest cluster with shardsPerNodeFew, and the cores of all its nodes.
func (c Config) withFewShards() (l layout, cores float64, ok bool) {
	for nodes := c.nodesMin(); nodes <= nodesMax; nodes += c.Zones {
		l = c.promised(nodes, shardsPerNodeFew)
		if n := c.node(l); len(c.exceeded(n)) == 0 {
			return l, float64(nodes) * n.Cores, true
		}
	}
	return l, 0, false
}

// warn names the limits that the plan has come to.
func (p *Plan) warn() {
	c := p.Config
	p.Warnings = []string{}
	add := func(when bool, format string, args ...any) {
		if when {
			p.Warnings = append(p.Warnings, fmt.Sprintf(format, args...))
		}
	}
	add(p.Spread.LossWithoutQuorum > 0, "The loss of a zone stops %d of %d shards. Surviving it requires at least three replicas, with fewer than half in any one zone.", p.Spread.LossWithoutQuorum, p.Shards)
	add(c.Shards == 0 && p.Shards < shardsPerNode*p.Nodes, "A cluster has at most %v shards. That is fewer than %d per node, and each additional node makes the distribution less even.", Count(shardsMax), shardsPerNode)
	add(p.Spread.ReplicasPerNode.Min == 0, "%d shards leave nodes without a replica.", p.Shards)
	add(p.Nodes > nodesTested, "%d nodes exceed the %d that placement is tested with. Gossip supports %v: make bench-gossip NODES=%d simulates it. No cluster of this size has been run.", p.Nodes, nodesTested, Count(nodesMax), p.Nodes)
	add(p.Nodes > 2*c.Zones && p.MessagesPerBlock[1] < 2, "Every node sends to every shard, so most messages travel in a block of their own. A higher --latency-budget, or several smaller clusters, need less CPU and network.")
	if l, cores, ok := c.withFewShards(); ok && c.Shards == 0 && p.Nodes > 2*c.Zones {
		add(cores < 0.75*float64(p.Nodes)*p.Node.Cores, "With --shards %d, blocks are fuller and about %d nodes with %v cores in total are enough. That leaves less room to grow, and makes shard moves and restarts slower.", l.shards, l.nodes, Count(cores))
	}
	if c.database() {
		p.warnOfDatabase(add)
	}
}
