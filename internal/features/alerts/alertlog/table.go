package alertlog

import (
	"iter"
	"math/rand/v2"

	"github.com/google/btree"

	"github.com/sluice-iot/sluice/telemetry"
)

// table holds the entries and their indexes. An entry is immutable once it is stored.
type table struct {
	byID, byDevice, byChange *btree.BTreeG[*entry]

	closed         int
	closedByDevice map[string]int

	// The order of changes serves only cursors. It differs between replicas, and affects no replicated decision.
	epoch, lastChange uint64
}

func newTable() table {
	const degree = 16
	t := table{
		byID:           btree.NewG(degree, func(a, b *entry) bool { return a.ID < b.ID }),
		byDevice:       btree.NewG(degree, func(a, b *entry) bool { return a.Device < b.Device || a.Device == b.Device && a.ID < b.ID }),
		byChange:       btree.NewG(degree, func(a, b *entry) bool { return a.change < b.change }),
		closedByDevice: map[string]int{},
	}
	t.invalidateCursors()
	return t
}

// invalidateCursors is needed after the removal of an entry that was due, which leaves no change to read.
func (t *table) invalidateCursors() { t.epoch = rand.Uint64() | 1 }

func keyOf(device, id string) *entry {
	return &entry{Alert: Alert{Anomaly: telemetry.Anomaly{ID: id, Device: device}}}
}

func (t *table) find(id string) (*entry, bool) { return t.byID.Get(keyOf("", id)) }

// all returns the current entries by ID. The sequence is unaffected by later changes, and needs no lock.
func (t *table) all() iter.Seq[*entry] {
	tree := t.byID.Clone()
	return func(yield func(*entry) bool) { tree.Ascend(yield) }
}

func (t *table) ofDevice(id string) (list []*entry) {
	t.byDevice.AscendRange(keyOf(id, ""), keyOf(id+"\x00", ""), func(e *entry) bool {
		list = append(list, e)
		return true
	})
	return list
}

func (t *table) put(e *entry) {
	t.lastChange++
	e.change = t.lastChange
	if old, ok := t.byID.ReplaceOrInsert(e); ok {
		t.unindex(old)
	}
	t.byDevice.ReplaceOrInsert(e)
	t.byChange.ReplaceOrInsert(e)
	if e.Ended != 0 {
		t.closed++
		t.closedByDevice[e.Device]++
	}
}

func (t *table) remove(id string) {
	if old, ok := t.byID.Delete(keyOf("", id)); ok {
		t.unindex(old)
	}
}

func (t *table) unindex(e *entry) {
	t.byDevice.Delete(e)
	t.byChange.Delete(e)
	if e.Ended == 0 {
		return
	}
	t.closed--
	if t.closedByDevice[e.Device]--; t.closedByDevice[e.Device] == 0 {
		delete(t.closedByDevice, e.Device)
	}
}
