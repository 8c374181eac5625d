package machine

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/quarantine"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

func TestRepeatedReadingIsDroppedAndNewValueAtSameTimeIsKept(t *testing.T) {
	r := newRig(t)
	r.block(message("d1", epoch2026, 20, 40))
	if res := r.block(message("d1", epoch2026, 20, 40)); !slices.Equal(res.Outcomes, []telemetry.Outcome{telemetry.Duplicate}) {
		t.Fatalf("an equal message gave %v, want duplicate", res.Outcomes)
	}
	if res := r.block(message("d1", epoch2026, 20, 41)); res.Outcomes != nil {
		t.Fatalf("a message with one new reading gave %v, want applied", res.Outcomes)
	}
	rows := r.rowsOf(t)
	if len(rows) != 3 {
		t.Fatalf("rows %q, want the two readings of the first message and humidity=41", rows)
	}
	want := readings.Counts{Applied: 2, Duplicate: 1, Repeats: 1}
	if r.readings.Counts != want {
		t.Fatalf("counts %+v, want %+v", r.readings.Counts, want)
	}
}

func TestLedgerAddsUpOverEveryKindOfMessage(t *testing.T) {
	r := newRig(t)
	bad := telemetry.Message{Device: "d1", Received: epoch2026, Reason: "not JSON", Topic: "devices/d1/telemetry", Payload: []byte("{")}
	empty := message("d2", epoch2026)
	r.block(message("d1", epoch2026, 1), bad, empty, message("d1", epoch2026, 1))
	r.block(message("d1", epoch2026+second, 2))
	r.entry(FlushEntry{From: 0, To: 1}.Encode())
	c := r.readings.Counts
	if c.Applied != 3 || c.Duplicate != 1 || c.Quarantined != 1 || c.Flushed != 2 {
		t.Fatalf("counts %+v, want 3 applied, 1 duplicate, 1 quarantined, 2 flushed", c)
	}
}

func TestMarkedRetryWithoutTimestampIsRecognisedByItsKey(t *testing.T) {
	r := newRig(t)
	first := message("d1", epoch2026, 20)
	first.NoTime, first.Time = true, first.Received
	first.Dup = telemetry.DupKey{1, 2}
	again := first
	again.Retry, again.Received, again.Time = true, first.Received+second, first.Received+second
	r.block(first)
	if res := r.block(again); !slices.Equal(res.Outcomes, []telemetry.Outcome{telemetry.Duplicate}) {
		t.Fatalf("the retry gave %v, want duplicate", res.Outcomes)
	}
	same := again // a new publish that happens to say the same under the same packet id
	same.Retry = false
	if res := r.block(same); res.Outcomes != nil {
		t.Fatalf("an unmarked publish gave %v, want applied", res.Outcomes)
	}
}

func TestFirstTransmissionThatItsRetryOvertookIsADuplicate(t *testing.T) {
	r := newRig(t)
	first := message("d1", epoch2026+9*second, 20) // read by a node that stood still until then
	first.NoTime, first.Time = true, first.Received
	first.Dup = telemetry.DupKey{1, 2}
	retry := first
	retry.Retry, retry.Received, retry.Time = true, epoch2026+3*second, epoch2026+3*second
	sequence := map[string]uint64{}
	publish := func(origin string, m telemetry.Message) []telemetry.Outcome {
		sequence[origin]++
		return r.entry(encode(t, block.Header{Origin: origin, Epoch: 1, Seq: sequence[origin], Shard: 3}, m)).(readings.Result).Outcomes
	}
	duplicate := []telemetry.Outcome{telemetry.Duplicate}
	if got := publish("n1.00000001", retry); got != nil {
		t.Fatalf("the retry gave %v, want applied", got)
	}
	r.Machine = restoreMachine(t, r.snapshotBytes())
	if got := publish("n0.00000001", first); !slices.Equal(got, duplicate) {
		t.Fatalf("the first transmission behind its retry gave %v, want duplicate", got)
	}
	if got := publish("n1.00000001", retry); !slices.Equal(got, duplicate) {
		t.Fatalf("a second retry gave %v, want duplicate", got)
	}
	if got := publish("n0.00000001", first); got != nil {
		t.Fatalf("a new publish that says the same gave %v, want applied: a first transmission comes once", got)
	}
	again := retry
	again.Dup, again.Received, again.Time = telemetry.DupKey{1, 3}, again.Received+second, again.Time+second
	publish("n1.00000001", again)
	again.Retry, again.Received, again.Time = false, again.Received+second, again.Time+second
	if got := publish("n1.00000001", again); got != nil {
		t.Fatalf("a new publish through the retry's node gave %v, want applied", got)
	}
}

