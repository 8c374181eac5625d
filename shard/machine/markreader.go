package machine

import (
	"fmt"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/shard/device/readings"
)

// marksAhead is the number of bytes that a MarkReader reads beyond a block. A typical block has 1 KiB of marks.
const marksAhead = 64 << 10

// MarkReader reads the spilled marks of consecutive blocks with few system calls and allocations. The zero value is ready
// for use by one goroutine.
type MarkReader struct {
	file   *spillFile
	offset int64 // of data in file
	data   []byte
	marks  []readings.Mark
}

// markReaders lend their buffers to callers that read a single block.
var markReaders = sync.Pool{New: func() any { return new(MarkReader) }}

func (r *MarkReader) release() {
	r.file = nil // a reference would keep the file open
	markReaders.Put(r)
}

// read returns n marks, which are valid until the next call. Only a caller that returns to a file gets read-ahead.
func (r *MarkReader) read(file *spillFile, offset int64, n int) ([]readings.Mark, error) {
	size := int64(n * readings.MarkBytes)
	if file != r.file || offset < r.offset || offset+size > r.offset+int64(len(r.data)) {
		length := size
		if file == r.file {
			length += min(marksAhead, file.size.Load()-offset-size)
		}
		r.file, r.data = nil, slices.Grow(r.data[:0], int(length))[:length]
		if _, err := file.ReadAt(r.data, offset); err != nil {
			return nil, err
		}
		r.file, r.offset = file, offset
	}
	r.marks = readings.DecodeMarks(r.marks[:0], r.data[offset-r.offset:][:size])
	return r.marks, nil
}

// blockMarks returns the marks of a pending block, from memory or through r.
func (m *Machine) blockMarks(b *Block, r *MarkReader) ([]readings.Mark, error) {
	m.mu.Lock()
	marks, file, offset := b.marks, b.spilled, b.offset
	m.mu.Unlock()
	if marks != nil || file == nil {
		return marks, nil
	}
	marks, err := r.read(file, offset, b.marked)
	if err != nil {
		return nil, fmt.Errorf("read the marks of block %d: %w", b.index, err)
	}
	return marks, nil
}
