package node

import (
	"cmp"
	"time"

	"github.com/sluice-iot/sluice/wal"
)

// WALConfig is the log of the node.
type WALConfig struct {
	// Segment file size. Four are preallocated; existing files keep their size until recycled.
	SegmentMiB int `yaml:"segment_mib" range:"1 to 1024"`
	// Disk budget, at least eight segments. An alarm fires at 80% of the budget or available space, and ingestion stops
	// at 90%. Snapshots, `flush.retain` and trailing entries may each hold a quarter of a shard's share.
	MaxMiB int `yaml:"max_mib" range:"8 to 1073741824" zero:"available space"`
	// How long telemetry may wait to be batched. From 20ms, all nodes commit in common rounds of this period, which
	// [saves CPU time, IOPS and cross-zone traffic](../guides/sizing.md#batching). Idle nodes do not wait, and overloaded ones wait longer.
	LatencyBudget time.Duration `yaml:"latency_budget" range:"1ms to 500ms" zero:"the default"`
	// Target time to [replay the log](../guides/sizing.md#restart-time) after a crash. Lower values take more snapshots.
	// Large shards exceed the target, because a snapshot must save more CPU time than it costs.
	ReplayTime time.Duration `yaml:"replay_time" range:"10ms to 24h" zero:"no target"`
	// Log growth per shard that causes a snapshot regardless of `replay_time`. The effective value is at least ten times
	// the snapshot size, and doubles under overload. Lower values are meant for tests.
	SnapshotKiB int `yaml:"snapshot_kib" range:"16 to 16777216" zero:"16384, with a database 65536"`
	// Entries kept before a snapshot for lagging replicas. A replica that lags further receives the snapshot.
	TrailingEntries uint64 `yaml:"trailing_entries" range:"1 to 1048576"`
	// Disk bandwidth for corruption checks, for the log and snapshots each.
	ScrubMiBPerSecond int `yaml:"scrub_mib_per_second" range:"1 to 10000" zero:"the default"`
	// Minimum interval between checks of sealed segments and the latest snapshots. Shorter intervals find corruption
	// sooner but read more.
	ScrubEvery time.Duration `yaml:"scrub_every" range:"1s to 8760h" zero:"the default"`
	// [Encryption at rest](../guides/restart.md) with AES-256-GCM.
	Encryption EncryptionConfig `yaml:"encryption"`
}

const defaultLatencyBudget = 4 * time.Millisecond

// batchDelay is the share of the latency budget for each of the two stages.
func (c *WALConfig) batchDelay() time.Duration {
	return cmp.Or(c.LatencyBudget, defaultLatencyBudget) / 2
}

// spareShare is the part of the log's budget that empty segment files may take
// beside those that are prepared.
const spareShare = 32

// spares is how many empty segments are kept; 0 is the log's default.
func (c *WALConfig) spares() int {
	if c.MaxMiB == 0 {
		return 0
	}
	return min(wal.DefaultSpareSegments, max(1, c.MaxMiB/c.SegmentMiB/spareShare))
}

func (c *WALConfig) validate(problem problems) {
	if c.MaxMiB != 0 && c.MaxMiB < 8*c.SegmentMiB {
		problem("wal.max_mib", "is %d: use at least eight segments (%d), or 0 for all available space", c.MaxMiB, 8*c.SegmentMiB)
	}
	if err := c.Encryption.validate(); err != nil {
		problem("wal.encryption", "%v", err)
	}
}
