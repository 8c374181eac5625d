package rpc

import (
	"time"

	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/store/lineage"
	"github.com/sluice-iot/sluice/telemetry"
)

// Membership is how a replica sees itself while it is built.
type Membership struct {
	Admitted bool // it is open, and there is room to build it
	// Incarnation is which one it is; a member is told apart by it.
	Incarnation uint32
	Last        uint64 // end of its log
	Applied     uint64
	Leader      string // peer id it knows as leader
	Complete    bool   // the local store has, verified, all that it should have
	// Files is the last entry of which its local store has rows, or the largest number if they are known to be of another history.
	Files uint64 `json:",omitempty"`
	// Positions are entries that it has committed.
	Positions []lineage.Position `json:",omitempty"`
}

// ReplicaStatus is how one replica sees its shard.
type ReplicaStatus struct {
	Shard           telemetry.ShardID
	Role            string // leader, voter or nonvoter
	Incarnation     uint32 // of the replica, 1 unless it has begun anew
	Leader          string // peer id it knows as leader
	Term            uint64
	Committed       uint64
	Applied         uint64
	Flushed         uint64 // watermark; of a database the end of what it holds without a gap
	Durable         uint64 // stored as far as this replica knows
	BacklogBytes    int64  // log behind Durable
	PendingRows     uint64
	BacklogRows     uint64 // of them, in the gap that the live lane has left
	LateRows        uint64 // pending in the late lane of a database
	PendingMessages uint64
	Lost            string            // what a database has lost for good, "" when nothing
	Digest          uint64            // of the state at Applied; 0 unless asked for
	Target          float64           // false alarms that a device may raise in 30 days
	Ranges          []anomalies.Range `json:",omitempty"`
	EndAfter        time.Duration     `json:",omitempty"` // see anomaly.Params
	Ready           bool              // it leads, and has applied all that was acknowledged before
	Behind          string            `json:",omitempty"` // why the shard does not follow the settings of the cluster
	// Deleted is the latest entry that has deleted a time range or a device with its data, Followed up to which one the rows have left the
	// store, as far as this replica knows, and Kept why they do not.
	Deleted, Followed uint64 `json:",omitempty"`
	Kept              string `json:",omitempty"`
	Unerased          uint64 `json:",omitempty"` // see tier.Catalog.FirstUnerased
	// Purged is the latest deletion whose data has left the log and the snapshots of this replica.
	Purged uint64 `json:",omitempty"`
	// Unreached is shard.Stores.Unreached of the node. Only its first replica has it.
	Unreached []string `json:",omitempty"`
	// Unclaimed is set while a leader has not compared its log with the database, so that Lost may be incomplete.
	Unclaimed bool `json:",omitempty"`
}
