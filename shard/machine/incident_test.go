package machine

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// feedCalm lets a device report so many messages of quiet noise, a minute apart,
// and returns the time of the last.
func feedCalm(r *rig, device string, from int64, n int, sensors int) int64 {
	at := from
	for i := range n {
		at += 60 * second
		values := make([]float64, sensors)
		for k := range values {
			values[k] = 20 + float64((i+31*k)*7919%13)/10
		}
		r.block(message(device, at, values...))
	}
	return at
}

// done reports whether a request was applied.
func done(answer any) bool { _, bad := answer.(error); return !bad }

func (r *rig) listed(f anomalies.Filter) (list []telemetry.Anomaly) {
	r.tb.Helper()
	q, err := json.Marshal(f)
	if err != nil {
		r.tb.Fatal(err)
	}
	b, err := r.Query(anomalies.Kind, q)
	if err != nil {
		r.tb.Fatal(err)
	}
	if err := json.Unmarshal(b, &list); err != nil {
		r.tb.Fatal(err)
	}
	return list
}

func named(events []anomalies.Event, cause string, t anomaly.Transition) *telemetry.Anomaly {
	for i := range events {
		if events[i].Anomaly.Cause == cause && events[i].Transition == t {
			return &events[i].Anomaly
		}
	}
	return nil
}

func TestSensorsThatBreakTogetherAreOneAnomalyWithShares(t *testing.T) {
	r := newRig(t)
	at := feedCalm(r, "d1", epoch2026, 2000, 3)
	r.anomalies.TakeEvents()
	for range 3 {
		at += 60 * second
		r.block(message("d1", at, 95, 95, 20.3))
	}
	opened := 0
	var last telemetry.Anomaly
	for _, e := range r.anomalies.TakeEvents() {
		if e.Transition == anomaly.Opened {
			opened++
		}
		last = e.Anomaly
	}
	if opened != 1 || last.Shares == "" || last.Severity < 50 {
		t.Fatalf("%d anomalies opened, the last is %+v", opened, last)
	}
	if d := r.device("d1"); len(d.Open) != 1 || d.Open[0].ID != last.ID {
		t.Errorf("device %+v, want its open anomaly", d.Open)
	}
}

// A device is missed when it stays away for three times its usual gap, once, and
// back with its next message. Nobody is missed before the rate is known.
func TestSilenceIsOneAnomalyUntilTheDeviceReports(t *testing.T) {
	r := newRig(t)
	at := feedCalm(r, "d1", epoch2026, 100, 1)
	r.block(message("new", at, 20))
	received := at + 5_000
	for _, c := range []struct {
		after int64
		due   bool
	}{{60 * second, false}, {179 * second, false}, {181 * second, true}} {
		if got := r.silentDue(received+c.after, epoch2026); got != c.due {
			t.Fatalf("%d s after the last message: due %v, want %v", c.after/second, got, c.due)
		}
	}
	if r.silentDue(received+200*second, received+100*second) {
		t.Error("due although the leader has listened for 100 s only")
	}
	r.anomalies.TakeEvents()
	r.entry(TimeEntry(received+300*second, epoch2026))
	a := named(r.anomalies.TakeEvents(), "missing data", anomaly.Opened)
	if a == nil || a.Device != "d1" || a.Value != 300 || a.Expected != 60 || a.High != 180 {
		t.Fatalf("anomaly %+v, want d1 missing for 300 s, usually 60", a)
	}
	r.entry(TimeEntry(received+900*second, epoch2026))
	if ev := r.anomalies.TakeEvents(); len(ev) > 0 {
		t.Errorf("noticed twice: %+v", ev)
	}
	copied := restoreMachine(t, r.snapshotBytes())
	if copied.digest() != r.digest() {
		t.Error("the restored state differs")
	}
	r.block(message("d1", at+1000*second, 20))
	if c := named(r.anomalies.TakeEvents(), "missing data", anomaly.Closed); c == nil || c.ID != a.ID || c.Closed == 0 {
		t.Errorf("closed %+v", c)
	}
	if r.silentDue(at+1100*second, epoch2026) {
		t.Error("missed again right after it came back")
	}
}

