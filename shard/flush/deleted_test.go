package flush

import (
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/machine"
)

// A database that was emptied or restored gets its rows again, and has followed the deletion long ago.
func TestADatabaseGetsNothingAgainOfDeletedDevices(t *testing.T) {
	r := newRig(t)
	at := epoch2026
	r.block(message("gone", at, 1), message("stays", at, 1))
	r.entry(device.Stamp(machine.Delete([]string{"gone"}, true), at+second))
	r.block(message("gone", at+2*second, 2), message("stays", at+2*second, 2))
	for name, shared := range map[string]SharedStore{"files": nil, "database": &downStore{}} {
		b, err := r.flusher(Config{}, nil, shared).batch(nil, 0, r.next, slices.Collect(r.waiting()), bothLanes, nil)
		if err != nil {
			t.Fatal(err)
		}
		var rows []float64
		for _, row := range b.Rows {
			if b.Devices[row.Device] == "gone" {
				rows = append(rows, row.Value)
			}
		}
		want := []float64{1, 2} // all replicas write the same, and take it out afterwards
		if shared != nil {
			want = want[1:]
		}
		if !slices.Equal(rows, want) || len(b.Rows) != len(want)+2 {
			t.Errorf("%s: of the device %v are written, want %v, in %d rows", name, rows, want, len(b.Rows))
		}
	}
}
