package plan

// Constant is a measured property of this version.
type Constant struct {
	Name    string  `json:"name"`
	Value   float64 `json:"value"`
	Unit    string  `json:"unit"`
	Command string  `json:"command"` // that measures it
}

// Constants are all that a plan knows about this version from measurements. Unless a name says otherwise, a message has
// four sensors and comes every 10 s, and a cluster has three nodes. Times of messages and blocks are from an AMD EPYC, and
// the others from the slower Xeon of docs/reference/benchmarks.md.
var Constants []Constant

func measured(value float64, unit, name, command string) float64 {
	Constants = append(Constants, Constant{Name: name, Value: value, Unit: unit, Command: command})
	return value
}

const (
	byMillion     = "sluice bench million"
	byHalfMillion = "sluice bench million --interval 20s"
	byBudget      = "make bench-budget"
	byCompaction  = "go test -run x -cpu 1 -bench Compact ./store/parquet"
	byScale       = "sluice-bench scale"
	byConnections = "go test -run x -bench IdleConnection -benchtime 9000x ./broker"
	byTransport   = "sluice dev --simulate 200 and 0: sluice_mux_sent_bytes_total + 52 x sluice_mux_writes_total"
	byTimescale   = "TEST_DATABASE_URL=... go test -v -run BytesPerReading ./store/postgres"
	byDatabase    = "make bench-layout"
	byRehearsal   = "make rehearsal-capacity INTERVAL=10s STEP=1m STEPS=4"
	byTest        = "go test -v -run Constants ./bench/plan" // which fails when the code no longer agrees
)

// CPU.
var (
	cpuSmallBlocks  = measured(30.8, "us", "CPU of all nodes per message at half of their capacity, without compaction", byHalfMillion)
	smallBlock      = measured(22.2, "messages", "block size at half of the capacity", byHalfMillion)
	cpuLargeBlocks  = measured(15.3, "us", "CPU of all nodes per message at their capacity, without compaction", byMillion)
	largeBlock      = measured(381, "messages", "block size at the capacity", byMillion)
	cpuOrigin       = measured(2.3, "us", "of that CPU: broker, parse, gather and encode", byMillion)
	gatherBusy      = measured(250, "ms", "interval between blocks per node and shard at the capacity", byMillion)
	cpuSync         = measured(200, "us", "CPU per sync under a light load, with its network writes and wake-ups", byBudget)
	cpuWakeUp       = measured(90, "us", "CPU to wake an idle node for a message, fitted", byBudget)
	cpuSocket       = measured(33, "us", "broker CPU per message with one in flight per connection", byScale)
	cpuMergedBlock  = measured(70, "us", "CPU of all nodes per block that shares an entry, fitted to 9 nodes", byScale)
	mergeShare      = measured(0.5, "times", "share of the other nodes' blocks that join an entry, fitted to 9 nodes", byScale)
	cpuApply        = measured(6.2, "us", "CPU to apply a message in a shard with 100,000 devices", "go test -run x -bench ApplyFleet ./shard/machine")
	cpuCompaction   = measured(424, "ns", "CPU of a reading's first compaction, 5 readings per series and file", byCompaction)
	cpuRecompaction = measured(153, "ns", "CPU of each further one, 60 readings per series and file", byCompaction)
	cpuIdle         = measured(0.18, "cores", "CPU of all nodes with 256 idle shards", "sluice bench compare --systems sluice --loads idle --shards 256")
	cpuConnect      = measured(365, "us", "CPU of all nodes per CONNECT, durable session", "sluice-bench connections --all")
	cpuTLSHandshake = measured(1870, "us", "CPU per TLS 1.3 handshake with a client's certificate", "go test -run x -bench TLSConnect -benchtime 300x ./broker")
)

