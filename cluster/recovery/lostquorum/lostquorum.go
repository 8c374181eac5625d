package lostquorum

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// Log is a group's part of a log.
type Log interface {
	raft.LogStore
	raft.StableStore
}

// Replica is what a stopped replica has.
type Replica struct {
	Last     uint64        // index of its last entry, or of its snapshot if that is later; 0: it has nothing
	LastTerm uint64        // of that entry
	Snapshot uint64        // index of the snapshot that it starts from, 0 without
	Term     uint64        // the latest that it has heard of
	Servers  []raft.Server // of the latest configuration
}

// keyTerm is the current term in the stable store of hashicorp/raft 1.8.0.
var keyTerm = []byte("CurrentTerm")

// Read finds out what a stopped replica has, as raft does when it starts. entry, if it is not
// nil, is given every entry behind the snapshot; restore the snapshot itself. Where a crash has
// interrupted the installation of a snapshot, Read ends it.
func Read(log Log, snaps raft.SnapshotStore, restore func(io.Reader) error, entry func(*raft.Log) error) (r Replica, err error) {
	if r.Term, err = log.GetUint64(keyTerm); err != nil {
		return r, fmt.Errorf("read term: %w", err)
	}
	if err := r.readSnapshot(snaps, restore); err != nil {
		return r, err
	}
	if err := r.dropReplaced(log); err != nil {
		return r, err
	}
	last, err := log.LastIndex()
	if err != nil {
		return r, fmt.Errorf("read end of the log: %w", err)
	}
	for i := r.Snapshot + 1; i <= last; i++ {
		var l raft.Log
		if err := log.GetLog(i, &l); err != nil {
			return r, fmt.Errorf("read entry %d of %d: %w", i, last, err)
		}
		r.Last, r.LastTerm, r.Term = i, l.Term, max(r.Term, l.Term)
		if l.Type == raft.LogConfiguration {
			r.Servers = raft.DecodeConfiguration(l.Data).Servers
		}
		if entry != nil {
			if err := entry(&l); err != nil {
				return r, err
			}
		}
	}
	return r, nil
}

func (r *Replica) readSnapshot(snaps raft.SnapshotStore, restore func(io.Reader) error) error {
	list, err := snaps.List()
	if err != nil {
		return fmt.Errorf("list snapshots: %w", err)
	}
	if len(list) == 0 {
		return nil
	}
	meta, rc, err := snaps.Open(list[0].ID)
	if err != nil {
		return fmt.Errorf("open snapshot %s: %w", list[0].ID, err)
	}
	if restore != nil {
		err = restore(rc)
	}
	if err := errors.Join(err, rc.Close()); err != nil {
		return fmt.Errorf("read snapshot %s: %w", meta.ID, err)
	}
	r.Last, r.LastTerm, r.Snapshot, r.Term, r.Servers = meta.Index, meta.Term, meta.Index, max(r.Term, meta.Term), meta.Configuration.Servers
	return nil
}

// dropReplaced removes entries that end before the snapshot. Raft empties the log only after it
// has the snapshot; if a crash comes in between, nothing could be appended.
func (r *Replica) dropReplaced(log Log) error {
	first, err := log.FirstIndex()
	if err != nil {
		return fmt.Errorf("read start of the log: %w", err)
	}
	last, err := log.LastIndex()
	if err != nil || last == 0 || last >= r.Snapshot {
		return err
	}
	if err := log.DeleteRange(first, last); err != nil {
		return fmt.Errorf("drop the log that snapshot %d has replaced: %w", r.Snapshot, err)
	}
	return nil
}

// Voters are the servers that vote.
func (r *Replica) Voters() []raft.Server {
	return slices.DeleteFunc(slices.Clone(r.Servers), func(s raft.Server) bool { return s.Suffrage != raft.Voter })
}

// Led reports whether exactly these replicas elect the leader.
func (r *Replica) Led(by []raft.Server) bool {
	voters := r.Voters()
	return len(voters) == len(by) && !slices.ContainsFunc(by, func(s raft.Server) bool {
		return !slices.ContainsFunc(voters, func(v raft.Server) bool { return v.ID == s.ID })
	})
}