func TestImportedReadingsSayNothingAboutTheNextOne(t *testing.T) {
	r := newRig(t)
	for i := range int64(50) { // last year's, ten a second
		m := message("d1", epoch2026-365*86400*second+i*60*second, 20)
		m.Received = epoch2026 + i*second/10
		r.block(m)
	}
	if r.silentDue(epoch2026+86400*second, epoch2026) {
		t.Error("a device of which only old readings were imported counts as silent")
	}
}

func TestMaintenanceRaisesNothing(t *testing.T) {
	r := newRig(t)
	at := feedCalm(r, "d1", epoch2026, 2000, 1)
	r.anomalies.TakeEvents()
	if res := r.request(anomalies.Maintain("d1", at+3600*second)); !done(res) {
		t.Fatal(res)
	}
	if err, ok := r.request(anomalies.Maintain("d9", 1)).(error); !ok || !errors.Is(err, device.ErrNotFound) {
		t.Errorf("a device that is not known: %v", err)
	}
	r.block(message("d1", at+60*second, 95))
	if r.silentDue(at+3000*second, epoch2026) {
		t.Error("silence is due under maintenance")
	}
	feedCalm(r, "d1", at+60*second, 60, 1)
	if ev := r.anomalies.TakeEvents(); len(ev) > 0 {
		t.Fatalf("events under maintenance: %+v", ev)
	}
	at = feedCalm(r, "d1", at+63*60*second, 1500, 1)
	r.anomalies.TakeEvents()
	r.block(message("d1", at+60*second, 500))
	if ev := r.anomalies.TakeEvents(); len(ev) != 1 || ev[0].Transition != anomaly.Opened {
		t.Errorf("behind the maintenance: %+v", ev)
	}
}

// What an operator calls normal closes, and comes back with less.
func TestNormalClosesAndLowersThePattern(t *testing.T) {
	first := map[bool]float64{}
	for _, told := range []bool{false, true} {
		r := newRig(t)
		at := feedCalm(r, "d1", epoch2026, 2000, 1)
		r.anomalies.TakeEvents()
		r.block(message("d1", at+60*second, 26))
		ev := r.anomalies.TakeEvents()
		if len(ev) != 1 || ev[0].Transition != anomaly.Opened {
			t.Fatalf("events %+v", ev)
		}
		if told {
			if res := r.request(anomalies.Normal(ev[0].ID)); !done(res) {
				t.Fatal(res)
			}
			closed := r.anomalies.TakeEvents()
			if len(closed) != 1 || closed[0].Transition != anomaly.Closed || !closed[0].Anomaly.Normal || closed[0].ID != ev[0].ID {
				t.Fatalf("events %+v", closed)
			}
			if err, ok := r.request(anomalies.Normal("3-1-1")).(error); !ok || !errors.Is(err, device.ErrNotFound) {
				t.Errorf("an anomaly that is not listed: %v", err)
			}
		}
		at = feedCalm(r, "d1", at+60*second, 3000, 1)
		r.block(message("d1", at+60*second, 26))
		d := r.device("d1")
		first[told] = float64(d.Latest[0].Score)
	}
	if !(first[true] < first[false]) {
		t.Errorf("the same spike scores %v after the word of an operator, %v without", first[true], first[false])
	}
}

// The target is part of the state: a restored replica raises as often.
func TestTargetIsReplicated(t *testing.T) {
	r := newRig(t)
	if err, ok := r.request(anomalies.Target(-1)).(error); !ok {
		t.Errorf("a target below zero: %v", err)
	}
	if res := r.request(anomalies.Target(25)); !done(res) {
		t.Fatal(res)
	}
	if res := r.request(anomalies.Measures(anomalies.Range{Sensor: "s", Min: 1, Max: 2}, true)); !done(res) {
		t.Fatal(res)
	}
	m := machineOn(nowhere{})
	for _, target := range []float64{25, 0} { // a replica that had one takes the one that it is sent
		if err, ok := r.request(anomalies.Target(target)).(error); ok {
			t.Fatal(err)
		}
		if _, err := m.Restore(bytes.NewReader(r.snapshotBytes()), func(uint64) {}); err != nil {
			t.Fatal(err)
		}
		want := target
		if target == 0 {
			want = anomaly.DefaultParams().AlarmsPerDeviceMonth
		}
		if got, ranges := m.Settings(); got != want || m.digest() != r.digest() || len(ranges) != 1 {
			t.Errorf("restored target %v, want %v; %d ranges", got, want, len(ranges))
		}
	}
}

