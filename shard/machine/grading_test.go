package machine

import (
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
)

func TestCriticalAnomalyWaitsForAnOperatorFromLevel21(t *testing.T) {
	for level, waits := range map[uint32]bool{feature.Version11: false, feature.Version12: true} {
		r := newRigAt(t, feature.Version11)
		r.send(fridge("f", 0, 240, 4))
		before := r.snapshotBytes()
		r.entry(FeatureEntry(level))
		r.send(fridge("f", 240, 240.5, 7))
		during := r.snapshotBytes()
		r.send(fridge("f", 240.5, 500, 7))
		list := r.since(240)
		if len(list) != 1 || (list[0].Severity >= 75) != waits || (list[0].Closed == 0) != waits {
			t.Fatalf("level %d: %+v, want one anomaly that is critical and open: %v", level, list, waits)
		}
		r.entry(device.Stamp(anomalies.Normal(list[0].ID), atHour(500)))
		r.send(fridge("f", 500, 600, 7))
		if list = r.since(240); len(list) != 1 || list[0].Closed == 0 || r.anomalies.DepartureBytes() != 0 {
			t.Errorf("level %d: after the acceptance %+v, with %d bytes for faults", level, list, r.anomalies.DepartureBytes())
		}
		wantReplicasAgree(t, r, before, during)
	}
}
