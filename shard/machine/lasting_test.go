package machine

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

const fridgeEvery = 300 * second

func atHour(h float64) int64 { return epoch2026 + int64(h*3600*second) }

// fridge is the messages of a device from one hour to another, around a level.
func fridge(id string, from, to, level float64) (ms []telemetry.Message) {
	for t := atHour(from); t < atHour(to); t += fridgeEvery {
		noise := rand.New(rand.NewPCG(uint64(t), 3))
		ms = append(ms, message(id, t, level+0.2*noise.NormFloat64(), 50+noise.NormFloat64()))
	}
	return ms
}

func (r *rig) send(ms []telemetry.Message) {
	for part := range slices.Chunk(ms, 50) {
		r.block(part...)
	}
}

// since lists the anomalies that have opened from an hour on, oldest first.
func (r *rig) since(hour float64) []telemetry.Anomaly {
	list := r.listed(anomalies.Filter{From: atHour(hour), To: math.MaxInt64, Limit: 100})
	slices.Reverse(list)
	return list
}

func newLastingRig(t *testing.T) *rig {
	r := newRig(t)
	return r
}

// wantReplicasAgree lets replicas begin from each snapshot and apply the rest of the log.
func wantReplicasAgree(t *testing.T, r *rig, snapshots ...[]byte) {
	t.Helper()
	for i, snap := range snapshots {
		m := restoredOn(t, snap, r.log)
		for index := m.index + 1; index <= r.next; index++ {
			m.apply(index, 1, r.log[index])
		}
		if m.digest() != r.digest() {
			t.Errorf("the replica from snapshot %d has another state", i)
		}
	}
}

func TestLastingFaultStaysOpenFromLevel13AndKeepsWhatWasLearned(t *testing.T) {
	for level, wantOpen := range map[uint32]bool{feature.Prediction - 1: false, feature.Prediction: true} {
		r := newRigAt(t, feature.Prediction-1)
		r.send(fridge("f", 0, 100, 4))
		before := r.snapshotBytes()
		r.entry(FeatureEntry(level))
		r.send(fridge("f", 100, 106, 24)) // at once: there is no second warm-up
		during, open := r.snapshotBytes(), r.Snapshot()
		r.send(fridge("f", 106, 148, 24))
		var late bytes.Buffer
		if _, err := open.Write(&late); err != nil || !bytes.Equal(late.Bytes(), during) {
			t.Errorf("level %d: a snapshot that is written later differs: %v", level, err)
		}
		open.Release()
		list := r.since(100)
		if len(list) == 0 || list[0].Opened != atHour(100) || (list[0].Closed == 0) != wantOpen {
			t.Fatalf("level %d: anomalies %+v, want one from hour 100 that is open: %v", level, list, wantOpen)
		}
		if _, detail := list[0].Description(); strings.HasPrefix(detail, "reading is 2") != wantOpen {
			t.Errorf("level %d: detail %q", level, detail)
		}
		r.send(fridge("f", 148, 160, 4))
		if list = r.since(100); wantOpen && (len(list) != 1 || list[0].Closed < atHour(148)) {
			t.Errorf("after the fault: %+v, want one closed anomaly", list)
		}
		wantReplicasAgree(t, r, before, during)
	}
}

func TestShardAndMonitorRaiseTheSameAnomalies(t *testing.T) {
	r := newRigAt(t, feature.Prediction)
	wantAnomaliesOfMonitor(t, r, testDetector().Level13())
	r = newRigAt(t, feature.Edge)
	wantAnomaliesOfMonitor(t, r, testDetector().Level18())
	r = newRigAt(t, feature.Detection)
	wantAnomaliesOfMonitor(t, r, testDetector().Level19())
	r = newRigAt(t, feature.Version11)
	wantAnomaliesOfMonitor(t, r, testDetector().Level20())
	r = newLastingRig(t)
	wantAnomaliesOfMonitor(t, r, testDetector())
}

