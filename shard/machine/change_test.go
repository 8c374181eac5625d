package machine

import (
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// TestDatabaseTakesOverWhatFilesHadToWrite: a cluster goes over from the embedded store to a
// database while a replica has not written all that was decided. The database has it then,
// and the snapshots that follow can be read.
func TestDatabaseTakesOverWhatFilesHadToWrite(t *testing.T) {
	for name, gap := range map[string]telemetry.Gap{"without a gap": {}, "with a gap": {From: 3, To: 5}} {
		t.Run(name, func(t *testing.T) {
			p := pending{retain: true}
			for i := range uint64(7) {
				p.add(&Block{index: i + 1, messages: [2]uint32{1, 0}, rows: [2]uint32{2, 0}})
			}
			for _, to := range []uint64{2, 3} {
				if err := p.decide(p.watermarks.To[0], to); err != nil {
					t.Fatal(err)
				}
			}
			p.stored(2)
			want := uint64(4)
			if gap.Open() {
				want = 2
			}
			if n, err := p.flushed(telemetry.LaneLive, 7, gap); err != nil || n != want {
				t.Fatalf("%d messages are new in the database, want %d: %v", n, want, err)
			}
			if len(p.decided) > 0 || p.durable != p.watermarks.Low() {
				t.Errorf("%d ranges wait for files, durable is %d of %d", len(p.decided), p.durable, p.watermarks.Low())
			}
			var again pending
			if err := again.decode(wire.NewReader(headOf(t, p.head()))); err != nil {
				t.Errorf("read the snapshot: %v", err)
			}
		})
	}
}
