package state

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/google/btree"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

const (
	// segmentBytesMin is where the next segment begins. In a large shard it is a segmentsShare of what is live, so that
	// it has some dozens of files open at most.
	segmentBytesMin = 1 << 20
	segmentBytesMax = 1 << 30
	segmentsShare   = 8
	// compactPace is how many bytes of an old segment are looked at for each one that is written, while more than
	// half of all are dead.
	compactPace = 4
	// sectionBytes is what either end of a snapshot holds at a time.
	sectionBytes = 256 << 10
	indexDegree  = 16
)

// records has the encoded shadows by their keys: an index in memory, and segments on disk that are only appended to.
// Where a record lies differs from replica to replica, and decides nothing.
type records struct {
	dir      string
	index    *btree.BTreeG[entry]
	segments []*segment // the last one is written
	live     int64      // bytes of frames in the index
	total    int64      // of all
	victim   *segment   // whose live frames are being moved
	moved    uint32     // up to here
	views    int
}

// entry says where a record is. It is all that a shadow costs in memory.
type entry struct {
	key      string
	in       *segment
	at, size uint32 // of its frame
	flags    byte
}

func newRecords(dir string) *records {
	return &records{dir: dir, index: btree.NewG(indexDegree, func(a, b entry) bool { return a.key < b.key })}
}

// get returns a record, nil if there is none.
func (r *records) get(key string) ([]byte, error) {
	e, ok := r.index.Get(entry{key: key})
	if !ok {
		return nil, nil
	}
	_, record, err := e.in.frame(e.at, e.size)
	return record, err
}

func (r *records) put(key string, record []byte) {
	r.compact(compactPace * int(r.append(key, record)))
}

func (r *records) append(key string, record []byte) (size uint32) {
	if n := len(r.segments); n == 0 || int64(r.segments[n-1].size) >= min(max(segmentBytesMin, r.live/segmentsShare), segmentBytesMax) {
		r.segments = append(r.segments, &segment{dir: r.dir})
		if n > 0 {
			r.segments[n-1].seal()
			r.dropIfDead(r.segments[n-1])
		}
	}
	e := entry{key: key, in: r.segments[len(r.segments)-1], flags: record[0]}
	e.at, e.size = e.in.append(key, record)
	e.in.live += e.size
	r.live += int64(e.size)
	r.total += int64(e.size)
	if old, ok := r.index.ReplaceOrInsert(e); ok {
		r.release(old)
	}
	return e.size
}

func (r *records) remove(key string) {
	if old, ok := r.index.Delete(entry{key: key}); ok {
		r.release(old)
	}
}

func (r *records) release(e entry) {
	e.in.live -= e.size
	r.live -= int64(e.size)
	r.dropIfDead(e.in)
}

// dropIfDead lets go of a full segment of which nothing is needed. If a view may still read it, its file is closed by the
// garbage collector.
func (r *records) dropIfDead(s *segment) {
	if s.live > 0 || s == r.segments[len(r.segments)-1] {
		return
	}
	r.segments = slices.DeleteFunc(r.segments, func(x *segment) bool { return x == s })
	r.total -= int64(s.size)
	if r.victim == s {
		r.victim = nil
	}
	if r.views == 0 {
		s.close()
	}
}

// compact moves some live frames out of the segment that has the least of them, so that it can go.
func (r *records) compact(bytes int) {
	if r.victim == nil {
		if len(r.segments) < 2 || r.total <= 2*r.live+2*segmentBytesMin {
			return
		}
		r.moved, r.victim = 0, slices.MinFunc(r.segments[:len(r.segments)-1], func(a, b *segment) int {
			return cmp.Compare(uint64(a.live)*uint64(b.size), uint64(b.live)*uint64(a.size))
		})
	}
	for s := r.victim; r.victim == s && bytes > 0; {
		at := r.moved
		key, record, size, err := s.next(at)
		if err != nil {
			return // the segment stays; whoever needs the frame hears of it
		}
		r.moved, bytes = at+size, bytes-int(size)
		if e, _ := r.index.Get(entry{key: key}); e.in == s && e.at == at {
			r.append(e.key, record)
		}
	}
}

// view is the records of one moment: a copy of the index, which costs nothing until that changes.
type view struct {
	of    *records
	index *btree.BTreeG[entry]
}

func (r *records) view() *view {
	r.views++
	return &view{r, r.index.Clone()}
}

// Release implements device.View.
func (v *view) Release() { v.of.views-- }

// Write implements device.View.
func (v *view) Write(w device.Writer) error {
	err := w.Section(wire.AppendUint(nil, uint64(v.index.Len())))
	var b []byte
	v.index.Ascend(func(e entry) bool {
		var record []byte
		if err == nil {
			_, record, err = e.in.frame(e.at, e.size)
		}
		if b = wire.AppendString(wire.AppendString(b, e.key), record); err == nil && len(b) >= sectionBytes {
			b, err = b[:0], w.Section(b)
		}
		return err == nil
	})
	if err == nil && len(b) > 0 {
		err = w.Section(b)
	}
	return err
}

func (r *records) restore(from device.Reader) error {
	var left uint64
	err := from.Section("number of shadows", func(in *wire.Reader) error {
		left = in.Uint()
		return nil
	})
	for last := ""; err == nil && left > 0; {
		err = from.Section("shadows", func(in *wire.Reader) error {
			if in.Len() == 0 {
				return errors.New("records are truncated")
			}
			for ; in.Len() > 0 && left > 0; left-- {
				key, record := in.String(), in.Blob()
				if key <= last || len(record) == 0 || len(record) > segmentBytesMax {
					return fmt.Errorf("%q of %d bytes after %q", key, len(record), last)
				}
				r.append(key, record)
				last = key
			}
			return nil
		})
	}
	return err
}
