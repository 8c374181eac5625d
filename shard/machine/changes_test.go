package machine

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strconv"
	"testing"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// changesOf are the changes of attributes that wait, as text, in log order.
func (m *Machine) changesOf(tb tester) []string {
	tb.Helper()
	var out []string
	var b block.Block
	for p := range m.Blocks(0, math.MaxUint64).All() {
		err := m.Read(p, &b, func(*block.Entry, *block.Reading, readings.Mark) {}, func(lane telemetry.Lane, c telemetry.Change) {
			out = append(out, fmt.Sprintf("%s %+v", lane, c))
		})
		if err != nil {
			tb.Fatalf("pending block %d: %v", p.index, err)
		}
	}
	return out
}

func putAt(i int, list ...telemetry.Attribute) []byte {
	p := attributes.Put{Received: epoch2026 + int64(i)*second, Device: "d1", Attributes: list}
	return device.Stamp(p.Request(), 0)
}

// TestChangesOfAttributesAreTheSameWhereverTheirBlocksAre: in memory, in files, or parked after
// the restore of a snapshot.
func TestChangesOfAttributesAreTheSameWhereverTheirBlocksAre(t *testing.T) {
	log := entries{}
	r := &rig{tb: t, Machine: newMachine(FeatureLevel, Config{Log: log, Dir: t.TempDir(), History: true}), seq: map[string]uint64{}, log: log}
	defer r.Close()
	r.Bound(Memory{DataBytes: 1 << 10, Blocks: 64, Marks: 64})
	const messages, puts = 3 * runBlocks, 8
	for i := range messages {
		m := message("d1", epoch2026+int64(i)*second, []float64{1, 2}[:i%3]...)
		if i%5 == 0 {
			m.Received += 24 * 3600 * second
		}
		m.Attributes = []telemetry.Attribute{{Key: "firmware", Value: strconv.Itoa(i / 2)}, {Key: "model", Value: "x1"}}
		r.block(m)
		if i%(messages/puts) == 0 {
			r.entry(putAt(i, telemetry.Attribute{Key: "model", Value: "x1"}, telemetry.Attribute{Key: "site", Value: strconv.Itoa(i)}))
		}
	}
	want := r.changesOf(t)
	// Every second message, the model once, and per put a site, a firmware that is gone and one that comes back.
	if n := messages/2 + 1 + 3*puts; len(want) != n {
		t.Fatalf("%d changes, want %d:\n%q", len(want), n, want)
	}
	if err := r.Spill(); err != nil {
		t.Fatal(err)
	}
	if len(r.pending.cold) == 0 || r.SpilledBytes() == 0 {
		t.Fatal("nothing has left the memory")
	}
	if got := r.changesOf(t); !slices.Equal(got, want) {
		t.Errorf("from files: %d changes\n%q, want\n%q", len(got), got, want)
	}
	restored := newMachine(FeatureLevel, Config{Log: nowhere{}, Dir: t.TempDir(), History: true})
	defer restored.Close()
	fresh := newState(&restored.cfg)
	fresh.parking = newParking(restored.cfg.Dir, 1<<10)
	if _, err := restored.replace(fresh, bytes.NewReader(r.snapshotBytes()), func(uint64) {}); err != nil {
		t.Fatal(err)
	}
	if restored.parking.spill.bytes() == 0 {
		t.Fatal("nothing was parked")
	}
	if got := restored.changesOf(t); !slices.Equal(got, want) {
		t.Errorf("after a restore: %d changes\n%q, want\n%q", len(got), got, want)
	}
}

func TestStoreWithoutHistoryKeepsNothingOfChangedAttributes(t *testing.T) {
	r := newRig(t)
	m := message("d1", epoch2026)
	m.Attributes = []telemetry.Attribute{{Key: "firmware", Value: "1"}}
	r.block(m)
	r.entry(putAt(1, telemetry.Attribute{Key: "firmware", Value: "2"}))
	for _, b := range r.pending.blocks {
		if b.data != nil || b.marks != nil || b.marked != 0 {
			t.Errorf("block %d keeps %d bytes and %d marks", b.index, len(b.data), b.marked)
		}
	}
}

// TestChangesOfAttributesCountTowardsABatch: messages with few readings may have many.
func TestChangesOfAttributesCountTowardsABatch(t *testing.T) {
	log := entries{}
	r := &rig{tb: t, Machine: newMachine(FeatureLevel, Config{Log: log, History: true}), seq: map[string]uint64{}, log: log}
	for i := range 10 {
		m := message("d1", epoch2026+int64(i)*second, 1)
		for k := range 99 {
			m.Attributes = append(m.Attributes, telemetry.Attribute{Key: fmt.Sprintf("key-%02d", k), Value: strconv.Itoa(i)})
		}
		r.block(m)
	}
	live := func(b *Block) int { return b.Weight(telemetry.LaneLive) }
	if end := r.Cut(0, r.index, 300, live); end != 3 {
		t.Errorf("a batch of 300 rows and changes ends at block %d, want 3 of 100 each", end)
	}
	late := func(b *Block) int { return b.Weight(telemetry.LaneLate) }
	if end := r.Cut(0, r.index, 1, late); end != r.index {
		t.Errorf("a batch of the late lane ends at block %d, though none brings it anything", end)
	}
}
