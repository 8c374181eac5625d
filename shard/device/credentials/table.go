package credentials

import (
	"hash/maphash"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// table has texts, each with a key in it. A text is replaced as a whole, so that a view keeps the old one; none is
// removed. It finds them by a hash table of numbers, because a map takes twice the memory.
type table struct {
	key   func(row string) string
	rows  device.Column[string]
	seed  maphash.Seed // unlike that of any replica elsewhere; the state does not depend on it
	slots []slot       // a power of two; at most half of them are taken

	onPut func(row string) // may be nil
}

type slot struct {
	hash uint32
	row  uint32 // + 1; 0 is free
}

const slotsMin = 16

func newTable(key func(row string) string) table {
	return table{key: key, seed: maphash.MakeSeed(), slots: make([]slot, slotsMin)}
}

// slot is that of a key, or the one where it belongs.
func (t *table) slot(key string) (at *slot, hash uint32) {
	hash = uint32(maphash.String(t.seed, key))
	for i := int(hash); ; i++ {
		at = &t.slots[i&(len(t.slots)-1)]
		if at.row == 0 || at.hash == hash && t.key(*t.rows.Peek(at.row - 1)) == key {
			return at, hash
		}
	}
}

func (t *table) find(key string) (row string, ok bool) {
	at, _ := t.slot(key)
	if at.row == 0 {
		return "", false
	}
	return *t.rows.Peek(at.row - 1), true
}

// put replaces the row with the same key, or adds one.
func (t *table) put(row string) {
	at, hash := t.slot(t.key(row))
	if at.row == 0 {
		*at = slot{hash, t.rows.Add() + 1}
	}
	*t.rows.At(at.row - 1) = row
	if t.onPut != nil {
		t.onPut(row)
	}
	if 2*int(t.rows.Len()) > len(t.slots) {
		t.grow()
	}
}

func (t *table) grow() {
	old := t.slots
	t.slots = make([]slot, 2*len(old))
	for _, s := range old {
		if s.row == 0 {
			continue
		}
		i := int(s.hash)
		for t.slots[i&(len(t.slots)-1)].row != 0 {
			i++
		}
		t.slots[i&(len(t.slots)-1)] = s
	}
}

func write(w device.Writer, v *device.ColumnView[string]) error {
	return w.Records(v.Len(), func(b []byte, i uint32) []byte { return wire.AppendString(b, *v.At(i)) }, v.Pass)
}

func (t *table) read(r device.Reader, name string, n uint32, check func(row string) error) error {
	return r.Records(name, n, func(in *wire.Reader, _ uint32) error {
		row := in.String()
		if in.Err() != nil {
			return in.Err()
		}
		if err := check(row); err != nil {
			return err
		}
		t.put(row)
		return nil
	})
}