// Forty devices of a model that jump together are a handful of anomalies and one of
// the model, which ends when no more of them follow; a device of another model is an
// anomaly of its own. The shard knows no alert groups yet (see shard/device/anomalies).
func TestDevicesOfAModelThatJumpTogetherAreOneAnomaly(t *testing.T) {
	r := newRigAt(t, 0)
	const devices = 40
	say := func(at int64, x float64, only string) {
		var ms []telemetry.Message
		for i := range devices + 1 {
			m := message(fmt.Sprintf("d%d", i), at, x+float64((int(at/second)+31*i)*7919%13)/10)
			m.Attributes = []telemetry.Attribute{{Key: "model", Value: "m1"}}
			if i == devices {
				m.Attributes[0].Value = "m2"
			}
			if only == "" || only == m.Attributes[0].Value {
				ms = append(ms, m)
			}
		}
		r.block(ms...)
	}
	at := epoch2026
	for range 600 {
		at += 60 * second
		say(at, 20, "")
	}
	r.anomalies.TakeEvents()
	before := len(r.anomalies.All())
	at += 60 * second
	say(at, 90, "")
	single, other, models := 0, 0, 0
	for _, a := range r.anomalies.All()[before:] {
		switch {
		case a.Device == "model:m1":
			models++
		case a.Device == "d40":
			other++
		default:
			single++
		}
	}
	if models != 1 || other != 1 || single != 10-1 {
		t.Fatalf("%d of the model, %d of the other one, %d single anomalies, want 1, 1 and %d", models, other, single, 10-1)
	}
	folded := 0
	for _, e := range r.anomalies.TakeEvents() {
		if e.Anomaly.Wave != "" && e.Transition == anomaly.Closed {
			folded++
		}
	}
	open := true
	listed := r.listed(anomalies.Filter{Open: &open, To: 1 << 62, Limit: 100})
	if len(listed) != 2 || folded != 10-1 {
		t.Errorf("%d anomalies became part of it, want %d; listed: %+v, want that of the model and the other device", folded, 10-1, listed)
	}
	if copied := restoreMachine(t, r.snapshotBytes()); copied.digest() != r.digest() {
		t.Error("the restored state differs")
	}
	for range 31 {
		at += 60 * second
		say(at, 20, "m2")
	}
	for _, a := range r.anomalies.All() {
		if a.Device == "model:m1" && a.Closed == 0 {
			t.Errorf("that of the model is still open: %+v", a)
		}
	}
}

