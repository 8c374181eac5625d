package meta

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/internal/lib/format"
)

const (
	snapshotVersion     = 1
	snapshotHeaderBytes = 5
	// snapshotBytesMax bounds what Restore reads: 4,096 shards and 99 nodes take
	// 0.5 MiB.
	snapshotBytesMax = 256 << 20
)

// board shows the state to the node. It never goes back: a raft that is opened again restores an older
// snapshot, and applies entries that have been seen already.
type board struct {
	state atomic.Pointer[State]

	mu      sync.Mutex
	changed chan struct{} // closed at the next change
}

func newBoard() *board {
	b := &board{changed: make(chan struct{})}
	b.state.Store((&State{}).clone())
	return b
}

func (b *board) publish(s *State) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if s.Version < b.state.Load().Version {
		return
	}
	b.state.Store(s)
	close(b.changed)
	b.changed = make(chan struct{})
}

// watch returns the channel that the next change closes. A reader that takes the
// channel first and the state afterwards misses nothing.
func (b *board) watch() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.changed
}

// fsm is the state as one raft instance has applied it. Only raft's goroutine uses it.
type fsm struct {
	log   raft.CommitTrackingLogStore // to be told what is committed
	state *State
	board *board
}

func newFSM(log raft.CommitTrackingLogStore, b *board) *fsm {
	return &fsm{log: log, state: (&State{}).clone(), board: b}
}

// Apply implements raft.FSM.
func (f *fsm) Apply(l *raft.Log) any {
	_ = f.log.StageCommitIndex(l.Index) // goes with the next entry, which reports errors
	c, err := decodeCommand(l.Data)
	if err != nil {
		return refuse(codeInvalid, "%v", err)
	}
	next, r := apply(f.state, c)
	if next != f.state {
		f.state = next
		f.board.publish(next)
	}
	return r
}

// Snapshot implements raft.FSM; the state is immutable, so it costs nothing.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	return snapshot{f.state}, nil
}

// Restore implements raft.FSM.
func (f *fsm) Restore(r io.ReadCloser) error {
	defer r.Close()
	b, err := io.ReadAll(io.LimitReader(r, snapshotBytesMax))
	if err != nil {
		return fmt.Errorf("read meta snapshot: %w", err)
	}
	s, err := decodeSnapshot(b)
	if err != nil {
		return err
	}
	f.state = s
	f.board.publish(s)
	return nil
}

type snapshot struct{ state *State }

// Persist implements raft.FSMSnapshot.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	b, err := encodeSnapshot(s.state)
	if err == nil {
		_, err = sink.Write(b)
	}
	if err != nil {
		_ = sink.Cancel() // the write's error says more
		return fmt.Errorf("write meta snapshot: %w", err)
	}
	if err := sink.Close(); err != nil {
		return fmt.Errorf("close meta snapshot: %w", err)
	}
	return nil
}

// Release implements raft.FSMSnapshot.
func (snapshot) Release() {}

func encodeSnapshot(s *State) ([]byte, error) {
	body, err := json.Marshal(s)
	if err != nil {
		return nil, fmt.Errorf("encode meta snapshot: %w", err)
	}
	b := make([]byte, snapshotHeaderBytes, snapshotHeaderBytes+len(body))
	b[0] = snapshotVersion
	binary.LittleEndian.PutUint32(b[1:], 0) // namespace
	return append(b, body...), nil
}

func decodeSnapshot(b []byte) (*State, error) {
	if len(b) < snapshotHeaderBytes {
		return nil, fmt.Errorf("decode meta snapshot: %d bytes, the header needs %d", len(b), snapshotHeaderBytes)
	}
	if err := format.Check("meta snapshot", b[0], snapshotVersion, snapshotVersion); err != nil {
		return nil, err
	}
	if ns := binary.LittleEndian.Uint32(b[1:]); ns != 0 {
		return nil, fmt.Errorf("decode meta snapshot: unsupported namespace %d, expected 0", ns)
	}
	var s State
	if err := json.Unmarshal(b[snapshotHeaderBytes:], &s); err != nil {
		return nil, fmt.Errorf("decode meta snapshot: %w", err)
	}
	if uint64(s.Shards) > uint64(len(s.Table)) {
		return nil, fmt.Errorf("decode meta snapshot: %d shards, a table of %d", s.Shards, len(s.Table))
	}
	return s.clone(), nil
}
