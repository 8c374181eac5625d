package meta

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/cluster/raftgroup"
)

// Group is the id of the meta group on the transport and in the log.
const Group uint32 = 0

// Config of the meta group. Durations are wall time.
type Config struct {
	// Peer is this node's peer id. Required.
	Peer string
	// ClusterID is the cluster the data directory has adopted, "" until then.
	// When the group turns out to be another one, WaitReady says so.
	ClusterID string
	// ElectionTimeout is raft's heartbeat and election timeout. Default 2 s.
	// Shorter ones cause elections when the CPU is busy; a fast fail-over comes
	// from LeaderDown.
	ElectionTimeout time.Duration
	// CommitTimeout is how soon after its last entry a leader tells the others what is
	// committed, and so how late their State may be. Default 100 ms.
	CommitTimeout time.Duration
	// SnapshotInterval is how often the log is looked at. Default 1 min.
	SnapshotInterval time.Duration
	// SnapshotThreshold is the number of entries that is worth a snapshot, and
	// TrailingLogs how many stay behind it so that a follower which was away
	// for a moment needs no snapshot. Default 256 each.
	SnapshotThreshold uint64
	TrailingLogs      uint64
	// VotersMax bounds the voters. Default 5: two may be lost at once, and more
	// would only make each commit wait for more disks.
	VotersMax int
	// ReconcileInterval is how often the leader compares raft's members with the
	// registry when nothing tells it to. Default 1 s.
	ReconcileInterval time.Duration
	// GateMax is how long the group may be without a leader before a replica with a
	// corrupt snapshot takes part in elections all the same. Default 10 s.
	GateMax time.Duration
	// Scrub says how snapshots are read back. Default never.
	Scrub raftgroup.Scrub
	// EntryBytesMax is the largest command that the log takes. The leader refuses
	// larger ones. Default no limit.
	EntryBytesMax int
}

// DefaultConfig fills in every default.
func DefaultConfig(peer string) Config {
	return Config{
		Peer:              peer,
		ElectionTimeout:   2 * time.Second,
		CommitTimeout:     100 * time.Millisecond,
		SnapshotInterval:  time.Minute,
		SnapshotThreshold: 256,
		TrailingLogs:      256,
		VotersMax:         5,
		ReconcileInterval: time.Second,
	}
}

// Validate reports every problem at once.
func (c Config) Validate() error {
	var errs []error
	if _, _, err := cluster.SplitPeer(c.Peer); err != nil {
		errs = append(errs, fmt.Errorf("peer: %w", err))
	}
	for _, d := range []struct {
		name string
		v    time.Duration
	}{
		{"election timeout", c.ElectionTimeout}, {"commit timeout", c.CommitTimeout},
		{"snapshot interval", c.SnapshotInterval}, {"reconcile interval", c.ReconcileInterval},
	} {
		if d.v < 10*time.Millisecond { // below that raft refuses or spins
			errs = append(errs, fmt.Errorf("%s is %v, less than 10ms", d.name, d.v))
		}
	}
	if c.CommitTimeout > c.ElectionTimeout/2 {
		errs = append(errs, fmt.Errorf("commit timeout %v is more than half of the election timeout %v", c.CommitTimeout, c.ElectionTimeout))
	}
	if c.VotersMax < 1 {
		errs = append(errs, fmt.Errorf("voters max is %d, less than 1", c.VotersMax))
	}
	return errors.Join(errs...)
}

// Stores is the durable log and vote of the group. The caller closes it, after
// Meta.
type Stores interface {
	raft.CommitTrackingLogStore
	raft.StableStore
}

// Forwarder carries a request to the meta group of another node, which passes it
// to HandleForward, and returns its answer. It must return when ctx ends and may
// be called from many goroutines.
type Forwarder interface {
	Forward(ctx context.Context, peer string, body []byte) ([]byte, error)
}

// Deps are what the group runs on; those without a word on nil are required.
type Deps struct {
	Stores    Stores
	Snapshots raftgroup.SnapshotStore
	Dir       string // where the snapshots are; "": they are not read back
	Transport raftgroup.Transport
	Forwarder Forwarder
	// Contacts lists peers that may know the leader when this node does not:
	// the live members of gossip; nil: nobody. It must not block.
	Contacts func() []string
	// Alive reports whether a peer is running as far as this node can tell; the
	// leader asks before it lets another incarnation take the peer's place. nil:
	// nobody is. It must not block.
	Alive func(peer string) bool
	// BadDisk reports whether the disk of the log is slow lately, or full; this node does
	// not lead then if another voter can. nil: not known. It must not block.
	BadDisk func() bool
	// Unfit reports whether a peer, or this node, is too slow or unreliable to lead. Fit replicas then take its leadership.
	// It must not block. nil: all are fit.
	Unfit func(peer string) bool
	// OnCorrupt is told of every corrupt snapshot, once; nil: nobody. It must not block.
	OnCorrupt func(error)
}

func (d Deps) validate() error {
	if d.Stores == nil || d.Snapshots == nil || d.Transport == nil || d.Forwarder == nil {
		return errors.New("stores, snapshots, transport and forwarder are required")
	}
	return nil
}

func (c Config) raft() *raft.Config {
	rc := raft.DefaultConfig()
	rc.LeaderLeaseTimeout = c.ElectionTimeout * 3 / 4 // a cut-off leader steps down before others elect
	rc.CommitTimeout = c.CommitTimeout
	rc.SnapshotInterval = c.SnapshotInterval
	rc.SnapshotThreshold = c.SnapshotThreshold
	rc.TrailingLogs = c.TrailingLogs
	return rc
}
