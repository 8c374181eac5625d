package trace

import (
	"encoding/binary"
	"iter"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// chunkBytes is how much of the ring is allocated, and forgotten, at a time.
const chunkBytes = 64 << 10

// The kinds of records.
const (
	recordBlock = iota
	recordFlush
	recordSent
)

// chunk is records, each a kind and a body with its length. It is only appended to, and its memory is never used
// again, so a reader needs the lock only to copy the slice.
type chunk []byte

// ring keeps the latest records.
type ring struct {
	bytesMax int

	mu     sync.Mutex // a leaf
	chunks []chunk    // the oldest first
	latest []int64    // when each got its last record
	bytes  int
	since  int64 // no record from after this time is gone
}

// add copies a record. now is in microseconds.
func (r *ring) add(kind byte, now int64, body []byte) {
	size := 1 + binary.MaxVarintLen32 + len(body)
	r.mu.Lock()
	defer r.mu.Unlock()
	if size > r.bytesMax {
		r.since = now
		return
	}
	if n := len(r.chunks); n == 0 || cap(r.chunks[n-1])-len(r.chunks[n-1]) < size {
		r.grow(max(size, min(chunkBytes, r.bytesMax)))
	}
	last := len(r.chunks) - 1
	r.chunks[last], r.latest[last] = wire.AppendString(append(r.chunks[last], kind), body), now
}

func (r *ring) grow(size int) {
	for r.bytes+size > r.bytesMax {
		r.bytes, r.since = r.bytes-cap(r.chunks[0]), r.latest[0]
		r.chunks[0] = nil
		r.chunks, r.latest = r.chunks[1:], r.latest[1:]
	}
	r.chunks, r.latest, r.bytes = append(r.chunks, make(chunk, 0, size)), append(r.latest, 0), r.bytes+size
}

// view is the ring as it is now.
func (r *ring) view() (chunks []chunk, since int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.chunks), r.since
}

// records are the bodies of a kind, the oldest first.
func (c chunk) records(kind byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for r := wire.NewReader(c); r.Len() > 0; {
			if k, body := r.Byte(), r.Blob(); k == kind && !yield(body) {
				return
			}
		}
	}
}
