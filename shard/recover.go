package shard

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/cluster/raftgroup"
	"github.com/sluice-iot/sluice/cluster/recovery/lostquorum"
	"github.com/sluice-iot/sluice/cluster/serverid"
	"github.com/sluice-iot/sluice/cluster/snapfile"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/shard/extension"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// When most replicas of a shard are lost for good, the others go on without them. That is decided
// by an operator, and done while the node is stopped.

// Stopped is the replica of a shard on a node that does not run.
type Stopped struct {
	Shard   telemetry.ShardID
	Replica lostquorum.Replica // Last is 0 if there is none
	// Durable is up to where the snapshot counts on the store of this node: no log has these
	// rows any more.
	Durable uint64
	// Received is when the latest message was received that is in the log; zero without one.
	Received time.Time
	// Damage says why the replica cannot be started, nil if it can.
	Damage error

	logger   *slog.Logger
	log      Log
	dir      string
	features extension.Factory
	server   raft.Server
}

// ReadStopped reads the replica of a shard. dir is HostConfig.Dir, self the peer id of the node.
func ReadStopped(logger *slog.Logger, dir, self string, id telemetry.ShardID, log Log, features extension.Factory) (*Stopped, error) {
	h := Host{cfg: HostConfig{Dir: dir}}
	s := &Stopped{Shard: id, logger: logger.With("shard", id), log: log, dir: h.dir(id), features: features}
	s.server = raft.Server{ID: raft.ServerID(self), Address: raft.ServerAddress(self)}
	if _, err := os.Stat(h.retirementFile(id)); !errors.Is(err, fs.ErrNotExist) {
		return s, err // it has left, and is deleted at the next start
	}
	incarnation, err := incarnationOf(log)
	if err != nil {
		return nil, fmt.Errorf("read incarnation of shard %d: %w", id, err)
	}
	s.server.ID = serverid.Of(self, incarnation)
	if last, err := log.LastIndex(); err != nil {
		return nil, fmt.Errorf("read log of shard %d: %w", id, err)
	} else if snapshots, err := raftgroup.AnySnapshot(s.dir); last == 0 && !snapshots {
		return s, err
	}
	name, err := raftgroup.CheckSnapshots(s.logger, s.dir, log, func(string, error) {})
	if name != "" {
		s.Damage = &raftgroup.CorruptError{Group: nameOf(id), Snapshot: name, Err: err}
		return s, nil
	}
	if err == nil {
		err = s.read()
	}
	if err != nil {
		return nil, fmt.Errorf("read shard %d: %w", id, err)
	}
	return s, nil
}

func (s *Stopped) snapshots() (*snapfile.Store, error) {
	return snapfile.Open(s.dir, raftgroup.SnapshotsKept, obs.Hclog(s.logger, hclog.Warn), s.log.Keyring())
}

func (s *Stopped) read() error {
	snaps, err := s.snapshots()
	if err != nil {
		return err
	}
	m := s.machine()
	defer m.Close()
	var latest []byte
	s.Replica, err = lostquorum.Read(s.log, snaps, func(r io.Reader) error {
		_, err := m.Restore(r, func(uint64) {})
		return err
	}, func(l *raft.Log) error {
		if l.Type == raft.LogCommand && machine.Kind(l.Data) == machine.EntryBlock {
			latest = l.Data
		}
		return nil
	})
	s.Durable = m.Progress().Durable
	if errors.Is(err, raft.ErrLogNotFound) {
		s.Damage, err = err, nil
	}
	var b block.Block
	if latest != nil && b.Decode(latest) == nil && len(b.Messages) > 0 {
		s.Received = time.UnixMicro(b.Messages[len(b.Messages)-1].Received)
	}
	return err
}

func (s *Stopped) machine() *machine.Machine {
	return machine.New(machine.Config{Shard: s.Shard, Detector: anomaly.New(anomaly.DefaultParams()), Features: s.features, Log: noLog{}, Dir: s.dir})
}

// noLog is for a machine that keeps what a snapshot brings.
type noLog struct{}

func (noLog) Data(uint64, uint64) ([]byte, error)          { return nil, raft.ErrLogNotFound }
func (noLog) Holds(uint64, uint64) (first uint64, ok bool) { return 0, false }

// Whole reports whether there is a replica that can be started.
func (s *Stopped) Whole() bool { return s.Replica.Last > 0 && s.Damage == nil }

// End is the index up to which a store has anything of a shard.
func End(w telemetry.Watermarks) uint64 {
	return max(w.To[telemetry.LaneLive], w.To[telemetry.LaneLate])
}

// Recover makes the replicas that are left the only ones of the shard, from the next start of
// their nodes. left says which peers are; it is called on each of them. Stored is what a store has
// of the shard that the lost ones have written, too: the log goes on behind that, because the
// store would take new rows before it for known ones. If another replica is left, it may have that
// part of the log, and this one follows it.
func (s *Stopped) Recover(left func(peer string) bool, stored telemetry.Watermarks, now time.Time) error {
	members := []raft.Server{s.server}
	for _, v := range s.Replica.Voters() {
		if v.ID != s.server.ID && left(serverid.Peer(v.ID)) {
			members = append(members, v)
		}
	}
	upTo := End(stored)
	if s.Replica.Led(members) && s.Replica.Last > upTo || len(members) > 1 && s.Replica.Last < upTo {
		return nil
	}
	var e lostquorum.Entries
	if len(members) == 1 {
		// A machine counts an entry only if it has content, and this one changes nothing.
		e = lostquorum.Entries{UpTo: upTo, Commands: [][]byte{machine.TimeEntry(0, 0)}}
	}
	// In the same order everywhere, because the entry must be the same.
	slices.SortFunc(members, func(a, b raft.Server) int { return cmp.Compare(a.ID, b.ID) })
	if err := s.Replica.Force(s.log, members, e, 0, now); err != nil {
		return fmt.Errorf("recover shard %d: %w", s.Shard, err)
	}
	return nil
}

