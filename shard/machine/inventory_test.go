package machine

import (
	"fmt"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/query/promql/pushdown"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestVolatileAttributesAreRecognizedAndSurviveASnapshot(t *testing.T) {
	r, at := newRigAt(t, feature.Analytics-1), int64(0)
	send := func(values ...string) {
		for _, v := range values {
			at++
			m := message("d1", epoch2026+at*second, 1)
			m.Attributes = []telemetry.Attribute{{Key: "model", Value: "x1"}, {Key: "request", Value: v}}
			r.block(m)
		}
	}
	want := func(when string, volatile bool) {
		t.Helper()
		for _, m := range []*Machine{r.Machine, restoreMachine(t, r.snapshotBytes())} {
			if got := m.FindDevice(nil, "d1")[0].Attributes; got[0].Volatile || got[1].Volatile != volatile {
				t.Errorf("%s: got %+v, want request to be volatile: %v", when, got, volatile)
			}
		}
	}
	send("a", "b", "c", "d", "e")
	want("below the feature level", false)
	r.entry(FeatureEntry(feature.Analytics))
	send("f", "g")
	want("after two changes", false)
	send("h")
	want("after three changes", true)
	send("h", "h")
	want("after repeats", false)
}

func TestScanDevicesVisitsEachDeviceOnce(t *testing.T) {
	r := newRig(t)
	const devices = inventoryAtOnce
	for i := range devices {
		r.block(message(fmt.Sprint("d", i), epoch2026, float64(i)))
	}
	r.remove(epoch2026+second, true, "d7")
	seen, calls := map[string]int{}, 0
	var buf []pushdown.Device
	for cursor := uint32(0); calls == 0 || cursor != 0; calls++ {
		buf, cursor = r.ScanDevices(buf, cursor)
		for _, d := range buf {
			if seen[d.ID]++; seen[d.ID] > 1 || len(d.Sensors) != 1 || fmt.Sprint("d", d.Sensors[0].Value) != d.ID {
				t.Fatalf("visit %d of %+v", seen[d.ID], d)
			}
		}
	}
	if len(seen) != devices-1 || seen["d7"] > 0 || calls < 2 {
		t.Errorf("%d devices in %d calls, d7 %d times", len(seen), calls, seen["d7"])
	}
}
