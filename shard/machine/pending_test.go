package machine

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"weak"

	"github.com/sluice-iot/sluice/internal/features/components"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// heavy is a message whose block takes about n bytes.
func heavy(i, n int) telemetry.Message {
	m := message("d1", epoch2026+int64(i), float64(i))
	rnd, text := rand.New(rand.NewPCG(uint64(i), 1)), make([]byte, n)
	for k := range text { // text that does not compress
		text[k] = byte(' ' + rnd.IntN(90))
	}
	m.Attributes = []telemetry.Attribute{{Key: "note", Value: string(text)}}
	return m
}

func TestPendingDataBeyondItsBoundIsReadBackFromTheLog(t *testing.T) {
	r := newRig(t)
	for i := 1; r.pending.forgotten < 3; i++ {
		r.block(heavy(i, 300<<10))
	}
	if r.pending.dataBytes > pendingDataBytesMax {
		t.Fatalf("%d bytes of blocks in memory, at most %d allowed", r.pending.dataBytes, pendingDataBytesMax)
	}
	for _, p := range r.pending.blocks {
		data, err := r.blockData(p)
		if err != nil || !bytes.Equal(data, r.log[p.index]) {
			t.Fatalf("block %d: %d bytes, err %v, want the entry's %d", p.index, len(data), err, len(r.log[p.index]))
		}
	}
	held := 0
	for _, p := range r.pending.blocks[4:] {
		held += len(p.data)
	}
	r.pending.stored(4)
	if r.pending.dataBytes != held || r.pending.durable != 4 || r.pending.forgotten != max(0, 3-4) {
		t.Fatalf("after release: %d bytes accounted, %d held, durable %d, forgotten %d", r.pending.dataBytes, held, r.pending.durable, r.pending.forgotten)
	}
}

func TestBlockOfRepeatsTakesNoMemoryAndStillMovesTheWatermark(t *testing.T) {
	r := newRig(t)
	r.block(message("d1", epoch2026, 1))
	r.block(message("d1", epoch2026, 1))
	if p := r.pending.blocks[1]; p.data != nil || p.marks != nil {
		t.Fatal("a block without rows keeps its data")
	}
	if r.pending.last() != 2 {
		t.Fatalf("a flush would end at %d, want 2", r.pending.last())
	}
	restoreMachine(t, r.snapshotBytes())
}

func TestRestartKeepsPendingBlocksInTheLogAndNotInMemory(t *testing.T) {
	r := newRig(t)
	for i := 1; r.pending.forgotten < 2; i++ {
		r.block(heavy(i, 300<<10))
	}
	snap := r.snapshotBytes()
	own := restoredOn(t, snap, r.log)
	if own.pending.dataBytes > pendingDataBytesMax || own.pending.forgotten == 0 || own.pending.blocks[0].pinned {
		t.Fatalf("own snapshot: %d bytes in memory, %d blocks given to the log", own.pending.dataBytes, own.pending.forgotten)
	}
	other := restoreMachine(t, snap)
	for _, p := range other.pending.blocks {
		if !p.pinned || p.data == nil {
			t.Fatalf("block %d is left to a log that may lose it", p.index)
		}
	}
	if !bytes.Equal(snapshotOf(t, own), snapshotOf(t, other)) {
		t.Fatal("where the blocks lie shows in the next snapshot")
	}
}

func TestOlderSnapshotDoesNotTakeTheStateBack(t *testing.T) {
	r := newRig(t)
	r.block(message("d1", epoch2026, 1))
	old := r.snapshotBytes()
	r.block(message("d1", epoch2026+1, 2))
	digest := r.digest()
	if _, err := r.Restore(bytes.NewReader(old), func(uint64) {}); err == nil || !strings.Contains(err.Error(), "is already applied") {
		t.Fatalf("restore of an older snapshot: %v", err)
	}
	if r.digest() != digest {
		t.Fatal("the refused snapshot changed the state")
	}
}

func TestDamagedSnapshotIsRefusedAndChangesNothing(t *testing.T) {
	r := newRig(t)
	r.block(message("d1", epoch2026, 1, 2), telemetry.Message{Device: "d1", Received: epoch2026, Reason: "bad", Payload: []byte("x")})
	r.entry(FlushEntry{From: 0, To: 1}.Encode())
	r.block(message("d2", epoch2026, 1, 2))
	snap := r.snapshotBytes()
	for cut := range snap {
		m := machineOn(nowhere{})
		if err := m.restore(bytes.NewReader(snap[:cut]), nowhere{}, func() {}); err == nil {
			t.Fatalf("a snapshot cut at %d of %d was accepted", cut, len(snap))
		}
	}
	sections := unpacked(t, snap)
	for cut := range sections {
		m := machineOn(nowhere{})
		if err := m.restore(bytes.NewReader(packed(t, sections[:cut])), nowhere{}, func() {}); err == nil {
			t.Fatalf("a snapshot whose sections are cut at %d of %d was accepted", cut, len(sections))
		}
	}
	for at := range snap {
		b := slices.Clone(snap)
		b[at] ^= 0x10
		m := machineOn(nowhere{}) // the size of the window may change and all stay as it is
		if err := m.restore(bytes.NewReader(b), nowhere{}, func() {}); err == nil && !bytes.Equal(snapshotOf(t, m), snap) {
			t.Fatalf("a snapshot with byte %d of %d changed was accepted", at, len(snap))
		}
	}
	if err := machineOn(nowhere{}).restore(bytes.NewReader(packed(t, append(sections, 0))), nowhere{}, func() {}); err == nil {
		t.Fatal("a snapshot with a byte too many was accepted")
	}
	huge := packed(t, []byte{0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0})
	if err := machineOn(nowhere{}).restore(bytes.NewReader(huge), nowhere{}, func() {}); !errors.Is(err, io.EOF) {
		t.Fatalf("a section that promises 4 GiB: %v, want EOF", err)
	}
	other := New(Config{Shard: 4, Detector: testDetector(), Features: components.New, Log: nowhere{}})
	if err := other.restore(bytes.NewReader(snap), nowhere{}, func() {}); err == nil || !strings.Contains(err.Error(), "shard 3") {
		t.Fatalf("another shard's snapshot: %v", err)
	}
}

