package device

import (
	"bytes"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/sluice-iot/sluice/internal/lib/prefetch"
)

// Column has one value for each device of a shard, or for each series, by its number. It grows
// without moving what it holds. Values without pointers cost the garbage collector nothing,
// whatever their number.
//
// A view of it stays as it was while the column goes on: a chunk that a view holds is copied
// before At gives out a pointer into it. The owner of the column and of its lock takes and
// releases views; reading one needs no lock.
type Column[T any] struct {
	chunks []*[chunkValues]T
	own    []uint64 // per chunk: the generation in which it was made or copied
	n      uint32
	gen    uint64 // raised by every view
	views  int    // that are not released

	zeros *[chunkValues]T // shared by the chunks that Trim has freed; never written

	passed    *atomic.Uint32    // chunks that the only view has finished with; nil if views overlap
	displaced []*[chunkValues]T // by copies; only views read them
}

// chunkValues is the number of values in a chunk: large enough that the chunk
// list stays short, small enough that an almost empty shard stays small and that
// copying the chunks that one block touches takes a millisecond or two (512
// messages of devices far apart, 8 KiB of detectors each).
const chunkValues = 32

// Add appends the zero value and returns its number.
func (s *Column[T]) Add() uint32 {
	if int(s.n) == len(s.chunks)*chunkValues {
		s.chunks = append(s.chunks, new([chunkValues]T))
		s.own = append(s.own, s.gen)
	}
	s.n++
	return s.n - 1
}

// Clear makes a value zero again.
func (s *Column[T]) Clear(i uint32) {
	var zero T
	*s.At(i) = zero
}

// Trim frees the chunks that contain only zero values.
func (s *Column[T]) Trim() {
	if s.zeros == nil {
		s.zeros = new([chunkValues]T)
	}
	for c, chunk := range s.chunks {
		if bytes.Equal(memoryOf(chunk), memoryOf(s.zeros)) {
			s.chunks[c] = s.zeros
		}
	}
}

func memoryOf[T any](v *T) []byte { return unsafe.Slice((*byte)(unsafe.Pointer(v)), unsafe.Sizeof(*v)) }

// At returns a value to be changed. The pointer is good until the next View, Release or Trim.
func (s *Column[T]) At(i uint32) *T {
	c := i / chunkValues
	if s.views > 0 && s.own[c] != s.gen || s.chunks[c] == s.zeros {
		s.copy(c)
	}
	return valueOf(s.chunks[c], i)
}

// Peek returns a value that the caller only reads, and not after the next Release.
func (s *Column[T]) Peek(i uint32) *T { return valueOf(s.chunks[i/chunkValues], i) }

// valueOf is &chunk[i%chunkValues] without the test for nil, which would wait for a cache line that nobody needs.
func valueOf[T any](chunk *[chunkValues]T, i uint32) *T {
	return (*T)(unsafe.Add(unsafe.Pointer(chunk), uintptr(i%chunkValues)*unsafe.Sizeof(chunk[0])))
}

// Prefetch asks for the memory of n values from i on, as far as there are any.
func (s *Column[T]) Prefetch(i, n uint32) {
	for end := min(i+n, s.n); i < end; {
		run := min(end-i, chunkValues-i%chunkValues)
		v := s.Peek(i)
		prefetch.Lines(unsafe.Pointer(v), uintptr(run)*unsafe.Sizeof(*v))
		i += run
	}
}

func (s *Column[T]) copy(c uint32) {
	old := s.chunks[c]
	s.own[c] = s.gen
	if old != s.zeros {
		if !s.Viewed(c * chunkValues) {
			return
		}
		s.displaced = append(s.displaced, old)
	}
	fresh := spareChunks[T]().Get().(*[chunkValues]T)
	*fresh = *old
	s.chunks[c] = fresh
}

// chunkPools has a *sync.Pool for each type of value. The shards of a node take snapshots in turn, so each reuses the chunks
// that the previous one displaced.
var chunkPools sync.Map

func spareChunks[T any]() *sync.Pool {
	pool, ok := chunkPools.Load(reflect.TypeFor[T]())
	if !ok {
		pool, _ = chunkPools.LoadOrStore(reflect.TypeFor[T](), &sync.Pool{New: func() any { return new([chunkValues]T) }})
	}
	return pool.(*sync.Pool)
}

// Len is the number of values.
func (s *Column[T]) Len() uint32 { return s.n }

// Shared reports whether a view may hold what the values point to. Who changes that has to
// replace it then.
func (s *Column[T]) Shared() bool { return s.views > 0 }

// Viewed is Shared for one value. It becomes false when the view has passed the value.
func (s *Column[T]) Viewed(i uint32) bool {
	return s.views > 0 && (s.passed == nil || i/chunkValues >= s.passed.Load())
}

// View is the column as it is now.
func (s *Column[T]) View() ColumnView[T] {
	s.passed = nil
	if s.views == 0 {
		s.passed = new(atomic.Uint32)
	}
	s.views++
	s.gen++
	// The last chunk may have room that the column fills while the view is read:
	// the view never looks behind n, and At copies before it writes. Add does not
	// write, it gives out zero values.
	return ColumnView[T]{chunks: slices.Clone(s.chunks), n: s.n, passed: s.passed}
}

// Release ends a view; every view is released once.
func (s *Column[T]) Release() {
	s.views--
	if s.views > 0 || len(s.displaced) == 0 {
		return
	}
	pool := spareChunks[T]()
	for _, chunk := range s.displaced {
		pool.Put(chunk)
	}
	s.displaced = nil
}

// ColumnView is a column at one moment.
type ColumnView[T any] struct {
	chunks []*[chunkValues]T
	n      uint32
	passed *atomic.Uint32 // see Column
}

// Len is the number of values.
func (v *ColumnView[T]) Len() uint32 { return v.n }

// At returns a value, which must not be changed.
func (v *ColumnView[T]) At(i uint32) *T { return &v.chunks[i/chunkValues][i%chunkValues] }

// viewAhead is the distance at which a reader of all values prefetches. The hardware cannot, because chunks lie apart.
const viewAhead = 16

// Prefetch asks for the memory of a value that comes some time after i.
func (v *ColumnView[T]) Prefetch(i uint32) {
	if i += viewAhead; i < v.n {
		Prefetch(valueOf(v.chunks[i/chunkValues], i))
	}
}

// Pass ends the view of the values before i, which the column may then change in place. Pointers to them become invalid.
func (v *ColumnView[T]) Pass(i uint32) {
	for c := i / chunkValues; c > 0 && v.chunks[c-1] != nil; c-- {
		v.chunks[c-1] = nil
	}
	if v.passed != nil {
		v.passed.Store(i / chunkValues)
	}
}
