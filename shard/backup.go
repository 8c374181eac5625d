package shard

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/cluster/raftgroup"
	"github.com/sluice-iot/sluice/cluster/serverid"
	"github.com/sluice-iot/sluice/cluster/snapfile"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// Original is a replica as a backup reads it.
type Original struct {
	Machine *machine.Machine // only to be read
	Log     interface {
		GetLog(index uint64, log *raft.Log) error
	}
}

// Original returns the replica if it leads, and has applied all that was acknowledged before the call.
func (s *Shard) Original() (Original, error) {
	if s.Leading() == 0 {
		return Original{}, s.notLeader()
	}
	return Original{s.machine, s.log}, s.Verify()
}

// Seed is the snapshot that all first replicas of a restored shard begin with.
type Seed struct {
	Shard       telemetry.ShardID
	Peers       []string // of these replicas
	Index, Term uint64
	Digest      uint64 // of the state
}

// Unseed removes what Seed has written.
func (h *Host) Unseed(id telemetry.ShardID) error {
	if _, open := h.Shard(id); open {
		return fmt.Errorf("shard %d is already running on this node", id)
	}
	return os.RemoveAll(h.dir(id))
}

// Seed writes the beginning of a replica that has never been opened, reads it back and compares its digest. After an error
// or a crash, the replica must not be opened before a Seed has succeeded.
func (h *Host) Seed(seed Seed, snapshot io.Reader) error {
	err := h.Unseed(seed.Shard)
	if err == nil {
		err = h.seed(&seed, snapshot)
	}
	if err != nil {
		return fmt.Errorf("seed shard %d: %w", seed.Shard, err)
	}
	return nil
}

func (h *Host) seed(seed *Seed, snapshot io.Reader) error {
	// The key of hashicorp/raft 1.8.0. Without it, the first leader would write a term before that of the snapshot.
	if err := h.deps.Log(rpc.GroupOf(seed.Shard)).SetUint64([]byte("CurrentTerm"), seed.Term); err != nil {
		return fmt.Errorf("write term: %w", err)
	}
	snaps, err := snapfile.Open(h.dir(seed.Shard), raftgroup.SnapshotsKept, obs.Hclog(h.logger, hclog.Warn), h.deps.Log(rpc.GroupOf(seed.Shard)).Keyring())
	if err != nil {
		return err
	}
	var members raft.Configuration
	for _, p := range seed.Peers {
		members.Servers = append(members.Servers, raft.Server{ID: serverid.Of(p, serverid.First), Address: raft.ServerAddress(p)})
	}
	_, trans := raft.NewInmemTransport("") // is asked how an address is written
	sink, err := snaps.Create(raft.SnapshotVersionMax, seed.Index, seed.Term, members, seed.Index, trans)
	if err != nil {
		return fmt.Errorf("create snapshot: %w", err)
	}
	if _, err := io.Copy(sink, snapshot); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return fmt.Errorf("close snapshot: %w", err)
	}
	_, written, err := snaps.Open(sink.ID())
	if err != nil {
		return fmt.Errorf("read snapshot back: %w", err)
	}
	defer func() { _ = written.Close() }() // read only
	m := machine.New(machine.Config{Shard: seed.Shard, Detector: h.deps.Detector, Features: h.deps.Features, Log: noLog{}, Dir: h.dir(seed.Shard)})
	defer m.Close()
	if _, err := m.Restore(written, func(uint64) {}); err != nil {
		return err
	}
	if index, digest := m.Digest(); index != seed.Index || digest != seed.Digest {
		return fmt.Errorf("its state digest is %016x at entry %d on this node, but %016x at %d in the backup: use the same sluice version as the nodes", digest, index, seed.Digest, seed.Index)
	}
	return errors.Join(vfs.OS{}.SyncDir(h.dir(seed.Shard)), vfs.OS{}.SyncDir(h.cfg.Dir))
}
