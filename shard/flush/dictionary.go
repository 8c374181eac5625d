package flush

import (
	"hash/maphash"
	"math/bits"
	"slices"
	"strings"
	"unsafe"

	"github.com/sluice-iot/sluice/internal/lib/prefetch"
	"github.com/sluice-iot/sluice/internal/lib/strsort"
)

// dictionary numbers the strings of many blocks in order of appearance and ranks them at the end.
//
// In a large shard it is asked once per message and waits for memory. So it is an open-addressed table of 8 bytes a slot,
// and the names lie next to each other: with a map that took a third of a batch's time.
type dictionary struct {
	seed   maphash.Seed
	slots  []uint64 // the upper half of the hash, and number + 1; 0: free. At most half are taken
	names  []string
	text   strings.Builder // of the latest names
	rank   []uint32        // number of appearance -> number in sorted order
	block  []string        // of the current block
	hashes []uint64        // of block
	local  []uint32        // number in the block at hand -> number of appearance + 1, 0 not looked up yet
}

const (
	namesCached = 1024 // stay in the CPU cache
	slotsMin    = 64
	textAtOnce  = 16 << 10
	numberBits  = 1<<32 - 1
)

// reset empties the dictionary and makes room for so many names. It grows with more.
func (d *dictionary) reset(names int) {
	slots := max(slotsMin, 1<<bits.Len(uint(2*names)))
	clear(d.names)
	*d = dictionary{
		seed: maphash.MakeSeed(), slots: append(d.slots[:0], make([]uint64, slots)...),
		names: slices.Grow(d.names[:0], names), rank: d.rank,
	}
}

// next begins another block, which has these strings.
func (d *dictionary) next(block []string) {
	d.block, d.local = block, zeros(d.local, len(block))
	if len(d.names) > namesCached {
		d.findKnown()
	}
}

// findKnown looks up the strings of the block in passes over slots, names and texts, so that the waits for memory overlap.
func (d *dictionary) findKnown() {
	mask := uint64(len(d.slots) - 1)
	d.hashes = d.hashes[:0]
	for _, s := range d.block {
		hash := maphash.String(d.seed, s) &^ numberBits
		d.hashes = append(d.hashes, hash)
		prefetch.Lines(unsafe.Pointer(&d.slots[hash>>32&mask]), 1)
	}
	for i, hash := range d.hashes {
		at := hash >> 32 & mask
		for d.slots[at] != 0 && d.slots[at]&^numberBits != hash {
			at = (at + 1) & mask
		}
		if d.local[i] = uint32(d.slots[at]); d.local[i] != 0 {
			prefetch.Lines(unsafe.Pointer(&d.names[d.local[i]-1]), 1)
		}
	}
	for _, n := range d.local {
		if n != 0 {
			prefetch.Lines(unsafe.Pointer(unsafe.StringData(d.names[n-1])), uintptr(len(d.names[n-1])))
		}
	}
	for i, n := range d.local {
		if n != 0 && d.names[n-1] != d.block[i] {
			d.local[i] = 0
		}
	}
}

// of is the number of the block's i-th string.
func (d *dictionary) of(i uint32) uint32 {
	if d.local[i] == 0 {
		d.lookUp(i)
	}
	return d.local[i] - 1
}

func (d *dictionary) lookUp(i uint32) { d.local[i] = d.number(d.block[i]) + 1 }

func (d *dictionary) number(s string) uint32 {
	hash, mask := maphash.String(d.seed, s)&^numberBits, uint64(len(d.slots)-1)
	at := hash >> 32 & mask
	for ; d.slots[at] != 0; at = (at + 1) & mask {
		if n := uint32(d.slots[at]) - 1; d.slots[at]&^numberBits == hash && d.names[n] == s {
			return n
		}
	}
	d.names = append(d.names, d.keep(s))
	d.slots[at] = hash | uint64(len(d.names))
	if 2*len(d.names) > len(d.slots) {
		d.grow()
	}
	return uint32(len(d.names) - 1)
}

// keep copies s, because the block's memory is reused.
func (d *dictionary) keep(s string) string {
	if d.text.Cap()-d.text.Len() < len(s) {
		d.text.Reset()
		d.text.Grow(min(len(s)*len(d.slots), textAtOnce))
	}
	d.text.WriteString(s)
	return d.text.String()[d.text.Len()-len(s):]
}

func (d *dictionary) grow() {
	old := d.slots
	d.slots = make([]uint64, 2*len(old))
	mask := uint64(len(d.slots) - 1)
	for _, slot := range old {
		if slot == 0 {
			continue
		}
		at := slot >> 32 & mask
		for d.slots[at] != 0 {
			at = (at + 1) & mask
		}
		d.slots[at] = slot
	}
}

// sort returns the names in order and fills rank.
func (d *dictionary) sort() []string {
	sorted, order := strsort.Sorted(len(d.names), func(n uint32) string { return d.names[n] })
	d.rank = zeros(d.rank, len(sorted))
	for r, n := range order {
		d.rank[n] = uint32(r)
	}
	return sorted
}
