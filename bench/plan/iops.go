package plan

import "math"

const (
	markerSeconds = 0.005 // an idle log syncs a marker after this time
	syncsPerRound = 2     // the leaders' entries and the followers', or all entries and their marker
	syncsPerArray = 3     // one for the entries of each replica's node
	writesPerFile = 10    // of a flush or snapshot: its data, directory and the file system's journal
	// writeBytesMax is the largest write that cloud disks count as one operation.
	writeBytesMax = 256 * kib
	// snapshotMessageBytes is what the snapshots for wal.replay_time add for each message.
	snapshotMessageBytes = 250
)

// syncs returns those of the fullest node's log per second.
func (c Config) syncs(l layout, b batching) float64 {
	entries := b.entries * l.share
	if c.Fleet != nil { // the entries of one array share their syncs
		entries = min(entries, c.habits.publishes*syncsPerArray)
	}
	sessions := b.sessions * l.share // these do not wait for the latency budget
	limit := max(syncsPerRound/c.gatherMin(), min(sessions, syncsPerRound/lingerSeconds))
	entries += sessions
	markers := entries * math.Exp(-entries*markerSeconds)
	return min(entries+markers, limit)
}

// iops returns the write operations of the fullest node per second.
func (c Config) iops(l layout, b batching) Parts {
	bytes := c.log(b) + c.work()*snapshotMessageBytes
	if !c.database() {
		bytes += c.readings() * storedBytes(1) * (1 + c.compactions(l))
	}
	return Parts{
		{"syncs of the log", c.syncs(l, b)},
		{"snapshots and files", l.share*bytes/writeBytesMax + float64(l.groups)*writesPerFile/flushSeconds},
	}
}
