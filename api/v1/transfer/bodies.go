package transfer

import (
	"slices"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// Cluster is what a backup is of.
type Cluster struct {
	ID string `json:"id"`
	// Origin is the id of the first of the clusters that were restored from each other.
	Origin string `json:"origin"`
	Layout
	Database bool   `json:"database,omitempty"` // its rows are in one, not in files
	Feature  uint32 `json:"feature"`            // level
	Version  string `json:"version"`            // of the node that has answered
	// RestoredFrom is the backup that it began with.
	RestoredFrom string `json:"restored_from,omitempty"`
	// SettingsVersion rises with every change of the settings.
	SettingsVersion uint64 `json:"settings_version"`
	// SettingsSum is their checksum: a cluster that was rolled back gives the same version to other settings.
	SettingsSum uint64 `json:"settings_sum,omitempty"`
	// ResizeAttempt is that of the resize under way; 0 without one.
	ResizeAttempt uint64 `json:"resize_attempt,omitempty"`
}

// Layout is how devices are spread over shards.
type Layout struct {
	Shards  uint32   `json:"shards"`            // that devices are hashed onto
	Groups  uint32   `json:"groups"`            // that there are, with those that only keep old rows
	Earlier []uint32 `json:"earlier,omitempty"` // numbers of shards
	Resizes uint64   `json:"resizes,omitempty"` // that have begun: also one that was undone has sealed shards for a moment
}

// Equal reports whether every device is in the same shard in both.
func (l Layout) Equal(o Layout) bool {
	return l.Shards == o.Shards && l.Groups == o.Groups && l.Resizes == o.Resizes && slices.Equal(l.Earlier, o.Earlier)
}

// Continues reports whether every device has stayed in its shard since an earlier layout. A resize may have begun since.
func (l Layout) Continues(earlier Layout) bool {
	return l.Shards == earlier.Shards && slices.Equal(l.Earlier, earlier.Earlier) && (l.Resizes == earlier.Resizes || l.Resizes == earlier.Resizes+1)
}

// Settings are the texts of the cluster's settings, by kind and name.
type Settings map[string]map[string]string

// Description is a cluster with what its meta group has.
type Description struct {
	Cluster
	// Settings and Firmware are left out for who has this version of them.
	Settings Settings         `json:"settings,omitempty"`
	Firmware map[string]int64 `json:"firmware,omitempty"` // sizes of the files, by their SHA-256
}

// Source names a shard that is read.
type Source struct {
	Cluster string            `json:"cluster"`
	Shard   telemetry.ShardID `json:"shard"`
}

// Range is a range of log indexes, From exclusive, To inclusive.
type Range struct{ From, To uint64 }

// LogRequest asks for the entries behind one that is known.
type LogRequest struct {
	Source
	After  uint64 `json:"after"`
	Term   uint64 `json:"term"`             // of that entry
	Until  uint64 `json:"until,omitempty"`  // End of an earlier answer; 0: all that has been acknowledged
	Digest bool   `json:"digest,omitempty"` // without Until: of the state at End, too
}

// Log is a piece of the log of a shard.
type Log struct {
	Gone    bool   `json:"gone,omitempty"`    // the log does not go on from that entry
	Entries []byte `json:"entries,omitempty"` // see AppendEntry
	Index   uint64 `json:"index"`             // of the last one of them, or of the known one
	Term    uint64 `json:"term"`
	End     uint64 `json:"end"` // Index of the last piece
	Digest  uint64 `json:"digest,omitempty"`
	// Checksums are those of the components of the state that has the digest.
	Checksums map[string]uint32 `json:"checksums,omitempty"`
	// Diverged says why it is gone: the shard has another entry in the place of the known one, or none yet.
	Diverged bool `json:"diverged,omitempty"`
	// Known is the mark of the known entry, and Mark that of the entry Index.
	Known *Mark `json:"known,omitempty"`
	Mark  *Mark `json:"mark,omitempty"`
	// Deleted is the latest entry that has deleted a device of which a new snapshot would have nothing, nor its files.
	Deleted uint64 `json:"deleted,omitempty"`
}

// Position is where a snapshot stands.
type Position struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	// Durable is up to where it counts on the store: it has the rows behind that itself.
	Durable    uint64               `json:"durable"`
	Watermarks telemetry.Watermarks `json:"watermarks"`
}

// Restore asks empty nodes to become the cluster of a backup.
type Restore struct {
	Backup   string             `json:"backup"`
	Of       Cluster            `json:"of"`
	Replicas int                `json:"replicas,omitempty"`
	Nodes    []telemetry.NodeID `json:"nodes,omitempty"`
	// Authority is the document of that name, and Secret what it was sealed with, if that is not the one of these nodes.
	Authority string `json:"authority,omitempty"`
	Secret    string `json:"secret,omitempty"`
	Check     bool   `json:"check,omitempty"` // only find out whether it is possible
	// Isolated asks for a copy that does not act on devices or other systems.
	Isolated bool `json:"isolated,omitempty"`
	// Hold asks for a cluster that withholds the state of the backup from devices. Nodes before feature level 21 ignore it.
	Hold bool `json:"hold,omitempty"`
	// Sealed has the settings that are encrypted with the cluster secret. SecretLost accepts that they become unusable.
	// Nodes before version 1.3 ignore both.
	Sealed     Settings `json:"sealed,omitempty"`
	SecretLost bool     `json:"secret_lost,omitempty"`
}

// Plan is what is left to do of a restore.
type Plan struct {
	Cluster string `json:"cluster,omitempty"` // the new id; none yet after a check
	Nodes   int    `json:"nodes"`
	Done    bool   `json:"done,omitempty"` // nothing
	// Stored is what the database has of each shard of the old cluster.
	Stored []telemetry.Watermarks `json:"stored,omitempty"`
	Shards []Staged               `json:"shards,omitempty"`
	// Isolated confirms Restore.Isolated.
	Isolated bool `json:"isolated,omitempty"`
	// Hold is the time of the hold with which each shard must begin, in microseconds; 0 for none.
	Hold int64 `json:"hold,omitempty"`
	// Unusable describes the settings in Restore.Sealed that no secret decrypts.
	Unusable []string `json:"unusable,omitempty"`
}

// Staged is what all replicas of a shard have of a restore.
type Staged struct {
	Files uint64 `json:"files"`           // up to this entry
	Index uint64 `json:"index,omitempty"` // of their snapshot; 0: they have none
}

// Target names a shard that is restored.
type Target struct {
	Backup string            `json:"backup"`
	Shard  telemetry.ShardID `json:"shard"`
}

// Seed is the head of the snapshot that the replicas of a restored shard begin with.
type Seed struct {
	Position
	Digest uint64 `json:"digest"`
	// Stored is where the new cluster begins in a database.
	Stored telemetry.Watermarks `json:"stored"`
}

// Finish lets a restored cluster start.
type Finish struct {
	Backup   string   `json:"backup"`
	Settings Settings `json:"settings"`
	Secret   string   `json:"secret,omitempty"` // see Restore
}

// Started is the answer.
type Started struct {
	Waits string `json:"waits,omitempty"` // why it is not ready yet
	// Notes are for the operator.
	Notes []string `json:"notes,omitempty"`
}

// StartMax is how long the answer waits for the cluster to be ready.
const StartMax = 20 * time.Second
