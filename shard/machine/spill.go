package machine

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/sluice-iot/sluice/internal/lib/atrest"
	"github.com/sluice-iot/sluice/shard/device/readings"
)

// marksMax bounds the marks a shard keeps in memory (8 bytes each): half a
// million readings. An hour without a database leaves hundreds of times as many.
const marksMax = 1 << 19

// spillBytesMax is where the next file begins: what is stored frees its disk
// space file by file.
const spillBytesMax = 16 << 20

// spill holds what memory has no room for, such as marks. Its files have no name: they end
// with the process, and a restart computes the marks again from the log. It
// belongs to one goroutine; readers of the files need no lock.
type spill struct {
	dir   string
	files []*spillFile
}

type spillFile struct {
	*atrest.TempFile
	size atomic.Int64
	last uint64 // index of the last block in it
}

// append appends what belongs to the block at an index; indexes ascend.
func (s *spill) append(index uint64, data []byte) (f *spillFile, offset int64, err error) {
	if n := len(s.files); n == 0 || s.files[n-1].size.Load() >= spillBytesMax {
		file, err := atrest.CreateTemp(s.dir, "marks-*.tmp")
		if err != nil {
			return nil, 0, fmt.Errorf("create file for pending blocks: %w", err)
		}
		s.files = append(s.files, &spillFile{TempFile: file})
	}
	f = s.files[len(s.files)-1]
	offset = f.size.Load()
	n, err := f.WriteAt(data, offset)
	if err != nil {
		return nil, 0, fmt.Errorf("write pending blocks: %w", err)
	}
	f.size.Add(int64(n))
	f.last = index
	return f, offset, nil
}

// release lets go of the files of which nothing is needed behind an index. A snapshot, a backup or a query may have listed
// their blocks before, and read them minutes later, so closing them is left to the garbage collector.
func (s *spill) release(kept uint64) {
	for len(s.files) > 0 && s.files[0].last <= kept && s.files[0].last > 0 {
		s.files = slices.Delete(s.files, 0, 1)
	}
}

func (s *spill) close() {
	for _, f := range s.files {
		_ = f.Close() // it has no name: nothing is left of it
	}
	s.files = nil
}

// bytes is what the files take on disk.
func (s *spill) bytes() (n int64) {
	for _, f := range s.files {
		n += f.size.Load()
	}
	return n
}

// spiller has the files for what does not fit into memory.
type spiller struct {
	mu      sync.Mutex // held by Spill and Close, before the machine's lock
	closed  bool
	marks   spill
	books   spill        // runs of blocks
	updates spill        // of decided ranges
	bytes   atomic.Int64 // of all these and of the parking, for others
}

// Spill keeps the memory for waiting blocks within Bound. It moves the oldest marks to disk,
// packs the bookkeeping of their blocks, and moves that to disk as well if there is much of
// it, as it does the updates of decided ranges. What cannot be written stays in memory. One goroutine calls it now and then.
func (m *Machine) Spill() error {
	m.spiller.mu.Lock()
	defer m.spiller.mu.Unlock()
	if m.spiller.closed {
		return nil
	}
	m.mu.Lock()
	over := m.pending.marks - m.marksMax
	kept := m.pending.kept
	var blocks []*Block
	for i := m.pending.spilled; (over > 0 || m.pending.surplus(i)) && i < len(m.pending.blocks); i++ {
		b := m.pending.blocks[i]
		blocks = append(blocks, b)
		over -= len(b.marks)
	}
	parked := int64(0)
	if m.parking != nil {
		m.parking.release(kept)
		parked = m.parking.spill.bytes()
	}
	m.mu.Unlock()
	s := &m.spiller
	s.marks.release(kept)
	if err := m.spillMarks(blocks); err != nil {
		return err
	}
	m.mu.Lock()
	m.pending.pack()
	runs := m.pending.heavy()
	m.mu.Unlock()
	s.books.release(kept)
	for _, r := range runs {
		light := r // what is not packed stays
		if r.plain == nil {
			book, at, err := s.books.append(r.last, r.packed)
			if err != nil {
				return err
			}
			light = r.onDisk(book, at)
		}
		m.mu.Lock()
		m.pending.lighten(r, light)
		m.mu.Unlock()
	}
	s.updates.release(kept)
	err := m.spillUpdates()
	s.bytes.Store(s.marks.bytes() + s.books.bytes() + s.updates.bytes() + parked)
	return err
}

// spillAtOnce is how many bytes of marks make a write worth it.
const spillAtOnce = 256 << 10

// markBuffers hold encoded marks on their way to disk, which all marks of a large fleet take.
var markBuffers = sync.Pool{New: func() any { return new([]byte) }}

// spillMarks moves the marks of blocks to disk, those of many in one write. Apply writes marks only before it adds their block.
func (m *Machine) spillMarks(blocks []*Block) (err error) {
	buffer := markBuffers.Get().(*[]byte)
	defer markBuffers.Put(buffer)
	for len(blocks) > 0 {
		n, data := 0, (*buffer)[:0]
		for ; n < len(blocks) && len(data) < spillAtOnce; n++ {
			data = readings.AppendMarks(data, blocks[n].marks)
		}
		*buffer = data
		var file *spillFile
		var offset int64
		if len(data) > 0 {
			if file, offset, err = m.spiller.marks.append(blocks[n-1].index, data); err != nil {
				return err
			}
		}
		for _, b := range blocks[:n] {
			size := int64(len(b.marks) * readings.MarkBytes)
			m.spilledOne(b, file, offset)
			offset += size
		}
		blocks = blocks[n:]
	}
	return nil
}

// SpilledBytes is the size of these files.
func (m *Machine) SpilledBytes() int64 { return m.spiller.bytes.Load() }

// Close lets go of the files. It comes last: nobody reads pending blocks any more.
// A replica whose shutdown has timed out may still call Spill, which then does nothing.
func (m *Machine) Close() {
	m.spiller.mu.Lock()
	defer m.spiller.mu.Unlock()
	m.spiller.closed = true
	m.spiller.marks.close()
	m.spiller.updates.close()
	m.spiller.books.files = nil // a list of blocks has no way to fail
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.parking != nil {
		m.parking.close()
	}
}

// spilledOne takes the marks of the next block out of memory, unless the block
// has gone meanwhile.
func (m *Machine) spilledOne(b *Block, file *spillFile, offset int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := &m.pending
	if p.spilled >= len(p.blocks) || p.blocks[p.spilled] != b {
		return
	}
	p.spilled++
	p.marks -= len(b.marks)
	if len(b.marks) > 0 {
		b.marks, b.spilled, b.offset = nil, file, offset
	}
}
