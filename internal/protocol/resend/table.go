package resend

import (
	"iter"
	"slices"
)

// table is a map that evicts its least recently written entry. It has no pointers for the garbage collector to follow,
// and iterates in the same order on every replica.
type table[T any] struct {
	index   map[uint64]uint32
	entries []entry[T] // a circular list
	oldest  uint32
}

type entry[T any] struct {
	key          uint64
	older, newer uint32
	value        T
}

// get returns nil if the key is absent. The result is valid until the next put.
func (t *table[T]) get(key uint64) *T {
	if i, ok := t.index[key]; ok {
		return &t.entries[i].value
	}
	return nil
}

// put makes a key the newest and returns its value, which is zero if the key was absent.
func (t *table[T]) put(key uint64, capacity int) *T {
	i, ok := t.index[key]
	if !ok {
		i = t.insert(key, capacity)
	}
	t.makeOldest(i)
	t.oldest = t.entries[i].newer
	return &t.entries[i].value
}

func (t *table[T]) insert(key uint64, capacity int) uint32 {
	if t.index == nil {
		t.index = map[uint64]uint32{}
	}
	i := t.oldest
	if len(t.entries) < capacity {
		i = uint32(len(t.entries))
		t.entries = append(t.entries, entry[T]{key: key, older: i, newer: i})
	} else {
		evicted := &t.entries[i]
		delete(t.index, evicted.key)
		*evicted = entry[T]{key: key, older: evicted.older, newer: evicted.newer}
	}
	t.index[key] = i
	return i
}

// evictNext makes an existing key the next to be evicted.
func (t *table[T]) evictNext(key uint64) { t.makeOldest(t.index[key]) }

func (t *table[T]) makeOldest(i uint32) {
	if i == t.oldest {
		return
	}
	e := &t.entries[i]
	t.entries[e.older].newer = e.newer
	t.entries[e.newer].older = e.older
	e.older = t.entries[t.oldest].older
	e.newer = t.oldest
	t.entries[e.older].newer = i
	t.entries[e.newer].older = i
	t.oldest = i
}

// newest iterates over the n newest entries, oldest first.
func (t *table[T]) newest(n int) iter.Seq2[uint64, *T] {
	return func(yield func(uint64, *T) bool) {
		i := t.oldest
		for remaining := len(t.entries); remaining > 0; remaining-- {
			e := &t.entries[i]
			if remaining <= n && !yield(e.key, &e.value) {
				return
			}
			i = e.newer
		}
	}
}

// snapshot returns a copy that supports only iteration.
func (t *table[T]) snapshot() table[T] {
	return table[T]{entries: slices.Clone(t.entries), oldest: t.oldest}
}