func wantAnomaliesOfMonitor(t *testing.T, r *rig, detector *anomaly.Detector) {
	t.Helper()
	ms := fridge("f", 0, 240, 4)
	for h := 0.0; h < 72; h++ { // too slowly for single readings
		ms = append(ms, fridge("f", 240+h, 241+h, 4+h/250)...)
	}
	r.send(ms[:3000])
	snap := r.snapshotBytes()
	r.send(ms[3000:])
	var m anomaly.Monitor
	var row anomaly.Row
	var want []int64
	for _, x := range ms {
		message := []anomaly.Reading{{Sensor: 0, Value: x.Readings[0].Value.Float64()}, {Sensor: 1, Value: x.Readings[1].Value.Float64()}}
		if m.Step(detector, &row, x.Time, message).Alert == anomaly.Opened {
			want = append(want, x.Time)
		}
	}
	var got []int64
	list := r.since(0)
	for _, a := range list {
		got = append(got, a.Opened)
	}
	if !slices.Equal(got, want) || len(got) == 0 || list[len(list)-1].Cause != "drift" || list[len(list)-1].Closed != 0 {
		t.Errorf("anomalies %+v, want them at %v and an open drift", list, want)
	}
	wantReplicasAgree(t, r, snap)
}

func TestOperatorAcceptsANewLevel(t *testing.T) {
	r := newLastingRig(t)
	r.send(slices.Concat(fridge("f", 0, 100, 4), fridge("f", 100, 130, 9)))
	if answer := r.request(anomalies.Normal(r.since(100)[0].ID)); !done(answer) {
		t.Fatal(answer)
	}
	r.send(fridge("f", 130, 300, 9))
	list := slices.DeleteFunc(r.since(100), func(a telemetry.Anomaly) bool { return a.Sensor != sensorNames[0] })
	if len(list) != 1 || list[0].Closed == 0 {
		t.Fatalf("anomalies %+v, want only the accepted one", list)
	}
	r.send(fridge("f", 300, 312, 24))
	if list := r.since(300); len(list) != 1 || list[0].Closed != 0 {
		t.Errorf("anomalies %+v, want an open one for the next fault", list)
	}
}

func TestFaultThatOutlastsAMaintenanceIsRaised(t *testing.T) {
	r := newLastingRig(t)
	r.send(fridge("f", 0, 100, 4))
	r.request(anomalies.Maintain("f", atHour(110)))
	r.send(fridge("f", 100, 120, 24))
	if list := r.since(100); len(list) != 1 || list[0].Opened != atHour(110) || list[0].Closed != 0 {
		t.Errorf("anomalies %+v, want one that is open since the end of the maintenance", list)
	}
}

func TestGroupStaysOpenWhileTheFaultsOfItsDevicesLast(t *testing.T) {
	r := newRigAt(t, feature.Prediction) // later levels raise an alert for every device
	fleet := func(from, to, level float64) {
		var ms []telemetry.Message
		for i := range 12 {
			for _, m := range fridge(fmt.Sprint("f", i), from, to, level) {
				m.Attributes = []telemetry.Attribute{{Key: "model", Value: "cold"}}
				ms = append(ms, m)
			}
		}
		slices.SortStableFunc(ms, func(a, b telemetry.Message) int { return int(a.Time - b.Time) })
		r.send(ms)
	}
	fleet(0, 30, 4)
	fleet(30, 40, 24)
	snap := r.snapshotBytes()
	if parts := r.anomalies.Parts(); len(parts) != 1 || parts[0].Finding.Closed != 0 {
		t.Fatalf("parts %+v, want an open one", parts)
	}
	fleet(40, 50, 4)
	if parts := r.anomalies.Parts(); len(parts) != 1 || parts[0].Finding.Closed < atHour(40) {
		t.Errorf("parts %+v, want one that has closed after the fault", parts)
	}
	wantReplicasAgree(t, r, snap)
}