// A value that a sensor cannot measure is an anomaly from its first reading on,
// warm-up or not, is over when the values are possible again, and the range is
// part of the state.
func TestOutOfPhysicalRangeIsAnAnomalyAtOnce(t *testing.T) {
	r := newRig(t)
	for _, bad := range []anomalies.Range{{Sensor: "s0", Min: 5, Max: 5}, {Sensor: "", Min: 1, Max: 2}} {
		if err, ok := r.request(anomalies.Measures(bad, true)).(error); !ok || !errors.Is(err, device.ErrInvalid) {
			t.Errorf("%+v: %v, want it refused", bad, err)
		}
	}
	first := message("d1", epoch2026, 20, 20)
	sensor := first.Readings[1].Sensor
	if res := r.request(anomalies.Measures(anomalies.Range{Sensor: sensor, Min: -40, Max: 125}, true)); !done(res) {
		t.Fatal(res)
	}
	r.block(first)
	r.block(message("d1", epoch2026+second, 20, 3276.7))
	ev := r.anomalies.TakeEvents()
	if len(ev) != 1 || ev[0].Transition != anomaly.Opened || ev[0].Anomaly.Cause != "out of physical range" {
		t.Fatalf("events %+v", ev)
	}
	if a := ev[0].Anomaly; a.Sensor != sensor || a.Value != 3276.7 || a.Low != -40 || a.High != 125 || a.Severity != 100 {
		t.Errorf("anomaly %+v", a)
	}
	if copied := restoreMachine(t, r.snapshotBytes()); copied.digest() != r.digest() {
		t.Error("the restored state differs")
	}
	for i := range 30 {
		r.block(message("d1", epoch2026+int64(i+2)*second, 20, 21))
	}
	if ev := r.anomalies.TakeEvents(); len(ev) != 1 || ev[0].Transition != anomaly.Closed {
		t.Errorf("events %+v, want one that closes", ev)
	}
	if res := r.request(anomalies.Measures(anomalies.Range{Sensor: sensor}, false)); !done(res) {
		t.Fatal(res)
	}
	r.block(message("d1", epoch2026+60*second, 20, 3276.7))
	if ev := r.anomalies.TakeEvents(); len(ev) != 0 {
		t.Errorf("without a range, in the warm-up: %+v", ev)
	}
}

// What nobody has confirmed stays for the next leader, as part of the state; what
// is confirmed goes.
func TestUnconfirmedEventsAreKept(t *testing.T) {
	r := newRig(t)
	at := feedCalm(r, "d1", epoch2026, 2000, 1)
	r.request(anomalies.Confirm(r.index))
	left := func(m *Machine) []anomalies.Event { return m.anomalies.Unconfirmed(1 << 62) }
	if n := len(left(r.Machine)); n != 0 {
		t.Fatalf("%d events are left behind their confirmation", n)
	}
	r.anomalies.TakeEvents()
	r.block(message("d1", at+60*second, 95))
	first := r.index
	feedCalm(r, "d1", at+60*second, 60, 1)
	events := r.anomalies.TakeEvents()
	for i := range events {
		events[i].For = anomalies.Receivers // event streams hear of nothing twice
	}
	if len(events) < 2 || events[0].Index != first || !slices.Equal(left(r.Machine), events) {
		t.Fatalf("unconfirmed %+v, events %+v", left(r.Machine), events)
	}
	copied := restoreMachine(t, r.snapshotBytes())
	if copied.digest() != r.digest() || !slices.Equal(left(copied), events) {
		t.Errorf("restored %+v, want %+v", left(copied), events)
	}
	r.request(anomalies.Confirm(first))
	if now := left(r.Machine); len(now) != len(events)-1 || now[0].Index <= first {
		t.Errorf("unconfirmed %+v behind a confirmation up to %d", now, first)
	}
}

// On a short history an alert opens at less than the target demands. The row that opened
// it must not rank below it.
func TestTheRowThatOpensAnAlertScoresAHalfAtLeast(t *testing.T) {
	atLeast := 0
	for jump := 1.6; jump < 4; jump += 0.1 {
		r := newRigAt(t, 0)
		for i := range 600 {
			r.block(message("d1", epoch2026+int64(i)*second, 20+float64(i*7919%13)/10))
		}
		r.anomalies.TakeEvents()
		r.block(message("d1", epoch2026+600*second, 20+jump))
		if ev := r.anomalies.TakeEvents(); len(ev) == 0 {
			continue
		}
		d := r.device("d1")
		score, rows := d.Latest[0].Score, r.rowsOf(t)
		if score < 0.5 || !strings.HasSuffix(rows[len(rows)-1], fmt.Sprintf("s%v", score)) {
			t.Errorf("a jump of %.1f opened an alert, its score is %v, its row is %q", jump, score, rows[len(rows)-1])
		}
		if score == 0.5 {
			atLeast++
		}
	}
	if atLeast == 0 {
		t.Error("no jump opened an alert at less than the target")
	}
}