// TestOvertakingIsNoticedWhateverTheClocksShow: the node that stood still has another
// clock than the one that took the retry.
func TestOvertakingIsNoticedWhateverTheClocksShow(t *testing.T) {
	for _, ahead := range []int64{-600 * second, 0, 600 * second} { // of the node that stood still
		for _, c := range []struct {
			behind int64 // the retry, when the unmarked publish comes
			want   []telemetry.Outcome
		}{
			{5 * second, []telemetry.Outcome{telemetry.Duplicate}},
			{3600 * second, nil}, // a device that says the same again
		} {
			r := newRig(t)
			sequence := map[string]uint64{}
			publish := func(origin string, at int64, key telemetry.DupKey, retry bool) []telemetry.Outcome {
				m := message("d1", at, 20)
				m.NoTime, m.Received, m.Dup, m.Retry = true, at, key, retry
				sequence[origin]++
				return r.entry(encode(t, block.Header{Origin: origin, Epoch: 1, Seq: sequence[origin], Shard: 3}, m)).(readings.Result).Outcomes
			}
			publish("n0.00000001", epoch2026+ahead, telemetry.DupKey{7}, false)
			if got := publish("n1.00000001", epoch2026+3*second, telemetry.DupKey{1}, true); got != nil {
				t.Fatalf("the retry gave %v, want applied", got)
			}
			r.Machine = restoreMachine(t, r.snapshotBytes())
			if got := publish("n0.00000001", epoch2026+3*second+ahead+c.behind, telemetry.DupKey{1}, false); !slices.Equal(got, c.want) {
				t.Errorf("%d s behind its retry, by a clock that is %d s ahead: %v, want %v", c.behind/second, ahead/second, got, c.want)
			}
		}
	}
}

func TestRedeliveredGarbageIsQuarantinedOnce(t *testing.T) {
	r := newRig(t)
	bad := telemetry.Message{Device: "d1", Received: epoch2026, Reason: "not JSON", Payload: []byte("{"), Dup: telemetry.DupKey{9}}
	r.block(bad)
	bad.Retry = true
	res := r.block(bad)
	if !slices.Equal(res.Outcomes, []telemetry.Outcome{telemetry.Quarantined}) {
		t.Fatalf("the redelivery gave %v: its publisher must hear again that it was garbage", res.Outcomes)
	}
	if r.quarantined() != 1 || r.readings.Counts.Quarantined != 1 || r.readings.Counts.Duplicate != 1 {
		t.Fatalf("%d in quarantine, counts %+v, want one, counted once, and one duplicate", r.quarantined(), r.readings.Counts)
	}
}

func TestQuarantineOfUnknownDeviceCreatesNoDevice(t *testing.T) {
	r := newRig(t)
	r.block(telemetry.Message{Device: "ghost", Received: epoch2026, Reason: "not JSON", Payload: []byte("{")})
	if r.devices.Devices.Len() != 0 {
		t.Fatalf("%d devices, want none", r.devices.Devices.Len())
	}
}

func TestReadingFromTheFutureIsStoredButMovesNothing(t *testing.T) {
	r := newRig(t)
	r.block(message("d1", epoch2026, 20))
	m := message("d1", epoch2026+3600*second, 99)
	m.Received = epoch2026
	r.block(m)
	d := r.device("d1")
	if len(d.Latest) != 1 || d.Latest[0].Value != 20 {
		t.Fatalf("latest %+v, want 20", d.Latest)
	}
	rows := r.rowsOf(t)
	if want := fmt.Sprintf("d1 %d temperature=99 q%d s0", m.Time, telemetry.QualityFuture); len(rows) != 2 || rows[1] != want {
		t.Fatalf("rows %q, want the last to be %q", rows, want)
	}
}

func TestLatestValueGoesByDeviceTime(t *testing.T) {
	r := newRig(t)
	r.block(message("d1", epoch2026+second, 2))
	r.block(message("d1", epoch2026, 1))
	if d := r.device("d1"); d.Latest[0].Value != 2 {
		t.Fatalf("latest %+v after a late reading, want 2", d.Latest)
	}
}