// Begin makes an empty replica, the only one of its shard. What is here of an earlier one is set
// aside, with a name that nothing reads. The rows that a store has of the shard stay. heard is the
// latest term that this node has seen in any group.
func (s *Stopped) Begin(stored telemetry.Watermarks, heard uint64, now time.Time) error {
	err := s.setAside(now)
	if err == nil {
		err = s.begin(stored, heard, now)
	}
	if err != nil {
		return fmt.Errorf("begin shard %d: %w", s.Shard, err)
	}
	return nil
}

func (s *Stopped) setAside(now time.Time) error {
	if s.Damage == nil && s.Replica.Last == 0 {
		return nil
	}
	// Before the snapshots: without its beginning, a log could not be opened.
	if err := s.log.Remove(); err != nil {
		return fmt.Errorf("empty the log: %w", err)
	}
	aside := fmt.Sprintf("%s.damaged-%d", s.dir, now.UnixMicro())
	if err := os.Rename(s.dir, aside); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("set aside snapshots: %w", err)
	}
	if err := (vfs.OS{}).SyncDir(filepath.Dir(s.dir)); err != nil {
		return fmt.Errorf("set aside snapshots: %w", err)
	}
	s.Damage, s.Replica, s.server.ID = nil, lostquorum.Replica{}, raft.ServerID(s.server.Address)
	return nil
}

// begin writes the snapshot of a machine that knows what is stored, and nothing else.
func (s *Stopped) begin(stored telemetry.Watermarks, heard uint64, now time.Time) error {
	snaps, err := s.snapshots()
	if err != nil {
		return err
	}
	index := End(stored) + 3
	return s.Replica.Supersede(s.log, snaps, s.server, index, heard, now, func(w io.Writer) error {
		m := s.machine()
		defer m.Close()
		entries := []machine.Entry{
			{Index: index - 2, Term: s.Replica.Term, Data: machine.FlushedEntry(telemetry.LaneLive, stored.To[telemetry.LaneLive], stored.Gap)},
			{Index: index - 1, Term: s.Replica.Term, Data: machine.FlushedEntry(telemetry.LaneLate, stored.To[telemetry.LaneLate], telemetry.Gap{})},
			{Index: index, Term: s.Replica.Term, Data: machine.TimeEntry(0, 0)},
		}
		answers := make([]any, len(entries))
		m.Apply(entries, answers)
		for _, a := range answers {
			if err, refused := a.(error); refused {
				return err
			}
		}
		view := m.Snapshot()
		defer view.Release()
		_, err := view.Write(w)
		return err
	})
}

// Voters lists the peers that vote in a shard led here; nil: it is not.
func (h *Host) Voters(id telemetry.ShardID) []string {
	s, ok := h.Shard(id)
	if !ok || s.raft.State() != raft.Leader {
		return nil
	}
	return s.raft.Voters()
}

// needed reports whether a replica that is not in the table has to stay for now. It was the only
// voter of its shard once, which a file beside its snapshots says, and not all of the table vote
// yet. Nobody else could have let others vote, so the shard has not gone on elsewhere, whatever the
// table says. The caller holds opening.
func (h *Host) needed(r Replica, s *hosted) bool {
	if _, err := os.Stat(h.retirementFile(r.Shard)); !errors.Is(err, fs.ErrNotExist) {
		return false // this has been decided before
	}
	mark := filepath.Join(h.dir(r.Shard), "last-copy")
	if _, err := os.Stat(mark); errors.Is(err, fs.ErrNotExist) {
		if !h.lastCopy(r.Shard, s) {
			return false
		}
		if err := writeSynced(mark, nil); err != nil {
			h.logger.Warn("cannot mark the last replica of a shard, retrying", "shard", r.Shard, "err", err)
		}
	}
	if s == nil {
		return true
	}
	voters := s.raft.Voters()
	if !slices.Contains(voters, h.cfg.Self) {
		return false
	}
	// Two voters decide nothing when one leaves by itself; the other one removes it.
	return len(r.Peers) == 0 || len(voters) < 3 || s.raft.State() == raft.Leader ||
		slices.ContainsFunc(r.Peers, func(p string) bool { return !slices.Contains(voters, p) })
}

// Outstays reports whether a replica here is not in the table and stays until others can go on
// without it. Nothing but another call of Reconcile lets it leave.
func (h *Host) Outstays() bool {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return slices.ContainsFunc(h.table, func(r Replica) bool { return r.Left && h.shards[r.Shard] != nil })
}

// lastCopy reports whether a replica here is the only voter of its shard. The caller holds opening.
func (h *Host) lastCopy(id telemetry.ShardID, s *hosted) bool {
	if s != nil {
		voters := s.raft.Voters()
		return len(voters) == 1 && voters[0] == h.cfg.Self
	}
	log := h.deps.Log(rpc.GroupOf(id))
	incarnation, err := incarnationOf(log)
	if err != nil {
		return false
	}
	snaps, err := snapfile.Open(h.dir(id), raftgroup.SnapshotsKept, obs.Hclog(h.logger, hclog.Error), log.Keyring())
	if err != nil {
		return false
	}
	r, err := lostquorum.Read(log, snaps, nil, nil)
	return err == nil && r.Led([]raft.Server{{ID: serverid.Of(h.cfg.Self, incarnation)}})
}
