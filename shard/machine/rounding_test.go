package machine

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// plant sends the messages from..to-1, one a minute, of a device with three sensors, which has a fault now and then, and of
// one with a single sensor. It has whole numbers only, so that it is the same on every CPU.
func plant(r *rig, from, to int) (last readings.Result) {
	for ; from < to; from += 50 {
		var ms []telemetry.Message
		for i := from; i < min(from+50, to); i++ {
			noise := rand.New(rand.NewPCG(uint64(i), 1))
			at := epoch2026 + int64(i)*60*second
			for sensors := 3; sensors > 0; sensors -= 2 {
				m := telemetry.Message{Device: fmt.Sprint("plant-", sensors), Time: at, Received: at + noise.Int64N(50_000)}
				for k := range sensors {
					x := int64(200+i%(20+k)) + noise.Int64N(8)
					if i%400 > 390 {
						x += 300
					}
					m.Readings = append(m.Readings, telemetry.Reading{Sensor: fmt.Sprint("s", k), Value: telemetry.Value{Kind: telemetry.KindDecimal, Mantissa: x, Scale: 1}})
				}
				ms = append(ms, m)
			}
		}
		last = r.block(ms...)
	}
	return last
}

// TestReplicasAgreeAcrossThePackingOfDetectors: whether a replica has applied the whole log, or began from a snapshot before
// or behind the entry that packs, or was writing one at that entry.
func TestReplicasAgreeAcrossThePackingOfDetectors(t *testing.T) {
	r := newRigAt(t, feature.Packed-1)
	plant(r, 0, 395)
	before, open := r.snapshotBytes(), r.Snapshot()
	r.entry(FeatureEntry(feature.Packed))
	behind := r.snapshotBytes()
	if res := plant(r, 370, 395); res.Outcomes == nil || slices.Contains(res.Outcomes, telemetry.Applied) {
		t.Errorf("messages from before the entry, sent again: %v", res.Outcomes)
	}
	plant(r, 395, 500)
	var late bytes.Buffer
	if _, err := open.Write(&late); err != nil || !bytes.Equal(late.Bytes(), before) {
		t.Errorf("a snapshot that was taken before the entry and written behind it differs: %v", err)
	}
	open.Release()
	later := r.snapshotBytes()
	plant(r, 500, 900)
	for name, snap := range map[string][]byte{"before": before, "behind": behind, "later": later} {
		m := restoredOn(t, snap, r.log)
		for index := m.index + 1; index <= r.next; index++ {
			m.apply(index, 1, r.log[index])
		}
		if m.digest() != r.digest() || !slices.Equal(m.rowsOf(t), r.rowsOf(t)) {
			t.Errorf("the replica from the snapshot %s has another state, or other rows", name)
		}
	}
}

// TestRecordedLevelsGiveTheSameState replays logs and compares the state with the snapshot that was taken behind them: at level 5
// by release 8fc0f7b, with which this one may share a shard, and at levels 6, 10, 14 and 19 to 22, on amd64. The files are as in
// TestEarlierLogsAndSnapshotsGiveTheSameState; RECORD_LEVEL=1 writes that of the latest level.
func TestRecordedLevelsGiveTheSameState(t *testing.T) {
	name := func(level uint32) string {
		return filepath.Join("testdata", "earlier", fmt.Sprintf("level%d.zst", level))
	}
	if os.Getenv("RECORD_LEVEL") != "" {
		recordLevel(t, name(FeatureLevel))
	}
	for _, level := range []uint32{feature.Packed - 1, feature.Packed, feature.Scale, feature.Edge, feature.Detection, feature.Version11, feature.Version12, feature.Version13} {
		r, snap := replayRecorded(t, name(level))
		if r.level != level || restoreMachine(t, snap).digest() != r.digest() {
			t.Errorf("level %d: the snapshot and its log give different states", level)
		}
		if level < feature.FastSnapshots && !bytes.Equal(unpacked(t, r.snapshotBytes()), unpacked(t, snap)) {
			t.Errorf("level %d: a snapshot has other bytes than it had", level)
		}
	}
}

func recordLevel(t *testing.T, name string) {
	r := newRigAt(t, 0)
	plant(r, 0, 300)
	r.entry(FeatureEntry(FeatureLevel))
	plant(r, 300, 900)
	part := func(origin string) []byte {
		return encode(t, block.Header{Origin: origin, Epoch: 1, Seq: 1, Shard: 3}, message(origin, epoch2026, 1))
	}
	r.entry(merge(t, part("a"), part("b")))
	b := binary.LittleEndian.AppendUint32(nil, uint32(r.next))
	for i := range r.next {
		b = append(binary.LittleEndian.AppendUint32(b, uint32(len(r.log[i+1]))), r.log[i+1]...)
	}
	z, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, z.EncodeAll(append(b, checkpointOf(t, r.Machine)...), nil), 0o644); err != nil {
		t.Fatal(err)
	}
}