func TestBacklogRaisesPastAnomaliesInEitherOrder(t *testing.T) {
	for _, newestFirst := range []bool{false, true} {
		r := newLastingRig(t)
		r.send(slices.Concat(fridge("f", 0, 100, 4), fridge("f", 124, 124.1, 4)))
		backlog := slices.Concat(fridge("f", 100, 108, 4), fridge("f", 108, 112, 24), fridge("f", 112, 124, 4))
		for i := range backlog {
			backlog[i].Received = atHour(124.1)
		}
		if newestFirst {
			slices.Reverse(backlog)
		}
		r.anomalies.TakeEvents()
		r.send(backlog[:130])
		during, open := r.snapshotBytes(), r.Snapshot()
		r.send(slices.Concat(backlog[130:], fridge("f", 124.15, 124.2, 4)))
		var late bytes.Buffer
		if _, err := open.Write(&late); err != nil || !bytes.Equal(late.Bytes(), during) {
			t.Errorf("a snapshot that is written later differs: %v", err)
		}
		open.Release()
		list := r.since(100)
		if len(list) != 1 || !list[0].Past() || list[0].Opened > atHour(108) || list[0].Closed < atHour(111.9) || list[0].Value < 20 {
			t.Fatalf("newest first %v: anomalies %+v, want a past one from hour 108 to 112", newestFirst, list)
		}
		if e := r.anomalies.TakeEvents(); len(e) == 0 || e[0].For&anomalies.Receivers == 0 || len(r.device("f").Open) != 0 {
			t.Errorf("events %+v, want them for receivers, and nothing open now", e)
		}
		wantReplicasAgree(t, r, during)
	}
}

func TestPastAnomalyEndsWithItsBacklog(t *testing.T) {
	r := newLastingRig(t)
	r.send(slices.Concat(fridge("f", 0, 100, 4), fridge("f", 110, 110.05, 4)))
	backlog := slices.Concat(fridge("f", 100, 105, 4), fridge("f", 105, 110, 24))
	for i := range backlog {
		backlog[i].Received = atHour(110.1)
	}
	r.send(backlog)
	if r.anomalies.Due(atHour(110.15), 0) || !r.anomalies.Due(atHour(110.2), 0) {
		t.Error("the backlog is not due five minutes after its last message")
	}
	r.entry(TimeEntry(atHour(110.2), 0))
	if list := r.since(100); len(list) != 1 || list[0].Closed != atHour(110)-fridgeEvery || r.anomalies.Due(atHour(111), 0) {
		t.Errorf("anomalies %+v, want one that ends with the last reading of the backlog", list)
	}
}

// What a shard takes of another when their number changes.
func TestLastingFaultAndBacklogMoveWithTheirDevice(t *testing.T) {
	r := newLastingRig(t)
	late := func(from, to, level float64) []telemetry.Message {
		ms := fridge("f", from, to, level)
		for i := range ms {
			ms[i].Received = atHour(120)
		}
		return ms
	}
	r.send(slices.Concat(fridge("other", 0, 1, 4), fridge("f", 0, 100, 4), fridge("f", 110, 120, 24), late(100, 103, 4), late(103, 106, 30)))
	moved := newLastingRig(t)
	moved.state = r.blank(r.cfg)
	moved.take(r.state, device.Move{Has: func(id string) bool { return id == "f" }, Home: func(string) bool { return true }, Common: true, Sources: 1, Index: r.index})
	moved.next = r.next
	for _, ms := range [][]telemetry.Message{late(106, 110, 4), fridge("f", 120, 140, 24), fridge("f", 140, 150, 4)} {
		r.send(ms)
		moved.send(ms)
		if got, want := moved.since(100), r.since(100); len(want) != 2 || !slices.Equal(got, want) {
			t.Fatalf("the other shard has %+v, want two: %+v", got, want)
		}
	}
}
