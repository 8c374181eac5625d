package machine

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// probes returns the messages of a device whose first three sensors break at the hours 100, 130 and 160. The fourth has blips.
func probes(id string, from, to float64) (ms []telemetry.Message) {
	for t := atHour(from); t < atHour(to); t += fridgeEvery {
		noise := rand.New(rand.NewPCG(uint64(t), 3))
		values := make([]float64, 4)
		for k := range values {
			values[k] = 4 + 0.2*noise.NormFloat64()
			if k < 3 && t >= atHour(float64(100+30*k)) || k == 3 && (t == atHour(190) || t == atHour(213)) {
				values[k] += 50
			}
		}
		ms = append(ms, message(id, t, values...))
	}
	return ms
}

func criticalOf(list []telemetry.Anomaly) []telemetry.Anomaly {
	list = slices.DeleteFunc(list, func(a telemetry.Anomaly) bool { return anomaly.Grade(a.Severity) != "critical" })
	slices.SortFunc(list, func(a, b telemetry.Anomaly) int { return anomalies.NewestFirst(b, a) })
	return list
}

func (r *rig) wantThreeFaults(t *testing.T, closed bool) []telemetry.Anomaly {
	t.Helper()
	list := criticalOf(r.since(100))
	if len(list) != 3 {
		t.Fatalf("got %+v, want three critical anomalies", list)
	}
	for k, a := range list {
		if a.Sensor != sensorNames[k] || (a.Closed != 0) != closed {
			t.Fatalf("the anomaly of fault %d is %+v, want it under its own name, and closed: %v", k, a, closed)
		}
	}
	return list
}

func TestFaultsKeepTheirAnomaliesAcrossAnUpgradeAndAMove(t *testing.T) {
	r := newRigAt(t, feature.Version12)
	r.send(slices.Concat(fridge("other", 0, 1, 4), probes("p", 0, 140)))
	first := criticalOf(r.since(100))[0]
	r.request(anomalies.Acknowledge(first.ID, "ada"))
	before := r.snapshotBytes()
	r.entry(FeatureEntry(feature.Version13))
	unconverted := r.snapshotBytes()
	r.send(probes("p", 140, 195))
	during := r.snapshotBytes()
	r.send(probes("p", 195, 200))
	wantReplicasAgree(t, r, before, unconverted, during)

	moved := newRig(t)
	moved.state = r.blank(r.cfg)
	all := func(string) bool { return true }
	moved.take(r.state, device.Move{Has: func(id string) bool { return id == "p" }, Home: all, Common: true, Sources: 1, Index: r.index})
	moved.next = r.next
	moved.send(probes("p", 200, 220))
	list := moved.wantThreeFaults(t, false)
	if list[0].ID != first.ID || list[0].AckedBy != "ada" {
		t.Errorf("the first fault is %+v, want %s with its acknowledgement", list[0], first.ID)
	}
	blips := slices.DeleteFunc(moved.since(190), func(a telemetry.Anomaly) bool {
		return a.Sensor != sensorNames[3] || a.EndReason != telemetry.EndRecovered
	})
	if len(blips) != 2 {
		t.Errorf("the blips are %+v, want two that have recovered", blips)
	}
	moved.request(anomalies.Normal(list[1].ID))
	moved.send(probes("p", 220, 230))
	dev, _ := moved.devices.Find("p")
	if open := criticalOf(moved.anomalies.Open(dev)); len(open) != 2 || open[0].ID != list[0].ID || open[1].ID != list[2].ID {
		t.Errorf("after the second fault was accepted, %+v are open; want the first and the third", open)
	}
	moved.anomalies.Forget(device.At{Index: moved.index, Now: atHour(230), Level: feature.Version13}, "p", false)
	moved.wantThreeFaults(t, true)
}

func TestSteadyFaultsEndWithoutRecoveryAfterTheSetTime(t *testing.T) {
	for _, set := range []bool{false, true} {
		r := newRig(t)
		if set {
			r.request(anomalies.EndAfter(anomaly.EndAfterMin))
			r.request(anomalies.Target(1)) // must keep it
		}
		r.send(probes("p", 0, 165))
		during := r.snapshotBytes()
		r.send(probes("p", 165, 250))
		for _, a := range r.wantThreeFaults(t, set) {
			if set && a.EndReason != telemetry.EndNewNormal {
				t.Errorf("%s ends as %q", a.Sensor, a.EndReason)
			}
		}
		wantReplicasAgree(t, r, during)
	}
}

func TestBacklogHasAnAnomalyForEachFault(t *testing.T) {
	r := newRig(t)
	r.send(probes("p", 0, 99))
	live := probes("p", 300, 340)
	r.send(live[:1])
	_, snapshots := r.drain(t, probes("p", 99, 220), live[1:], 1)
	past := slices.DeleteFunc(criticalOf(r.since(100)), func(a telemetry.Anomaly) bool { return !a.Past() })
	if len(past) != 3 || past[0].Sensor != sensorNames[0] || past[1].Sensor != sensorNames[1] || past[2].Sensor != sensorNames[2] {
		t.Errorf("got %+v, want a past anomaly for each fault", past)
	}
	wantReplicasAgree(t, r, snapshots[len(snapshots)*2/3])
}
