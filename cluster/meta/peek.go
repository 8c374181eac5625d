package meta

import (
	"fmt"
	"io"

	"github.com/hashicorp/raft"
)

// Peek returns the state after the latest snapshot and the entries that follow it, whether they are committed or not.
// Unlike ReadStopped, it needs no log that is open for writing.
func Peek(snaps raft.SnapshotStore, entries []*raft.Log) (*State, error) {
	state, index, err := latestSnapshot(snaps)
	if err != nil {
		return nil, fmt.Errorf("read the snapshot of the meta group: %w", err)
	}
	for _, entry := range entries {
		if entry.Index <= index {
			continue
		}
		if entry.Index != index+1 {
			return nil, fmt.Errorf("the log of the meta group lacks entry %d", index+1)
		}
		index++
		if entry.Type != raft.LogCommand {
			continue
		}
		if c, err := decodeCommand(entry.Data); err == nil { // others change nothing when they are applied
			state, _ = apply(state, c)
		}
	}
	return state, nil
}

func latestSnapshot(snaps raft.SnapshotStore) (_ *State, index uint64, _ error) {
	list, err := snaps.List()
	if err != nil || len(list) == 0 {
		return (&State{}).clone(), 0, err
	}
	_, r, err := snaps.Open(list[0].ID)
	if err != nil {
		return nil, 0, err
	}
	defer r.Close()
	b, err := io.ReadAll(io.LimitReader(r, snapshotBytesMax))
	if err != nil {
		return nil, 0, err
	}
	state, err := decodeSnapshot(b)
	return state, list[0].Index, err
}
