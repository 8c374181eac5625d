// Package strsort orders many short strings, such as the ids of a shard's devices.
//
// A sort by comparison follows two pointers in each step, and moves pointers, which the garbage collector has to be told
// of while it runs. This one reads eight bytes of each string once, behind what all have in common, and sorts numbers.
//
//	sorted, order := strsort.Sorted(len(ids), func(i uint32) string { return ids[i] }) // sorted[k] == ids[order[k]]
package strsort

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strings"
	"sync"
)

// Sorted returns the strings with the numbers 0 to n-1 in ascending order, and their numbers. They are copies that lie next
// to each other in that order, so that whoever goes through them does not wait for memory. One of them keeps all in memory.
func Sorted(n int, name func(uint32) string) (sorted []string, order []uint32) {
	memory := memories.Get().(*[]key)
	defer memories.Put(memory)
	*memory = slices.Grow((*memory)[:0], 2*n)
	keys, spare, size := (*memory)[:n], (*memory)[n:2*n], 0
	for i := range keys {
		keys[i].number = uint32(i)
		size += len(name(uint32(i)))
	}
	sort(keys, spare, name, -1)
	var text strings.Builder
	text.Grow(size)
	sorted, order = make([]string, n), make([]uint32, n)
	for i, k := range keys {
		from := text.Len()
		text.WriteString(name(k.number))
		sorted[i], order[i] = text.String()[from:], k.number
	}
	return sorted, order
}

type key struct {
	bytes  uint64 // zeros behind the end of the string
	number uint32
}

var memories = sync.Pool{New: func() any { return new([]key) }}

// few strings are compared as they are.
const few = 8

// sort sorts by the bytes behind the common prefix, and then those that are alike there. before is where it has looked last.
func sort(keys, spare []key, name func(uint32) string, before int) {
	from := before
	if len(keys) > few {
		from = common(keys, name)
	}
	if from == before { // also if they differ only by zeros at their ends
		slices.SortFunc(keys, func(a, b key) int { return strings.Compare(name(a.number), name(b.number)) })
		return
	}
	for i := range keys {
		var b [8]byte
		copy(b[:], name(keys[i].number)[from:])
		keys[i].bytes = binary.BigEndian.Uint64(b[:])
	}
	byBytes(keys, spare)
	for len(keys) > 0 {
		n := 1
		for n < len(keys) && keys[n].bytes == keys[0].bytes {
			n++
		}
		if n > 1 {
			sort(keys[:n], spare, name, from)
		}
		keys = keys[n:]
	}
}

// radixFrom so many keys are worth counting 256 values of each byte.
const radixFrom = 128

// byBytes is a radix sort that begins with the least significant byte.
func byBytes(keys, spare []key) {
	if len(keys) < radixFrom {
		slices.SortFunc(keys, func(a, b key) int { return cmp.Compare(a.bytes, b.bytes) })
		return
	}
	from, to := keys, spare[:len(keys)]
	for shift := 0; shift < 64; shift += 8 { // an even number of times, so they end where they began
		var next [256]int
		for _, k := range from {
			next[byte(k.bytes>>shift)]++
		}
		sum := 0
		for b, n := range next {
			next[b], sum = sum, sum+n
		}
		for _, k := range from {
			b := byte(k.bytes >> shift)
			to[next[b]] = k
			next[b]++
		}
		from, to = to, from
	}
}

// common is the length of the prefix that all have.
func common(keys []key, name func(uint32) string) int {
	prefix := name(keys[0].number)
	for _, k := range keys[1:] {
		for s := name(k.number); !strings.HasPrefix(s, prefix); {
			prefix = prefix[:len(prefix)-1]
		}
	}
	return len(prefix)
}
