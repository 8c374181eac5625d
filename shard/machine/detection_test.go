package machine

import (
	"bytes"
	"math"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestLevel19KeepsOpenAnomaliesAndNeedsNoWarmUp(t *testing.T) {
	r := newRigAt(t, feature.Detection-1)
	r.send(slices.Concat(fridge("a", 0, 100, 4), fridge("a", 100, 110, 24), fridge("b", 0, 110, 4)))
	before, open := r.snapshotBytes(), r.Snapshot()
	r.entry(FeatureEntry(feature.Detection))
	r.send(slices.Concat(fridge("a", 110, 120, 24), fridge("b", 110, 120, 24)))
	var late bytes.Buffer
	if _, err := open.Write(&late); err != nil || !bytes.Equal(late.Bytes(), before) {
		t.Errorf("a snapshot that is written after the conversion differs: %v", err)
	}
	open.Release()
	during := r.snapshotBytes()
	r.send(slices.Concat(fridge("a", 120, 150, 4), fridge("b", 120, 150, 4)))
	list := r.since(100)
	if len(list) != 2 || list[1].Opened != atHour(110) || min(list[0].Closed, list[1].Closed) < atHour(120) {
		t.Errorf("got %+v, want one anomaly of each device that closes after hour 120", list)
	}
	wantReplicasAgree(t, r, before, during)
}

func TestSharedAnomalyIsHiddenUntilItGetsWorse(t *testing.T) {
	r := newRig(t)
	r.request(anomalies.SetSensorSettings(map[string]anomalies.SensorSetting{sensorNames[0]: {MinChange: 5, Compared: true}}))
	r.send(slices.Concat(fridge("small", 0, 100, 4), fridge("small", 100, 104, 8), fridge("f", 0, 100, 4), fridge("f", 100, 104, 12)))
	snapshot := r.snapshotBytes()
	pending := r.listed(anomalies.Filter{PendingBefore: math.MaxInt64, Limit: 10})
	if len(pending) != 1 || pending[0].Device != "f" {
		t.Fatalf("pending: %+v, want only the change above the minimum", pending)
	}
	pending[0].Wave = "event"
	r.request(anomalies.Settle(pending))
	r.send(fridge("f", 104, 108, 12))
	if list := r.since(100); len(list) != 0 {
		t.Errorf("listed after it was settled: %+v", list)
	}
	for h := range 10 {
		r.send(fridge("f", float64(108+h), float64(109+h), float64(14+2*h)))
	}
	if list := r.since(100); len(list) != 1 || list[0].Closed != 0 {
		t.Errorf("after it has tripled: %+v, want one open anomaly", list)
	}
	wantReplicasAgree(t, r, snapshot)
}

func TestCandidatesAreReplicatedAndAnomaliesSayWhyTheyEndFromLevel20(t *testing.T) {
	for level, want := range map[uint32][]telemetry.EndReason{
		feature.Detection: {"", ""},
		feature.Version11: {telemetry.EndNewNormal, telemetry.EndRecovered},
	} {
		r := newRigAt(t, feature.Detection)
		r.send(slices.Concat(fridge("a", 0, 100, 4), fridge("a", 100, 110, 24), fridge("b", 0, 110, 4)))
		before := r.snapshotBytes()
		r.entry(FeatureEntry(level))
		r.send(slices.Concat(fridge("a", 110, 150, 24), fridge("b", 110, 150, 24)))
		during := r.snapshotBytes()
		open := r.Snapshot()
		r.send(slices.Concat(fridge("a", 150, 300, 24), fridge("b", 150, 160, 4)))
		var late bytes.Buffer
		if _, err := open.Write(&late); err != nil || !bytes.Equal(late.Bytes(), during) {
			t.Errorf("level %d: a snapshot that is written later differs: %v", level, err)
		}
		open.Release()
		var got []telemetry.EndReason
		for _, a := range r.since(100) {
			got = append(got, a.EndReason)
		}
		if !slices.Equal(got, want) {
			t.Errorf("level %d: the ends are %q, want %q", level, got, want)
		}
		wantReplicasAgree(t, r, before, during)
	}
}

func TestCandidateFollowsItsDeviceToAnotherShard(t *testing.T) {
	cycle := func(from, to float64) (ms []telemetry.Message) {
		for h := from; h < to; h++ {
			ms = append(ms, fridge("f", h, h+1, 40+25*math.Sin(h*math.Pi/12))...)
		}
		return ms
	}
	r := newRig(t)
	r.send(slices.Concat(fridge("other", 0, 1, 4), fridge("f", 0, 100, 4), cycle(100, 267)))
	moved := newRig(t)
	moved.state = r.blank(r.cfg)
	all := func(string) bool { return true }
	moved.take(r.state, device.Move{Has: func(id string) bool { return id == "f" }, Home: all, Common: true, Sources: 1, Index: r.index})
	moved.next = r.next
	moved.entry(device.Stamp(anomalies.Normal(moved.since(100)[0].ID), atHour(267)))
	moved.send(cycle(267, 400))
	if list := moved.since(100); len(list) != 1 || list[0].EndReason != telemetry.EndNewNormal {
		t.Errorf("got %+v, want one anomaly that ends with the new normal", list)
	}
}
