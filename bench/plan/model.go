package plan

import (
	"cmp"
	"math"

	"github.com/sluice-iot/sluice/internal/lib/capacity"
	"github.com/sluice-iot/sluice/shard/flush"
)

// layout is a cluster, and how much of the whole its fullest node has.
type layout struct {
	nodes, shards int
	groups        int     // replicas on the fullest node
	share         float64 // of all devices, those that it holds
}

const productionPart = "rules, sink, backups, dashboards"

// Part is one use of a resource.
type Part struct {
	Name  string  `json:"name"`
	Value float64 `json:"value"`
}

// Parts add up to the use of a resource.
type Parts []Part

// Sum adds them up.
func (ps Parts) Sum() (sum float64) {
	for _, p := range ps {
		sum += p.Value
	}
	return sum
}

// Node is what every node is given, and what the fullest one uses of it after the loss of a zone.
type Node struct {
	Cores       float64 `json:"cores"`
	BusyCores   float64 `json:"cores_busy"` // in normal operation, see busyCores
	Memory      Bytes   `json:"memory_bytes"`
	Disk        Bytes   `json:"disk_bytes"`
	IOPS        float64 `json:"write_iops"`
	Connections float64 `json:"connections"`
	Groups      int     `json:"replicas"`

	CoresUsed  Parts `json:"cores_used"`
	MemoryUsed Parts `json:"memory_bytes_used"`
	DiskUsed   Parts `json:"disk_bytes_used"`
	IOPSUsed   Parts `json:"write_iops_used"`
}

// cpuPerBlock and cpuPerMessage are the line through the two measured loads, in seconds of all nodes:
//
//	CPU per message = cpuPerMessage + cpuPerBlock / messages per block
func cpuPerBlock() float64 {
	if smallBlock >= largeBlock {
		return 0
	}
	return max(0, (cpuSmallBlocks-cpuLargeBlocks)/(1/smallBlock-1/largeBlock)) / 1e6
}

func cpuPerMessage() float64 { return max(cpuOrigin/1e6, cpuLargeBlocks/1e6-cpuPerBlock()/largeBlock) }

// deviceBytes is the memory of a device in one replica.
func deviceBytes(sensors int, interval Span) float64 {
	window := min(max(windowSeconds/float64(interval), windowMessagesMin), windowMessagesMax)
	return memoryDevice + float64(sensors-measuredSensors)*memorySensor + (window-windowMessagesMin)*float64(sensors)*memoryWindowReading
}

// logBytes is what so many messages in so many blocks take in one log.
func logBytes(messages, blocks float64, sensors int) float64 {
	return blocks*logBlock + (messages-blocks)*logMessage + messages*float64(sensors-measuredSensors)*logReading
}

// storedBytes is a reading in the embedded store, in files that have so many of each series.
func storedBytes(perSeries float64) float64 { return storedReading + storedSeries/max(1, perSeries) }

// survivors are the nodes that have all clients after the loss of a zone. A cluster that stops then needs no room for it.
func (c Config) survivors(l layout) float64 {
	if !c.zoneSafe() {
		return float64(l.nodes)
	}
	return float64(l.nodes - l.nodes/c.Zones)
}

// blocks is how many a second are made when each node gathers the messages for each shard for so many seconds. Messages
// come at random, so a turn finds none with the probability exp(-mean). That is why a large cluster has small blocks.
func (c Config) blocks(l layout, gather float64) float64 {
	turns := min(float64(l.nodes)*float64(l.shards), float64(c.Devices)) / gather
	full := min(blockMessagesMax, blockBytesMax/(logMessage+float64(c.Sensors-measuredSensors)*logReading))
	return max(-turns*math.Expm1(-c.arrivals(l)/turns), c.messages()/full)
}

// batching is how many blocks the receiving nodes send per second, and how many entries the leaders make of them.
type batching struct {
	blocks, entries float64
	sessions        float64 // further entries, with operations on sessions
}

// batching is that of nodes that gather messages for so many seconds.
func (c Config) batching(l layout, gather float64) batching {
	sessions := c.sessionEntries(l, gather)
	blocks, delay := c.blocks(l, gather), gather
	if l.nodes <= mergeNodesMin {
		delay = float64(c.LatencyBudget) / 2
	}
	if c.messages()/blocks > mergeBlockMessagesMax {
		return batching{blocks, blocks, sessions}
	}
	if c.commonRounds() { // a shard has one entry in each round with a message
		turns := float64(l.shards) / gather
		return batching{blocks, min(blocks, max(-turns*math.Expm1(-c.messages()/turns), c.messages()/blockMessagesMax)), sessions}
	}
	others := blocks / float64(l.shards) * delay * (1 - 1/float64(l.nodes))
	return batching{blocks, max(blocks/(1+mergeShare*others), c.messages()/blockMessagesMax), sessions}
}

func (c Config) commonRounds() bool { return c.LatencyBudget >= roundSecondsMin }

