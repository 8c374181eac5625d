package plan

import "github.com/sluice-iot/sluice/internal/lib/memory"

const (
	kib = 1 << 10
	mib = 1 << 20
	gib = 1 << 30
	tib = 1 << 40

	day   = 86_400     // seconds
	month = 730 * 3600 // a twelfth of a year, as clouds bill it
)

// Limits of the product (docs/reference/limits.md).
const (
	shardsMax      = 4096
	nodesMax       = 1024    // members of gossip
	nodesTested    = 99      // by the tests of placement
	groupsMax      = 256     // replicas on a node: advice, not enforced
	connectionsMax = 500_000 // by make bench-connections; the limit is a setting
	sessionsMax    = 1 << 20 // of a shard
	sensorsMax     = 1024
)

// Rules and defaults of the product (docs/guides/sizing.md).
const (
	shardsPerNode         = 16
	lingerSeconds         = 0.002 // a busy node closes the blocks of all shards at most so often
	roundSecondsMin       = 0.02  // the lowest latency budget with common rounds
	mergeNodesMin         = 3     // up to here, leaders wait no longer than the latency budget
	mergeBlockMessagesMax = 64
	logPartBytes          = 23 // origin, epoch, sequence and count of a merged block
	blockMessagesMax      = 512
	blockBytesMax         = 64 * kib
	windowMessagesMin     = 64 // dedup window: these, or those of windowSeconds
	windowMessagesMax     = 16_384
	windowSeconds         = 120
	unflushedBytesMax     = 12 * mib // of a replica
	flushSeconds          = 60
	garbageBytes          = 256 * mib // between two collections, or twice what has pointers
	logBytesMin           = 256 * mib // segments allocated at the start
	snapshotLogBytes      = 16 * mib
	databaseLogBytes      = 64 * mib // in its place, with a database
	chunkSeconds          = 7 * day  // store.chunk, and store.compress_after
	minuteSeconds         = 7 * day  // store.minute_retention as the manual advises it, in chunks of a day
	hourChunkSeconds      = 28 * day
	snapshotRatio         = 10
	trailingEntries       = 8192
	retainSeconds         = 900 // flush.retain
	segmentSlack          = 1.5 // segments that are only partly in use
	fileRowsMax           = 8 << 20
	filesPerDayMin        = 2
	compactionsMax        = 4 // of each row
	filesPerCompaction    = 8
	// copyRowBytes is a row in binary COPY with names of 14 and 9 bytes: 2 + 7 x 4 + 8 + 14 + 9 + 8 + 4 + 8 + 2.
	copyRowBytes = 83
	// A publish of the documented form is a payload of 213 B with four sensors, topic, MQTT, TCP/IP and the PUBACK.
	publishBytes       = 290
	publishSensorBytes = 18
	tlsRecordBytes     = 2 * 22 // of publish and PUBACK
)

// What a plan leaves free, after the loss of a zone. These are choices.
const (
	cpuUsedMax         = 0.6  // the rest is for queries, repairs, and devices that catch up
	diskUsedMax        = 0.75 // the alarm comes at 0.8
	iopsUsedMax        = 0.5  // the rest is for commands, sessions and reads
	connectionsUsedMax = 0.9  // load balancers are not exact
	shardsPerNodeFew   = 4    // what is suggested where blocks take most of the CPU
	coresMin           = 2    // nothing has been measured on fewer
)

// memoryUsedMax keeps a node below its memory alarm even with garbage, which the alarm does not count.
const memoryUsedMax = memory.AlarmPercent / 100.0

// The cluster and the message that the constants are measured with.
const (
	measuredReplicas   = 3
	measuredSensors    = 4
	measuredIdleShards = 256
	measuredBatchRows  = 90 // a reading every 10 s for 15 minutes
)