// Memory.
var (
	memoryNode          = measured(144, "MiB", "resident memory of a busy node with 1,000 devices", "sluice bench million --devices 1000 --direct 50 --interval 100ms --faults none")
	memoryDevice        = measured(2870, "B", "memory of a device, per replica: two attributes, times in us", byTest)
	memorySensor        = measured(449, "B", "each further sensor", byTest)
	memoryWindowReading = measured(1.68, "B", "each further reading in the dedup window", byTest)
	memoryConnection    = measured(3110, "B", "memory of a connection", byConnections)
	memoryTLSConnection = measured(8630, "B", "memory of a TLS connection", byConnections)
	memorySession       = measured(660, "B", "memory of its session, per replica", "sluice-bench connections --clients 6000")
)

// The production configuration, less a bare cluster, with 100,000 devices. All of its memory is assumed to grow with the fleet.
var (
	cpuProduction    = measured(26, "us", "further CPU of all nodes per reading with mTLS, rules, a sink, backups, the tier and dashboards", byRehearsal)
	memoryProduction = measured(3200, "B", "further memory per device and replica in that configuration", byRehearsal)
)

// Disk and network.
var (
	logBlock         = measured(227, "B", "log of a block with one message", byTest)
	logMessage       = measured(9.3, "B", "each further message, up to 16; later ones take less", byTest)
	logReading       = measured(2.03, "B", "each further sensor of a message", byTest)
	snapshotShare    = measured(0.44, "times", "snapshot size of a device relative to its memory", byTest)
	storedReading    = measured(3.64, "B", "a reading in the embedded store", byTest)
	storedSeries     = measured(4.2, "B", "a series in each file of the embedded store", byTest)
	databaseReading  = measured(116, "B", "a reading in PostgreSQL with its indexes, not compressed", byTest)
	databaseChange   = measured(40, "B", "further disk per reading for an attribute that changes in most messages", "sluice bench million --database URL")
	timescaleReading = measured(126, "B", "a reading in TimescaleDB with its indexes, not compressed", byTimescale)
	columnReading    = measured(11, "B", "a reading in a compressed batch, with times in microseconds, fitted", byDatabase)
	columnBatch      = measured(500, "B", "each compressed batch with its index entry, fitted", byDatabase)
	timescaleBucket  = measured(189, "B", "a minute or hour of a sensor in TimescaleDB, not compressed", byTimescale)
	columnBucket     = measured(33, "B", "a minute or hour of a sensor in TimescaleDB, compressed", byTimescale)
	databaseRate     = measured(268_200, "rows/s", "one connection into PostgreSQL", "go test -run x -bench FlushToDatabase -benchtime 12x ./shard/flush")
	wireBlock        = measured(170, "B", "framing of a block sent to another node, including the response", byTransport)
	wireRoundBlock   = measured(75, "B", "the same in common rounds, which share TCP/IP headers", byBudget)
	wireIdle         = measured(480, "B/s", "heartbeats of a follower", byTransport)
)

// The database server, with all jobs.
var (
	cpuPlainReading    = measured(15.4, "us", "CPU of PostgreSQL per reading, with a changing attribute", "sluice bench million --database URL")
	cpuRowReading      = measured(12.8, "us", "CPU of TimescaleDB per reading, written as rows, with stored minutes", byDatabase)
	cpuRowJob          = measured(3.4, "us", "of that CPU: the slowest job, which stores minutes", byDatabase)
	cpuColumnarReading = measured(2.6, "us", "CPU of TimescaleDB per reading, written as columnar batches", byDatabase)
	cpuColumnarJob     = measured(0.71, "us", "of that CPU: the job that stores hours", byDatabase)
	cpuAttribute       = measured(2.8, "us", "further CPU per reading for an attribute that changes in every message", byDatabase)
	walRowReading      = measured(302, "B", "WAL per reading, written as rows, with stored minutes", byDatabase)
	walColumnarReading = measured(46, "B", "WAL per reading, written as columnar batches", byDatabase)
	walAttribute       = measured(88, "B", "further WAL per reading for that attribute", byDatabase)
)