// gatherMin and gatherMax are the gathering times of a cluster with unlimited CPU, and of a busy one.
func (c Config) gatherMin() float64 {
	if c.commonRounds() {
		return float64(c.LatencyBudget)
	}
	return cmp.Or(float64(c.LatencyBudget)/2, lingerSeconds)
}

func (c Config) gatherMax() float64 { return max(c.gatherMin(), gatherBusy/1e3) }

// cpu is in seconds of all nodes per second.
func (b batching) cpu() float64 {
	return (b.entries+b.sessions)*cpuPerBlock() + (b.blocks-b.entries)*cpuMergedBlock/1e6
}

// log is what the entries of a second take in one log.
func (c Config) log(b batching) float64 {
	return logBytes(c.messages(), b.entries, c.Sensors) + (b.blocks-b.entries)*logPartBytes + c.sessionLog(b)
}

func (c Config) sessionLog(b batching) float64 {
	return b.sessions*sessionEntryBytes + c.habits.operations*sessionOperationBytes
}

// work is the load in messages of the measured size. A smaller message is not taken for cheaper.
func (c Config) work() float64 { return c.messages() * max(1, float64(c.Sensors)/measuredSensors) }

// shardsMin is the fewest shards for the fleet. A shard applies its log on one core, and bounds its sessions.
func (c Config) shardsMin() int {
	return int(math.Ceil(max(c.work()*cpuApply/1e6/cpuUsedMax, c.sessions()/sessionsMax/connectionsUsedMax)))
}

// cores is the CPU of the fullest node. Blocks are those of a busy cluster: with more cores it makes more of them, to
// answer sooner.
func (c Config) cores(l layout) Parts {
	work := c.work()
	// A leader does more for a block than its followers, and after the loss of a zone a node leads more shards.
	leading := float64(l.nodes) / c.survivors(l)
	parts := Parts{
		{"clients: broker, parse, encode", (work*cpuOrigin + c.messages()*float64(c.Direct)*cpuSocket) / 1e6 / c.survivors(l)},
		{"messages: apply, detectors, flush", work * l.share * (cpuPerMessage() - cpuOrigin/1e6) / measuredReplicas},
		{"blocks: Raft, log, transport", c.batching(l, c.gatherMax()).cpu() * l.share * leading / measuredReplicas},
		{"heartbeats", float64(l.groups) * cpuIdle / (measuredIdleShards * measuredReplicas)},
	}
	if !c.database() {
		parts = append(parts, Part{"compaction", c.readings() * l.share * (cpuCompaction + (c.compactions(l)-1)*cpuRecompaction) / 1e9})
	}
	if c.Production {
		parts = append(parts, Part{productionPart, c.readings() * cpuProduction / 1e6 / c.survivors(l)})
	}
	return append(parts, c.habitCores(l)...)
}

// compactions returns how often a row is rewritten until its file is full.
func (c Config) compactions(l layout) float64 {
	devices := int(c.Devices) / l.shards
	rows := min(float64(flush.RowsOfFile(devices)), c.readings()/float64(l.shards)*flushSeconds*float64(flush.IntervalsOfFile(devices)))
	return min(max(1, math.Log(fileRowsMax/rows)/math.Log(filesPerCompaction)), compactionsMax)
}

// busyCores returns the CPU use that monitoring shows on the fullest node, which spends spare time on smaller batches.
func (c Config) busyCores(l layout, b batching) float64 {
	smaller := (b.cpu() - c.batching(l, c.gatherMax()).cpu()) * l.share / measuredReplicas
	c.Zones = 1 // none is lost
	busy := c.cores(l).Sum() + smaller + c.syncs(l, b)*cpuSync/1e6 + c.roundCores(l)
	wakeUps := (c.messages()*float64(c.Direct) + c.habits.deliveries) / float64(l.nodes) * max(0, 1-busy) // messages that find the node idle
	return busy + wakeUps*cpuWakeUp/1e6
}

// finestBatching is the most blocks and entries that nodes with so many cores can make. Bytes are planned for that.
func (c Config) finestBatching(l layout, cores float64) batching {
	low, high := c.gatherMin(), c.gatherMax()
	budget := c.batching(l, high).cpu() + max(0, cores-c.cores(l).Sum())*measuredReplicas/l.share
	for high-low > 1e-6 {
		if middle := (low + high) / 2; c.batching(l, middle).cpu() > budget {
			low = middle
		} else {
			high = middle
		}
	}
	return c.batching(l, high)
}

func (c Config) memory(l layout, log float64) Parts {
	each := memoryConnection
	if c.TLS {
		each = memoryTLSConnection
	}
	state := l.share * c.stateBytes()
	clients := c.connections()*each/c.survivors(l) + c.sessions()*memorySession*l.share + c.habits.subscriptions*memorySubscription
	unflushed := min(float64(l.groups)*unflushedBytesMax, l.share*(log+8*c.readings())*flushSeconds)
	parts := Parts{
		{"devices", state},
		{"connections and sessions", clients},
		{"process and unflushed rows", c.processBytes(l) + unflushed},
		{"garbage", min(state+clients+unflushed, max(garbageBytes, 2*clients))},
	}
	if c.Production {
		parts = append(parts, Part{productionPart, l.share * float64(c.Devices) * memoryProduction})
	}
	return parts
}