func TestDeviceThatInventsSensorsIsBounded(t *testing.T) {
	r := newRig(t)
	for n := range 6 {
		m := telemetry.Message{Device: "d1", Time: epoch2026 + int64(n)*second, Received: epoch2026}
		for k := range telemetry.SensorsMax {
			m.Readings = append(m.Readings, telemetry.Reading{Sensor: fmt.Sprintf("s%d-%d", n, k), Value: telemetry.FloatValue(1)})
		}
		r.block(m)
	}
	if r.devices.Series.Len() != device.SeriesMax || len(r.devices.Names()) != device.SeriesMax {
		t.Fatalf("%d series and %d names, want %d", r.devices.Series.Len(), len(r.devices.Names()), device.SeriesMax)
	}
	if r.pending.waiting() != 6*telemetry.SensorsMax {
		t.Fatalf("%d rows, want all %d", r.pending.waiting(), 6*telemetry.SensorsMax)
	}
}

func TestUnreadableBlockIsSkippedByEveryReplicaAlike(t *testing.T) {
	r := newRig(t)
	h := block.Header{Origin: "n0.00000001", Epoch: 1, Seq: 1, Shard: 3}
	data := encode(t, h, message("d1", epoch2026, 1))
	data[len(data)-1] ^= 1
	if res := r.entry(data).(readings.Result); res.Status != readings.StatusInvalid || res.Index != 1 {
		t.Fatalf("a block with a wrong checksum gave %+v, want invalid at 1", res)
	}
	if res := r.blockAs("n0.00000001", 1, 2, message("d1", epoch2026, 1)); res.Status != readings.StatusApplied {
		t.Fatalf("the block behind it gave %+v, want applied", res)
	}
	for name, m := range map[string]telemetry.Message{
		"infinite": message("d1", epoch2026, math.Inf(1)), "NaN": message("d1", epoch2026, math.NaN()),
	} {
		r.seq["n9.00000001"]++
		if res := r.blockAs("n9.00000001", 1, r.seq["n9.00000001"], m); res.Status != readings.StatusInvalid {
			t.Errorf("a block with a value that is %s gave %+v, want invalid", name, res)
		}
	}
	other := encode(t, block.Header{Origin: "n8.00000001", Epoch: 1, Seq: 1, Shard: 4}, message("d1", epoch2026, 1))
	if res := r.entry(other).(readings.Result); res.Status != readings.StatusInvalid {
		t.Errorf("a block of another shard gave %+v, want invalid", res)
	}
	tenant := encode(t, block.Header{Namespace: 7, Origin: "n7.00000001", Epoch: 1, Seq: 1, Shard: 3}, message("d1", epoch2026, 1))
	if res := r.entry(tenant).(readings.Result); res.Status != readings.StatusInvalid {
		t.Errorf("a block of another namespace gave %+v, want invalid", res)
	}
}

func TestEntriesOfKindsToComeAreAnsweredAndChangeNothing(t *testing.T) {
	r := newRig(t)
	r.block(message("d1", epoch2026, 1))
	for _, k := range []EntryKind{5, 7, 60} {
		var want *KindError
		if err, _ := r.entry(appendControl(nil, k)).(error); !errors.As(err, &want) || want.Kind != k {
			t.Errorf("entry of kind %d was answered with %v, want a KindError", k, err)
		}
	}
	if r.readings.Counts.Applied != 1 || r.pending.waiting() != 1 {
		t.Fatalf("state changed: %+v", r.readings.Counts)
	}
}

func TestFlushIsRefusedUnlessItBeginsAtTheWatermarkAndEndsBehindItself(t *testing.T) {
	r := newRig(t)
	r.block(message("d1", epoch2026, 1))
	r.block(message("d1", epoch2026+1, 2))
	for name, e := range map[string]FlushEntry{"wrong start": {From: 1, To: 2}, "empty": {From: 0, To: 0}, "future": {From: 0, To: 9}} {
		if err, _ := r.entry(e.Encode()).(error); !errors.Is(err, errFlushStale) {
			t.Errorf("%s: got %v, want errFlushStale", name, err)
		}
	}
	if err, _ := r.entry(FlushedEntry(telemetry.LaneLive, 99, telemetry.Gap{})).(error); !errors.Is(err, errFlushStale) {
		t.Errorf("flushed beyond the log: got %v, want errFlushStale", err)
	}
	if got := r.entry(FlushEntry{From: 0, To: 1}.Encode()); got != nil {
		t.Fatalf("flush of (0, 1]: %v", got)
	}
	if got := r.entry(FlushEntry{From: 1, To: 2}.Encode()); got != nil {
		t.Fatalf("flush of (1, 2]: %v", got)
	}
	if err, _ := r.entry(FlushEntry{From: 1, To: 2}.Encode()).(error); !errors.Is(err, errFlushStale) {
		t.Errorf("the second leader's decision: got %v, want errFlushStale", err)
	}
}

