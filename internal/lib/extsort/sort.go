// Package extsort sorts more records than fit into memory: what is too much is written to temporary files, which have
// no names and end with the process.
//
// A Sorter belongs to one goroutine. Records with equal keys keep their order.
package extsort

import (
	"bufio"
	"cmp"
	"container/heap"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/atrest"
)

// bytesMax is held in memory at once, with the places of the records.
const bytesMax = 32 << 20

// Sorter takes records, then gives them in the order of their keys.
type Sorter struct {
	data  []byte
	items []item
	runs  []*atrest.TempFile
	limit int
}

type item struct {
	key      int64
	from, to int
}

// New is a sorter without records.
func New() *Sorter { return &Sorter{limit: bytesMax} }

// Add copies a record.
func (s *Sorter) Add(key int64, record []byte) error {
	from := len(s.data)
	s.data = append(s.data, record...)
	s.items = append(s.items, item{key, from, len(s.data)})
	if len(s.data)+24*len(s.items) < s.limit {
		return nil
	}
	return s.spill()
}

// spill writes what is in memory to a file, in its order.
func (s *Sorter) spill() error {
	s.order()
	f, err := atrest.CreateTemp("", "sluice-sort-")
	if err != nil {
		return fmt.Errorf("sort: %w", err)
	}
	s.runs = append(s.runs, f)
	w := bufio.NewWriterSize(io.NewOffsetWriter(f, 0), 256<<10)
	var head []byte
	for _, it := range s.items {
		head = binary.AppendVarint(head[:0], it.key)
		head = binary.AppendUvarint(head, uint64(it.to-it.from))
		_, _ = w.Write(head) // Flush has the error
		_, _ = w.Write(s.data[it.from:it.to])
	}
	if err := w.Flush(); err != nil {
		return fmt.Errorf("sort: %w", err)
	}
	s.data, s.items = s.data[:0], s.items[:0]
	return nil
}

func (s *Sorter) order() {
	slices.SortFunc(s.items, func(a, b item) int { // stable by the offsets, and faster than SortStableFunc
		if a.key != b.key {
			return cmp.Compare(a.key, b.key)
		}
		return cmp.Or(cmp.Compare(a.from, b.from), cmp.Compare(a.to, b.to))
	})
}

// Each calls do for all records, which are valid until it returns.
func (s *Sorter) Each(do func(record []byte) error) error {
	if len(s.runs) == 0 {
		s.order()
		for _, it := range s.items {
			if err := do(s.data[it.from:it.to]); err != nil {
				return err
			}
		}
		return nil
	}
	if err := s.spill(); err != nil {
		return err
	}
	var m merge
	for i, f := range s.runs {
		r := &run{r: bufio.NewReaderSize(io.NewSectionReader(f, 0, math.MaxInt64), 64<<10), number: i}
		if more, err := r.next(); err != nil {
			return err
		} else if more {
			m = append(m, r)
		}
	}
	heap.Init(&m)
	for len(m) > 0 {
		if err := do(m[0].record); err != nil {
			return err
		}
		more, err := m[0].next()
		if err != nil {
			return err
		}
		if more {
			heap.Fix(&m, 0)
		} else {
			heap.Pop(&m)
		}
	}
	return nil
}

// Close frees the files.
func (s *Sorter) Close() {
	for _, f := range s.runs {
		_ = f.Close() // nothing of it is needed any more
	}
	s.runs = nil
}

// run is a sorted file.
type run struct {
	r      *bufio.Reader
	number int
	key    int64
	record []byte
}

func (r *run) next() (more bool, err error) {
	if r.key, err = binary.ReadVarint(r.r); errors.Is(err, io.EOF) {
		return false, nil
	}
	var n uint64
	if err == nil {
		n, err = binary.ReadUvarint(r.r)
	}
	if err == nil {
		r.record = slices.Grow(r.record[:0], int(n))[:n]
		_, err = io.ReadFull(r.r, r.record)
	}
	if err != nil {
		return false, fmt.Errorf("sort: %w", err)
	}
	return true, nil
}

// merge is a heap of runs by their next records.
type merge []*run

func (m merge) Len() int { return len(m) }
func (m merge) Less(i, j int) bool {
	return m[i].key < m[j].key || m[i].key == m[j].key && m[i].number < m[j].number
}
func (m merge) Swap(i, j int) { m[i], m[j] = m[j], m[i] }

// Push implements heap.Interface.
func (m *merge) Push(x any) { *m = append(*m, x.(*run)) }

// Pop implements heap.Interface.
func (m *merge) Pop() any {
	last := (*m)[len(*m)-1]
	*m = (*m)[:len(*m)-1]
	return last
}
