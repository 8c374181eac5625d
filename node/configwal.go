package node

import (
	"time"

	"github.com/sluice-iot/sluice/wal"
)

// WALConfig is the log of the node.
type WALConfig struct {
	// Size of a log file. Four are allocated at the first start; existing files keep their size until they
	// are recycled.
	SegmentMiB int `yaml:"segment_mib" range:"1 to 1024"`
	// Disk space for the log, at least eight segments. There is an alarm at 80 % of it (or of what the file
	// system can still give), and intake is refused at 90 %. While the store takes the rows, the log stays
	// well below that: snapshots, `flush.retain` and the entries for followers may each use at most a
	// quarter of a shard's even share.
	MaxMiB int `yaml:"max_mib" range:"8 to 1073741824" zero:"what the file system has"`
	// How much log a shard writes before its next snapshot, in KiB. Ten times the size of that snapshot if
	// that is more; twice as much while acknowledgements are late. Less means shorter restarts and more writing;
	// values below the default are for tests.
	SnapshotKiB int `yaml:"snapshot_kib" range:"16 to 16777216" zero:"16384, with a database 65536"`
	// Entries of a shard kept behind a snapshot. A replica that is further behind gets the snapshot instead.
	TrailingEntries uint64 `yaml:"trailing_entries" range:"1 to 1048576"`
	// Disk traffic of the search for damage, for log and snapshots each.
	ScrubMiBPerSecond int `yaml:"scrub_mib_per_second" range:"1 to 10000" zero:"the default"`
	// Shortest time between two checks of sealed log segments and of the latest snapshots. Less finds
	// damage sooner, while peers can still repair it, and reads more.
	ScrubEvery time.Duration `yaml:"scrub_every" range:"1s to 8760h" zero:"the default"`
	// Encryption at rest, AES-256-GCM ([stop and restart](restart.md)).
	Encryption EncryptionConfig `yaml:"encryption"`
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
		problem("wal.max_mib", "is %d: use at least eight segments (%d), or 0 for what the file system has", c.MaxMiB, 8*c.SegmentMiB)
	}
	if err := c.Encryption.validate(); err != nil {
		problem("wal.encryption", "%v", err)
	}
}