// Entries come before the configuration, if only one replica is left.
type Entries struct {
	// UpTo is the index that the log has to reach first: entries without content take the place
	// of those that others have seen and this replica has not.
	UpTo uint64
	// Commands are entries for the state machine.
	Commands [][]byte
}

const (
	// termLeap is more elections than the lost replicas can have held since this one heard of
	// them: one a second for twelve days.
	termLeap = 1 << 20
	// fillAtOnce bounds one append.
	fillAtOnce = 4096
)

// termAlone is the first term of a replica that goes on alone. Other groups have been seen in
// term heard: a replica that begins with nothing may have been in that one, too. It is never
// below the seconds since 1970, because a database remembers terms that nobody else does.
func (r *Replica) termAlone(heard uint64, now time.Time) uint64 {
	return max(max(r.Term, heard)+termLeap, uint64(max(0, now.Unix())))
}

// Force makes members, this replica among them, the only ones of the group, for the next start
// of raft.
func (r *Replica) Force(log Log, members []raft.Server, e Entries, heard uint64, now time.Time) error {
	term := r.termAlone(heard, now)
	if len(members) > 1 {
		if e.UpTo > r.Last || len(e.Commands) > 0 {
			return fmt.Errorf("%d replicas are left: each may append one entry only", len(members))
		}
		term = r.LastTerm + termLeap
	}
	if err := r.setTerm(log, max(r.Term, term)); err != nil {
		return err
	}
	if err := r.fill(log, e.UpTo, term); err != nil {
		return err
	}
	var logs []*raft.Log
	add := func(t raft.LogType, data []byte) {
		logs = append(logs, &raft.Log{Index: r.Last + uint64(len(logs)) + 1, Term: term, Type: t, Data: data})
	}
	for _, data := range e.Commands {
		add(raft.LogCommand, data)
	}
	add(raft.LogConfiguration, raft.EncodeConfiguration(raft.Configuration{Servers: members}))
	if err := log.StoreLogs(logs); err != nil {
		return fmt.Errorf("write configuration: %w", err)
	}
	r.Last, r.LastTerm, r.Servers = r.Last+uint64(len(logs)), term, members
	return nil
}

func (r *Replica) setTerm(log Log, term uint64) error {
	if err := log.SetUint64(keyTerm, term); err != nil {
		return fmt.Errorf("write term: %w", err)
	}
	r.Term = term
	return nil
}

// fill appends entries without content until the log reaches an index.
func (r *Replica) fill(log Log, upTo, term uint64) error {
	for r.Last < upTo {
		logs := make([]*raft.Log, min(fillAtOnce, upTo-r.Last))
		for i := range logs {
			logs[i] = &raft.Log{Index: r.Last + uint64(i) + 1, Term: term, Type: raft.LogNoop}
		}
		if err := log.StoreLogs(logs); err != nil {
			return fmt.Errorf("fill the log up to %d: %w", upTo, err)
		}
		r.Last, r.LastTerm = r.Last+uint64(len(logs)), term
	}
	return nil
}

// Supersede makes self the only member of the group and replaces its log by a snapshot at an index
// behind it, which write gives the state. If no other replica that is left has reached the index,
// whoever joins is given the snapshot, whatever it has.
func (r *Replica) Supersede(log Log, snaps raft.SnapshotStore, self raft.Server, index, heard uint64, now time.Time, write func(io.Writer) error) error {
	if err := r.setTerm(log, r.termAlone(heard, now)); err != nil {
		return err
	}
	alone := []raft.Server{self}
	_, trans := raft.NewInmemTransport(self.Address) // is asked how an address is written
	sink, err := snaps.Create(raft.SnapshotVersionMax, index, r.Term, raft.Configuration{Servers: alone}, index, trans)
	if err != nil {
		return fmt.Errorf("create snapshot: %w", err)
	}
	if err := write(sink); err != nil {
		return errors.Join(fmt.Errorf("write snapshot: %w", err), sink.Cancel())
	}
	if err := sink.Close(); err != nil {
		return fmt.Errorf("close snapshot: %w", err)
	}
	r.Last, r.LastTerm, r.Snapshot, r.Servers = index, r.Term, index, alone
	return r.dropReplaced(log)
}
