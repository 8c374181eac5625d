package flush

import (
	"hash/maphash"
	"math/bits"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/strsort"
)

// dictionary numbers the strings of many blocks in order of appearance and ranks them at the end.
//
// In a large shard it is asked once per message and waits for memory. So it is an open-addressed table of 8 bytes a slot,
// and the names lie next to each other: with a map that took a third of a batch's time.
type dictionary struct {
	seed  maphash.Seed
	slots []uint64 // the upper half of the hash, and number + 1; 0: free. At most half are taken
	names []string
	text  strings.Builder // of the latest names
	rank  []uint32        // number of appearance -> number in sorted order
	block []string        // of the current block
	local []uint32        // number in the block at hand -> number of appearance + 1, 0 not looked up yet
}

const (
	slotsMin   = 64
	textAtOnce = 16 << 10
	numberBits = 1<<32 - 1
)

// newDictionary has room for so many names, and grows with more.
func newDictionary(names int) dictionary {
	slots := max(slotsMin, 1<<bits.Len(uint(2*names)))
	return dictionary{seed: maphash.MakeSeed(), slots: make([]uint64, slots), names: make([]string, 0, names)}
}

// next begins another block, which has these strings.
func (d *dictionary) next(block []string) { d.block, d.local = block, zeros(d.local, len(block)) }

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
	d.rank = make([]uint32, len(sorted))
	for r, n := range order {
		d.rank[n] = uint32(r)
	}
	return sorted
}
