package machine

import (
	"bytes"
	"fmt"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"github.com/sluice-iot/sluice/shard/device/quarantine"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// TestSnapshotStaysAsItWasTakenWhileTheShardGoesOn takes snapshots at random
// places, goes on, and writes them later: each must be what it would have been
// at once.
func TestSnapshotStaysAsItWasTakenWhileTheShardGoesOn(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		type taken struct {
			snap *Snapshot
			want []byte
		}
		r := newRig(t)
		at := epoch2026
		var open []taken
		settle := func() {
			for _, s := range open {
				var b bytes.Buffer
				if _, err := s.snap.Write(&b); err != nil {
					t.Fatal(err)
				}
				s.snap.Release()
				if !bytes.Equal(b.Bytes(), s.want) {
					t.Fatalf("a snapshot of %d bytes changed while the shard went on", len(s.want))
				}
			}
			open = nil
		}
		for n := range rapid.IntRange(1, 60).Draw(t, "entries") {
			switch rapid.IntRange(0, 9).Draw(t, "entry") {
			case 0:
				want := r.snapshotBytes()
				open = append(open, taken{r.Snapshot(), want})
			case 1:
				settle()
			case 2:
				r.put(putOf(byte(n), rapid.SampledFrom([]string{"a", "b", "new"}).Draw(t, "device"), fmt.Sprint(n)))
			case 3:
				r.entry(FlushEntry{From: r.pending.watermarks.To[0], To: r.pending.last()}.Encode())
			case 4:
				r.request(quarantine.Remove(rapid.Uint64Range(0, 9).Draw(t, "id")))
			default:
				r.block(storm(t, &at)...)
			}
		}
		settle()
		if r.devices.Devices.Shared() || r.devices.Series.Shared() {
			t.Fatal("views are left")
		}
	})
}

// TestSnapshotIsWrittenBesideApply goes on while snapshots are written: windows
// that move, chunks that fill, new devices, and a restore under way.
func TestSnapshotIsWrittenBesideApply(t *testing.T) {
	r := newRig(t)
	r.cfg.Log = nowhere{} // a restore is a leader's
	var messages []telemetry.Message
	for i := range 40_000 {
		m := section3(i%100+i/400, i)
		m.Attributes[1].Value = fmt.Sprint(i % 7)
		messages = append(messages, m)
	}
	var writing sync.WaitGroup
	for seq := 1; len(messages) > 0; seq++ {
		n := min(len(messages), 100)
		data := encode(t, block.Header{Origin: "n0.00000001", Epoch: 1, Seq: uint64(seq), Shard: 3}, messages[:n]...)
		messages = messages[n:]
		r.mu.Lock()
		r.entry(data)
		r.mu.Unlock()
		if seq%10 == 0 {
			want, s := r.snapshotBytes(), r.Snapshot()
			writing.Go(func() {
				var b bytes.Buffer
				if _, err := s.Write(&b); err != nil || !bytes.Equal(b.Bytes(), want) {
					t.Errorf("snapshot %d: %v, %d bytes are not the %d that it had at once", seq, err, b.Len(), len(want))
				}
				s.Release()
			})
		}
		if seq == 200 {
			r.mu.Lock()
			_, _ = r.pending.flushed(telemetry.LaneLive, r.pending.last(), telemetry.Gap{})
			r.mu.Unlock()
			if _, err := r.Restore(bytes.NewReader(r.snapshotBytes()), func(uint64) {}); err != nil {
				t.Fatal(err)
			}
		}
	}
	writing.Wait()
	if r.devices.Devices.Shared() {
		t.Fatal("views are left")
	}
	restoreMachine(t, r.snapshotBytes())
}
