package machine

import (
	"bytes"
	"math"
	"reflect"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/quarantine"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

func FuzzDecodeResultStopsAtHostileBytes(f *testing.F) {
	f.Add((&readings.Result{Status: readings.StatusApplied, Index: 9, Outcomes: []telemetry.Outcome{1, 2, 3}}).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		r := wire.NewReader(b)
		res := readings.DecodeResult(r)
		if r.Err() != nil {
			return
		}
		again := wire.NewReader(res.Append(nil))
		if got := readings.DecodeResult(again); !reflect.DeepEqual(got, res) {
			t.Fatalf("encoded again: %+v, want %+v", got, res)
		}
	})
}

func seedMachine(tb tester) *rig {
	r := newRig(tb)
	m := message("d1", epoch2026, 1, 2)
	m.Attributes = []telemetry.Attribute{{Key: "fw", Value: "1"}}
	r.block(m, telemetry.Message{Device: "d1", Received: epoch2026, Reason: "bad", Topic: "t", Payload: []byte("x"), Dup: telemetry.DupKey{3}})
	r.entry(FlushEntry{From: 0, To: 1}.Encode())
	r.block(message("d2", epoch2026, 1, 2))
	return r
}

// FuzzRestoredMachineWorks changes a snapshot's sections anywhere (a disk's checksum would
// notice; a peer's mistake would not): restore refuses it or gives a machine
// that applies, answers and takes snapshots without falling over.
func FuzzRestoredMachineWorks(f *testing.F) {
	timed := seedMachine(f)
	timed.entry(FeatureEntry(FeatureLevel))
	snaps := [][]byte{unpacked(f, seedMachine(f).snapshotBytes()), unpacked(f, timed.snapshotBytes())}
	for _, at := range []int{20, 40, 90, 150, 400, len(snaps[0]) - 30} {
		f.Add(at, byte(0x41), 0)
	}
	f.Add(60, byte(0xff), 5)
	next := encode(f, block.Header{Origin: "n9.00000001", Epoch: 1, Seq: 1, Shard: 3}, message("d1", epoch2026+1, 5, 6), message("d9", epoch2026, 1))
	f.Fuzz(func(t *testing.T, at int, change byte, cut int) {
		for _, snap := range snaps {
			b := bytes.Clone(snap)
			if at < 0 || at >= len(b) || cut < 0 || cut > len(b) {
				continue
			}
			b[at] ^= change
			useRestored(b[:len(b)-cut], next)
		}
	})
}

// useRestored does with a machine what nodes do, if the sections make one.
func useRestored(b, next []byte) {
	m := machineOn(nowhere{})
	in := bytes.NewReader(b)
	if m.restoreParts(in) != nil || m.restorePending(in, nowhere{}, func() {}) != nil {
		return
	}
	m.apply(m.index+1, m.term, next)
	m.apply(m.index+1, m.term, FlushEntry{From: m.pending.watermarks.To[0], To: m.index}.Encode())
	devices{m.state}.list(&m.mu, &DeviceQuery{Limit: 10, Tell: TellAll}, &selection{})
	var pending block.Block
	for p := range m.Blocks(0, math.MaxUint64).All() {
		_ = m.Read(p, &pending, func(*block.Entry, *block.Reading, readings.Mark) {}, func(telemetry.Lane, telemetry.Change) {}) // an error is fine, a panic is not
	}
	_ = m.digest()
}

// FuzzApplyNeverFallsOver gives any bytes to the state machine as an entry.
func FuzzApplyNeverFallsOver(f *testing.F) {
	f.Add(TimeEntry(5, 0))
	f.Add(FlushEntry{From: 0, To: 1}.Encode())
	f.Add(FlushedEntry(telemetry.LaneLive, 1, telemetry.Gap{}))
	f.Add(FlushedEntry(telemetry.LaneLate, 1, telemetry.Gap{}))
	f.Add(FlushedKnownEntry(telemetry.LaneLate, 1, telemetry.Gap{}, 3))
	f.Add(FlushEntry{To: 1, Known: RowNumbers{{0, 2}}}.Encode())
	f.Add(FlushedEntry(telemetry.LaneLive, 3, telemetry.Gap{From: 1, To: 2}))
	f.Add(device.Stamp(quarantine.Remove(1, 2), 5))
	f.Add(encode(f, block.Header{Origin: "n0.00000001", Epoch: 1, Seq: 2, Shard: 3}, message("d1", epoch2026, 1, 2)))
	f.Fuzz(func(t *testing.T, entry []byte) {
		a, b := seedMachine(t), seedMachine(t)
		a.entry(entry)
		b.entry(entry)
		if a.digest() != b.digest() {
			t.Fatal("two machines disagree about an entry")
		}
		restoreMachine(t, a.snapshotBytes())
	})
}