func TestFlushTakesDeviceChangesAlongOnce(t *testing.T) {
	r := newRig(t)
	m := message("d1", epoch2026, 1)
	m.Attributes = []telemetry.Attribute{{Key: "firmware", Value: "1.2.3"}}
	r.block(m)
	r.block(message("d2", epoch2026, 1))
	r.entry(FlushEntry{From: 0, To: 1}.Encode())
	first := r.decidedUpdates(0)
	if len(first) != 2 || first[0].Device != "d1" || !slices.Equal(first[0].Attributes, m.Attributes) {
		t.Fatalf("first flush has updates %+v, want d1 and d2 in their present state", first)
	}
	r.entry(FlushEntry{From: 1, To: 2}.Encode())
	if second := r.decidedUpdates(1); len(second) != 1 || second[0].Device != "d2" {
		t.Fatalf("second flush has updates %+v, want d2, which changed behind the first", second)
	}
	if n := len(r.devices.Changes()); n != 0 {
		t.Fatalf("%d devices have still changes", n)
	}
}

func TestAnomalyOpensIsListedAndClosesUnderOneID(t *testing.T) {
	r := newRig(t)
	var events []anomalies.Event
	at := epoch2026
	feed := func(n int, v func(i int) float64) {
		for i := range n {
			at += 60 * second
			r.block(message("d1", at, v(i)))
			events = append(events, r.anomalies.TakeEvents()...)
		}
	}
	calm := func(i int) float64 { return 20 + float64(i*7919%13)/10 }
	feed(3000, calm)
	before := len(events)
	feed(1, func(int) float64 { return 95 })
	feed(400, calm)
	events = events[before:]
	if len(events) < 2 || events[0].Transition != anomaly.Opened || events[len(events)-1].Transition != anomaly.Closed {
		t.Fatalf("events %+v, want an anomaly that opens and closes", events)
	}
	if events[0].ID != events[0].Anomaly.ID || events[len(events)-1].Anomaly.ID != events[0].ID {
		t.Fatalf("ids %q and %q, want the opening's", events[0].ID, events[len(events)-1].Anomaly.ID)
	}
	a := r.anomalies.All()[len(r.anomalies.All())-1]
	if a.Closed == 0 || a.Value != 95 || a.Sensor != "temperature" {
		t.Fatalf("anomaly %+v, want closed, value 95 of temperature", a)
	}
}

func (r *rig) quarantined() int {
	r.tb.Helper()
	b, err := r.Query(quarantine.Kind, nil)
	if err != nil {
		r.tb.Fatal(err)
	}
	var list []quarantine.Message
	if err := json.Unmarshal(b, &list); err != nil {
		r.tb.Fatal(err)
	}
	return len(list)
}

func TestQuarantineLetsGoByTheClockOfTheLog(t *testing.T) {
	r := newRig(t)
	for i := range int64(3) {
		r.block(telemetry.Message{Device: "d1", Received: epoch2026 + i*second, Reason: "not JSON", Payload: []byte("x")})
	}
	if r.request(quarantine.Remove(1, 3, 999_999)); r.quarantined() != 1 {
		t.Fatalf("%d messages are left, want 1", r.quarantined())
	}
	const week = 7 * 24 * 3600 * second
	if due := r.Due(epoch2026+week+2*second, 0); !due {
		t.Error("nobody waits for the clock")
	}
	if r.entry(TimeEntry(epoch2026+week+2*second, 0)); r.quarantined() != 0 {
		t.Fatalf("%d messages after their age, want none", r.quarantined())
	}
}

// TestSnapshotRestoresAfterTheLargestValues guards against values that a scanner
// lets pass and a detector's state does not survive.
func TestSnapshotRestoresAfterTheLargestValues(t *testing.T) {
	r := newRig(t)
	values := []float64{math.MaxFloat64, -math.MaxFloat64, 0, math.SmallestNonzeroFloat64, 1e300, -1e-300, math.MaxFloat64}
	for i := range 500 {
		r.block(message("d1", epoch2026+int64(i)*60*second, values[i%len(values)], values[i*i%len(values)]))
		if i%50 == 0 {
			r.Machine = restoreMachine(t, r.snapshotBytes())
		}
	}
}