func (c Config) disk(l layout, log, blocks float64) Parts {
	perShard := float64(c.Devices) / float64(l.shards)
	snapshot := perShard * deviceBytes(c.Sensors, c.Interval) * snapshotShare
	least := float64(snapshotLogBytes)
	if c.database() {
		least = databaseLogBytes
	}
	kept := float64(l.groups) * (max(least, snapshotRatio*snapshot) + trailingEntries*log/blocks)
	parts := Parts{
		{"log", max(logBytesMin, kept*segmentSlack)},
		{"snapshots", float64(l.groups) * 2 * snapshot}, // the last one and the next
	}
	if c.LocalRetention > 0 {
		parts = append(parts, Part{"cache of the tier", tierCacheBytes})
	}
	if waiting := c.readings() * c.batchWindow(); waiting > 0 {
		parts = append(parts, Part{"batch window", waiting * (l.share*windowReplicaBytes + windowLeaderBytes/c.survivors(l))})
	}
	if c.database() {
		return append(parts, Part{"log while the database is away", l.share * log * (retainSeconds + float64(c.Outage)) * segmentSlack})
	}
	window := c.window()
	perSeries := min(fileRowsMax/(perShard*float64(c.Sensors)), window/filesPerDayMin/float64(c.Interval))
	return append(parts, Part{"store", l.share * c.readings() * (c.local() + window) * storedBytes(perSeries)})
}

// node sizes the nodes of a layout.
func (c Config) node(l layout) Node {
	n := Node{Connections: math.Ceil(c.connections() / c.survivors(l)), Groups: l.groups, CoresUsed: c.cores(l)}
	n.Cores = max(coresMin, math.Ceil(n.CoresUsed.Sum()/cpuUsedMax))
	b := c.finestBatching(l, n.Cores)
	n.MemoryUsed, n.DiskUsed = c.memory(l, c.log(b)), c.disk(l, c.log(b), b.entries)
	n.BusyCores = min(n.Cores, c.busyCores(l, b))
	n.IOPSUsed = c.iops(l, b)
	n.IOPS = math.Ceil(n.IOPSUsed.Sum()/iopsUsedMax/100) * 100
	memory := n.MemoryUsed.Sum() / memoryUsedMax
	if limit := n.Connections / connectionsUsedMax; limit > float64(capacity.Connections(0)) {
		memory = max(memory, limit*capacity.ConnectionBytes) // so that the default connection limit suffices
	}
	n.Memory = Bytes(math.Ceil(memory/gib) * gib)
	n.Disk = Bytes(math.Ceil(n.DiskUsed.Sum()/diskUsedMax/gib) * gib)
	return n
}

// Network is the traffic of the whole cluster in bytes a second.
type Network struct {
	Clients      Bytes `json:"clients"`
	Nodes        Bytes `json:"between_nodes"`
	Database     Bytes `json:"to_database"`
	BetweenZones Bytes `json:"between_zones"` // of the last two
}

// network counts a block once on its way to the leader, which may be anywhere, and an entry once for each follower.
func (c Config) network(l layout, b batching, followersElsewhere float64) Network {
	each := publishBytes + float64(c.Sensors)*publishSensorBytes
	if c.TLS {
		each += tlsRecordBytes
	}
	framing := wireBlock
	if c.commonRounds() {
		framing = wireRoundBlock
	}
	hop := logBytes(c.messages(), b.blocks, c.Sensors) + c.sessionLog(b) + (b.blocks+b.sessions)*framing
	follower := c.log(b) + (b.entries+b.sessions)*framing + float64(l.shards)*wireIdle
	wakeUps, copies := c.habitTraffic(each)
	hop += copies
	elsewhere := 1 - 1/float64(c.Zones)
	n := Network{Clients: Bytes(c.messages()*each + wakeUps + copies), Nodes: Bytes(hop*(1-1/float64(l.nodes)) + follower*float64(c.Replicas-1))}
	if c.database() {
		n.Database = Bytes(c.readings() * copyRowBytes)
	}
	n.BetweenZones = Bytes((hop+float64(n.Database))*elsewhere + follower*followersElsewhere)
	return n
}

// reconnect is how many seconds the clients of a lost zone take to come back, if they get all CPU that is left.
func (c Config) reconnect(l layout, n Node) float64 {
	each := cpuConnect
	if c.TLS {
		each += cpuTLSHandshake
	}
	return c.connections() / float64(c.Zones) * each / 1e6 / (c.survivors(l) * (n.Cores - n.CoresUsed.Sum()))
}
