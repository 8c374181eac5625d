package machine

import (
	"fmt"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// drain sends a backlog in batches of two hours. Before each one, it sends the next few live messages.
// It returns the remaining live messages and some snapshots.
func (r *rig) drain(t *testing.T, backlog, live []telemetry.Message, livePerBatch int) (rest []telemetry.Message, snapshots [][]byte) {
	t.Helper()
	for i, batch := range slices.Collect(slices.Chunk(backlog, 24)) {
		now := live[livePerBatch-1].Received
		r.entry(TimeEntry(now, 0))
		if r.anomalies.Due(now, 0) {
			t.Fatalf("batch %d: a timer is still due after its entry", i)
		}
		if i%7 == 0 {
			snapshots = append(snapshots, r.snapshotBytes())
		}
		r.send(live[:livePerBatch])
		live = live[livePerBatch:]
		for k := range batch {
			batch[k].Received = now + 60*second
		}
		r.send(batch)
	}
	return live, snapshots
}

// past lists the past anomalies of the first sensor.
func (r *rig) past() []telemetry.Anomaly {
	return slices.DeleteFunc(r.since(0), func(a telemetry.Anomaly) bool { return !a.Past() || a.Sensor != sensorNames[0] })
}

func newBacklogRig(t *testing.T, hours float64) *rig {
	r := newRig(t)
	r.send(fridge("f", 0, hours, 4))
	return r
}

func TestInterleavedBacklogsRaiseEachFaultOnce(t *testing.T) {
	for _, livePerBatch := range []int{1, 4} { // the backlog stays active, or pauses after each batch
		t.Run(fmt.Sprint(livePerBatch), func(t *testing.T) {
			r := newBacklogRig(t, 100)
			for i, h := range []float64{100, 190} {
				backlog := slices.Concat(fridge("f", h, h+21, 4), fridge("f", h+21, h+45, 24), fridge("f", h+45, h+72, 4))
				rest, snapshots := r.drain(t, backlog, fridge("f", h+72, h+90, 4), livePerBatch)
				r.send(rest)
				list := r.past()
				if len(list) != i+1 || list[i].Opened != atHour(h+21) || list[i].Closed < atHour(h+45) || list[i].Closed > atHour(h+52) {
					t.Fatalf("outage %d: anomalies %+v, want one more, from hour %v to %v", i, list, h+21, h+45)
				}
				told := map[anomaly.Transition]int{}
				for _, e := range r.anomalies.TakeEvents() {
					if e.ID == list[i].ID && e.For&anomalies.Receivers != 0 {
						told[e.Transition]++
					}
				}
				if told[anomaly.Opened] != 1 || told[anomaly.Closed] != 1 {
					t.Errorf("outage %d: events %v, want one opening and one closing", i, told)
				}
				wantReplicasAgree(t, r, snapshots...)
			}
		})
	}
}

func TestSlowFaultIsFoundAcrossThePausesOfABacklog(t *testing.T) {
	r := newBacklogRig(t, 240)
	var backlog []telemetry.Message
	for h := 0.0; h < 120; h++ {
		backlog = append(backlog, fridge("f", 240+h, 241+h, 4+h/250)...)
	}
	r.drain(t, backlog, fridge("f", 360, 380, 4), 3)
	r.entry(TimeEntry(atHour(380), 0))
	if list := r.past(); len(list) != 1 || list[0].Closed != atHour(360)-fridgeEvery {
		t.Errorf("anomalies %+v, want one that lasts to the end of the backlog", list)
	}
	if r.anomalies.Due(atHour(398), 0) || !r.anomalies.Due(atHour(400), 0) {
		t.Error("the paused backlog does not expire after a day")
	}
}

func TestBacklogDoesNotRepeatAFaultFromBeforeTheOutage(t *testing.T) {
	r := newBacklogRig(t, 100)
	r.send(fridge("f", 100, 110, 24))
	r.drain(t, fridge("f", 110, 134, 24), fridge("f", 134, 140, 24), 1)
	if list := r.since(100); len(list) != 1 || list[0].Past() || list[0].Closed != 0 {
		t.Errorf("anomalies %+v, want only the open one", list)
	}
}

func TestSpikeBeforeAnOutageDoesNotHideTheBacklog(t *testing.T) {
	r := newBacklogRig(t, 100)
	r.send(slices.Concat(fridge("f", 100, 100.05, 9), fridge("f", 124, 130, 4)))
	r.drain(t, slices.Concat(fridge("f", 100.25, 110, 4), fridge("f", 110, 124, 24)), fridge("f", 130, 140, 4), 1)
	if list := r.past(); len(list) != 1 || list[0].Opened != atHour(110) {
		t.Errorf("anomalies %+v, want a past one from hour 110", r.since(100))
	}
}