// TestSpilledBlocksAreReadAsTheyWere: marks go to files and bookkeeping is packed, and
// neither rows nor snapshots show it.
func TestSpilledBlocksAreReadAsTheyWere(t *testing.T) {
	const keep = 64
	log := entries{}
	r := &rig{tb: t, Machine: newMachine(FeatureLevel, Config{Log: log, Dir: t.TempDir()}), seq: map[string]uint64{}, log: log}
	defer r.Close()
	r.Bound(Memory{DataBytes: 1 << 20, Blocks: keep, Marks: keep})
	for i := range 3*runBlocks + 100 {
		r.block(message("d1", epoch2026+int64(i)*second, float64(i), 2))
	}
	rows, snap := r.rowsOf(t), r.snapshotBytes()
	if err := r.Spill(); err != nil {
		t.Fatal(err)
	}
	if r.pending.marks > keep || len(r.pending.cold) < 3 || len(r.pending.blocks) >= runBlocks+keep || r.SpilledBytes() == 0 {
		t.Errorf("%d marks and %d blocks in memory, %d runs, %d bytes on disk", r.pending.marks, len(r.pending.blocks), len(r.pending.cold), r.SpilledBytes())
	}
	if got := r.rowsOf(t); !slices.Equal(got, rows) {
		t.Errorf("%d rows, want the same %d", len(got), len(rows))
	}
	if !bytes.Equal(r.snapshotBytes(), snap) {
		t.Error("where the marks lie shows in the next snapshot")
	}
}

// A snapshot of a large shard yields for minutes, a backup waits for its network and a query for its store. Meanwhile the
// blocks that they have listed are flushed.
func TestWhoHasListedBlocksReadsThemAfterTheyAreStored(t *testing.T) {
	log := entries{}
	r := &rig{tb: t, Machine: newMachine(FeatureLevel, Config{Log: log, Dir: t.TempDir()}), seq: map[string]uint64{}, log: log}
	defer r.Close()
	r.Bound(Memory{DataBytes: 1 << 20, Blocks: 1000, Marks: 4})
	for i := range 50 {
		r.block(message("d1", epoch2026+int64(i)*second, float64(i), 2))
	}
	if err := r.Spill(); err != nil {
		t.Fatal(err)
	}
	var closed atomic.Bool // os.File closes itself then
	runtime.AddCleanup(r.spiller.marks.files[0], func(*struct{}) { closed.Store(true) }, nil)
	func() {
		want, snapshot, listed := r.snapshotBytes(), r.Snapshot(), r.Unflushed().Blocks
		defer snapshot.Release()
		last := r.Progress().Applied
		if err := r.pending.decide(0, last); err != nil {
			t.Fatal(err)
		}
		r.Stored(last)
		if err := r.Spill(); err != nil || r.SpilledBytes() > 0 {
			t.Fatalf("%d bytes are kept on disk: %v", r.SpilledBytes(), err)
		}
		runtime.GC()
		var got bytes.Buffer
		if _, err := snapshot.Write(&got); err != nil || !bytes.Equal(got.Bytes(), want) {
			t.Errorf("snapshot of %d bytes, want the same %d as before the flush: %v", got.Len(), len(want), err)
		}
		rows := 0
		for p := range listed.All() {
			if err := r.Readings(p, new(block.Block), func(*block.Entry, *block.Reading, readings.Mark) { rows++ }); err != nil {
				t.Fatal(err)
			}
		}
		if rows != 100 {
			t.Errorf("%d readings, want 100", rows)
		}
	}()
	for end := time.Now().Add(time.Minute); !closed.Load(); time.Sleep(time.Millisecond) {
		if runtime.GC(); time.Now().After(end) {
			t.Fatal("the file is kept after its last reader has gone")
		}
	}
}

func TestAStoredDecisionLeavesMemory(t *testing.T) {
	var p pending
	if err := p.decide(0, 1); err != nil {
		t.Fatal(err)
	}
	decision := weak.Make(p.decided[0])
	p.stored(1)
	if runtime.GC(); decision.Value() != nil {
		t.Error("it is kept, with an update for each device")
	}
	runtime.KeepAlive(&p)
}
