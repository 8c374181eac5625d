package machine

import (
	"bufio"
	"fmt"
	"io"
	"math"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// A snapshot is: magic, then, compressed, sections of length and bytes: a head, the parts of the
// components, the bookkeeping of the pending part, every pending block, and an empty section.
const snapshotMagic = "SLSNAP\x00\x07"

// checkpointMagic begins a snapshot that is compressed with S2 instead of zstd, which is several times faster.
const checkpointMagic = "SLSNAP\x00\x08"

// Size is what a snapshot takes, packed.
type Size struct {
	State int64 // without the pending blocks
	Whole int64
}

// Snapshot is the machine at one index.
type Snapshot struct {
	magic   string
	state   *view
	pending pending // without its blocks
	blocks  Blocks  // immutable but for data, which mu guards
	machine *Machine
	at      Progress
}

// Snapshot takes a view of the state, for which the machine stops for about a
// millisecond, and leaves the encoding to Write. It is released once.
func (m *Machine) Snapshot() *Snapshot {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.snapshot(snapshotMagic, m.view(&m.mu), m.pending.durable)
}

// Checkpoint is Snapshot for a replica's own restart and for its followers. It is faster to
// write and read, but not canonical. It also has the latest retained blocks after an index, which must not be trimmed until
// it is written.
func (m *Machine) Checkpoint(after uint64) *Snapshot {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.reclaim.peakBytes = 0
	if replaysWithoutCheckpoints(m.level) {
		return m.snapshot(snapshotMagic, m.view(&m.mu), m.pending.durable)
	}
	return m.snapshot(checkpointMagic, m.newView(&m.mu, true), max(m.pending.retainedFrom(checkpointRowsMax), min(after, m.pending.durable)))
}

// checkpointRowsMax bounds the stored rows in a Checkpoint, with which a restarted replica can refill a database:
// about 10 MB, and a minute of 100,000 messages/s in 24 shards.
const checkpointRowsMax = 1 << 20

// snapshot includes the blocks after an index. mu is held.
func (m *Machine) snapshot(magic string, state *view, from uint64) *Snapshot {
	s := &Snapshot{magic: magic, state: state, pending: m.pending.head(), blocks: m.pending.between(from, math.MaxUint64).clone(), machine: m, at: m.progress()}
	s.pending.kept = from
	return s
}

// Progress is that of the machine when the snapshot was taken.
func (s *Snapshot) Progress() Progress { return s.at }

// BlocksAfter returns the index after which the snapshot has all blocks.
func (s *Snapshot) BlocksAfter() uint64 { return s.pending.kept }

// Release ends the snapshot; nothing is written of it afterwards.
func (s *Snapshot) Release() {
	s.machine.mu.Lock()
	defer s.machine.mu.Unlock()
	s.state.release()
}

// Write writes the snapshot, while the machine goes on. Equal states give equal bytes, except in a Checkpoint.
func (s *Snapshot) Write(w io.Writer) (Size, error) {
	size, err := s.write(w)
	if err != nil {
		return size, fmt.Errorf("write snapshot of shard %d: %w", s.machine.cfg.Shard, err)
	}
	return size, nil
}

func (s *Snapshot) write(w io.Writer) (size Size, err error) {
	out := &countingWriter{w: w}
	if _, err := io.WriteString(out, s.magic); err != nil {
		return size, err
	}
	z, err := packerFor(s.magic, out)
	if err != nil {
		return size, err
	}
	behindState := func() error {
		err := z.Flush() // so that what is packed can be counted
		size.State = out.n
		return err
	}
	if err := s.writeSections(z, behindState); err != nil {
		return size, err
	}
	err = z.Close()
	size.Whole = out.n
	return size, err
}

// writeSections writes what is in a snapshot; behindState is called between the
// state and the pending blocks.
func (s *Snapshot) writeSections(w io.Writer, behindState func() error) error {
	out := device.Writer{W: w}
	if err := s.state.write(out); err != nil {
		return err
	}
	buf, err := s.pending.append(nil)
	if err != nil {
		return err
	}
	if err := out.Section(buf); err != nil {
		return err
	}
	if err := behindState(); err != nil {
		return err
	}
	var reader MarkReader
	repeats := known{decided: s.pending.decided}
	for b := range s.blocks.All() {
		data, err := s.machine.blockData(b)
		if err != nil {
			return err
		}
		marks, err := s.machine.blockMarks(b, &reader)
		if err != nil {
			return err
		}
		buf = b.append(buf[:0], data, repeats.mark(b, marks))
		if err := out.Section(buf); err != nil {
			return err
		}
	}
	return out.Section(nil)
}

// Restore replaces the state by a snapshot that Write has written, or fails and changes
// nothing. restored is called with the index of the new state, under the lock, before anybody
// sees that state.
func (m *Machine) Restore(r io.Reader, restored func(index uint64)) (Size, error) {
	fresh := newState(&m.cfg)
	if m.cfg.Dir != "" {
		fresh.parking = newParking(m.cfg.Dir, parkAbove)
	}
	size, err := m.replace(fresh, r, restored)
	if err != nil {
		err = fmt.Errorf("restore snapshot of shard %d: %w", m.cfg.Shard, err)
		if fresh.parking != nil {
			fresh.parking.close()
		}
	}
	return size, err
}

// replace reads a snapshot into a fresh state and puts that in the place of the present one.
func (m *Machine) replace(fresh *state, r io.Reader, restored func(uint64)) (size Size, err error) {
	in := &countingReader{r: r}
	if err := fresh.restore(bufio.NewReaderSize(in, 64<<10), m.cfg.Log, func() { size.State = in.n }); err != nil {
		return size, err
	}
	size.Whole = in.n
	fresh.devices.Trim()
	fresh.reclaim.numberedPuts = fresh.index
	m.mu.Lock()
	defer m.mu.Unlock()
	if fresh.index < m.index {
		return size, fmt.Errorf("it ends at entry %d, but entry %d is already applied", fresh.index, m.index)
	}
	if o := m.cfg.Observer; o != nil {
		o.Restored()
	}
	if m.parking != nil {
		m.parking.close() // a reader that is still there fails, and tries again with the new state
	}
	m.state = fresh
	restored(m.index)
	return size, nil
}

// restore reads a snapshot; behindState is called between the state and the
// pending blocks.
func (s *state) restore(r io.Reader, log Log, behindState func()) error {
	magic := make([]byte, len(snapshotMagic))
	if _, err := io.ReadFull(r, magic); err != nil {
		return fmt.Errorf("read magic: %w", err)
	}
	read := s.restoreParts
	switch string(magic) {
	case snapshotMagic, checkpointMagic:
	case snapshotMagic5, snapshotMagic6:
		read = s.restoreEarlier
	default:
		if v := len(magic) - 1; string(magic[:v]) == snapshotMagic[:v] {
			return format.Check("the snapshot", magic[v], snapshotMagic5[v], checkpointMagic[v])
		}
		return fmt.Errorf("not a shard snapshot: it begins with %q", magic)
	}
	z, err := unpackerFor(string(magic), r)
	if err != nil {
		return fmt.Errorf("unpack: %w", err)
	}
	defer func() { _ = z.Close() }() // only frees memory
	if err := read(z); err != nil {
		return err
	}
	if err := s.restorePending(z, log, behindState); err != nil {
		return err
	}
	return atEnd(z)
}

// restorePending reads the bookkeeping of what waits for the store, and its blocks.
func (s *state) restorePending(from io.Reader, log Log, behindState func()) error {
	r := device.Reader{R: from}
	if err := r.Section("pending part", s.pending.decode); err != nil {
		return err
	}
	behindState()
	first, logged := log.Holds(s.index, s.term)
	for {
		b, err := r.Bytes()
		if err != nil {
			return fmt.Errorf("read pending block: %w", err)
		}
		if len(b) == 0 {
			return nil
		}
		in := wire.NewReader(b)
		p := decodePendingBlock(in)
		if in.Err() != nil {
			return fmt.Errorf("decode pending block: %w", in.Err())
		}
		p.pinned = !logged || p.index < first
		if s.parking != nil {
			if err := s.parking.put(p); err != nil {
				return err
			}
		}
		if err := s.pending.restoreBlock(p); err != nil {
			return err
		}
	}
}

// blockData returns the bytes of a pending block, from memory or from the log;
// none for a block that a store needs nothing of.
func (m *Machine) blockData(b *Block) ([]byte, error) {
	m.mu.Lock()
	data, parked, at, size := b.data, b.parked, b.at, b.size
	m.mu.Unlock()
	if data != nil || b.marked == 0 {
		return data, nil
	}
	if parked != nil {
		return readParked(parked, at, size, b.index)
	}
	data, err := m.cfg.Log.Data(b.index, b.term)
	if err != nil {
		return nil, fmt.Errorf("read pending block %d from the log: %w", b.index, err)
	}
	return data, nil
}
