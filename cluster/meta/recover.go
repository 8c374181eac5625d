package meta

import (
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/cluster/recovery/lostquorum"
	"github.com/sluice-iot/sluice/telemetry"
)

// Stopped is the meta group as a node has it that does not run.
type Stopped struct {
	Replica lostquorum.Replica
	// State is what the group would agree on if this replica alone decided: entries that nobody
	// here knows to be committed count, too.
	State *State

	stores Stores
	snaps  raft.SnapshotStore
}

// ReadStopped reads log and snapshots of a group that is not open.
func ReadStopped(stores Stores, snaps raft.SnapshotStore) (*Stopped, error) {
	s := &Stopped{State: (&State{}).clone(), stores: stores, snaps: snaps}
	var err error
	s.Replica, err = lostquorum.Read(stores, snaps, func(r io.Reader) error {
		b, err := io.ReadAll(io.LimitReader(r, snapshotBytesMax))
		if err == nil {
			s.State, err = decodeSnapshot(b)
		}
		return err
	}, func(l *raft.Log) error {
		if l.Type != raft.LogCommand {
			return nil
		}
		if c, err := decodeCommand(l.Data); err == nil { // others change nothing when they are applied
			s.State, _ = apply(s.State, c)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read meta group: %w", err)
	}
	return s, nil
}

func server(peer string) raft.Server {
	return raft.Server{ID: raft.ServerID(peer), Address: raft.ServerAddress(peer)}
}

// Alone reports whether a peer is the only voter. Everything in its log is committed then.
func (s *Stopped) Alone(peer string) bool { return s.Replica.Led([]raft.Server{server(peer)}) }

const (
	// epochLeap is more starts of one node than the lost nodes can have counted without this one.
	// If a number were handed out again, the messages of that start would count as repeats.
	epochLeap = 1 << 20
	// indexLeap is more entries than another survivor can have that this one has not heard of.
	indexLeap = 1 << 20
)

// Recover makes the group go on with one voter, from the next start of its node, and evicts all
// nodes but the survivors. It does nothing if that has been done. heard is the latest term that
// this node has seen in any group.
func (s *Stopped) Recover(peer string, survivors []telemetry.NodeID, heard uint64, now time.Time) error {
	st := s.State.without(survivors)
	if st == s.State && s.Alone(peer) {
		return nil
	}
	st = st.clone()
	for id := range st.Nodes {
		st.Epochs[id] += epochLeap
	}
	st.Version++
	err := s.Replica.Supersede(s.stores, s.snaps, server(peer), s.Replica.Last+indexLeap, heard, now, func(w io.Writer) error {
		b, err := encodeSnapshot(st)
		if err == nil {
			_, err = w.Write(b)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("recover meta group: %w", err)
	}
	s.State = st
	return nil
}

// SetDocument changes a setting in the state that Recover writes.
func (s *Stopped) SetDocument(kind, name, text string) {
	s.State, _ = applyDocument(s.State, SetDocument{Kind: kind, Expect: s.State.Settings[kind].Version, Name: name, Text: text})
}

// without is the state after the eviction of all nodes but some.
func (s *State) without(survivors []telemetry.NodeID) *State {
	for _, peer := range peersOf(s) {
		if id, _, err := cluster.SplitPeer(peer); err == nil && !slices.Contains(survivors, id) {
			s, _ = apply(s, Evict{Peer: peer})
		}
	}
	return s
}
