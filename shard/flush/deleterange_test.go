package flush

import (
	"math"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/blocktest"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/query"
	"github.com/sluice-iot/sluice/telemetry"
)

func deleteTemperatures() []byte {
	return device.Stamp(machine.DeleteRange(&telemetry.RangeDeletion{Device: "pump", Sensor: "temperature", From: math.MinInt64, To: math.MaxInt64}, nil), epoch2026)
}

// The second import is identical, even in its receive times.
func TestDeletedRowsAreNoOriginalsOfDuplicates(t *testing.T) {
	var ms []telemetry.Message
	for i := range int64(150) { // more than the window keeps
		ms = append(ms, message("pump", epoch2026+i*second, float64(i), 40))
	}
	for _, flushed := range []bool{false, true} {
		c := newTrio(t)
		if c.send(ms); flushed {
			c.flush(0, true)
		}
		c.restart(1, 1)
		c.entry(deleteTemperatures())
		c.send(ms)
		c.restart(2, 2)
		c.flush(1, true)
		for i, r := range c.replicas {
			c.write(r)
			points, err := query.New(3, r.Machine, r.files, nil).Readings(t.Context(), blocktest.All("pump"))
			if err != nil {
				t.Fatal(err)
			}
			before := r.files.Usage().Rows
			if err := r.files.DeleteRanges(t.Context(), 3, r.RangeDeletions(0, c.next)); err != nil {
				t.Fatal(err)
			}
			if after := r.files.Usage().Rows; len(points) != 300 || before != 450 || after != 300 {
				t.Errorf("flushed %v, replica %d: %d readings, %d rows, then %d; want 300, 450, 300", flushed, i, len(points), before, after)
			}
			if !slices.Equal(r.files.Segments(3), c.replicas[0].files.Segments(3)) {
				t.Errorf("flushed %v: the files of replica %d differ", flushed, i)
			}
		}
	}
}

func TestDatabaseBatchesOmitDeletedRanges(t *testing.T) {
	r := newRig(t)
	r.block(message("pump", epoch2026, 1))
	r.entry(deleteTemperatures())
	r.block(message("pump", epoch2026, 2))
	b, err := r.flusher(Config{}, nil, &downStore{}).gather(&lane{}, span{to: r.next})
	if err != nil || len(b.Rows) != 1 || b.Rows[0].Value != 2 || len(b.Deleted["pump"]) != 1 {
		t.Fatalf("got %+v, %v; want the correction and the deletion", b, err)
	}
}
