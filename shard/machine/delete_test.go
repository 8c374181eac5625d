package machine

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// remove deletes devices at a time and returns which of them were known.
func (r *rig) remove(at int64, data bool, ids ...string) (known []bool) {
	r.tb.Helper()
	response, ok := r.entry(device.Stamp(Delete(ids, data), at)).([]byte)
	all, err := ReadDeleted(response)
	if !ok || err != nil {
		r.tb.Fatalf("devices %v are not deleted: %v", ids, err)
	}
	for _, d := range all {
		known = append(known, d.Known)
	}
	return known
}

func (r *rig) ids() (out []string) {
	for _, d := range (devices{r.state}).list(&sync.Mutex{}, &DeviceQuery{Limit: 1000}, &selection{}) {
		out = append(out, d.ID)
	}
	return out
}

func outcomeOf(res readings.Result) telemetry.Outcome {
	if len(res.Outcomes) == 0 {
		return telemetry.Applied
	}
	return res.Outcomes[0]
}

func TestDeletedDeviceIsInNoListAndLeavesItsPlaceToTheNext(t *testing.T) {
	r := newRig(t)
	at := epoch2026
	for i := range 40 {
		at += second
		r.block(message(fmt.Sprintf("d%02d", i), at, 1, 2, 3))
	}
	series := r.devices.Series.Len()
	if known := r.remove(at, false, "d07", "d08", "nobody"); !slices.Equal(known, []bool{true, true, false}) {
		t.Errorf("known are %v", known)
	}
	if ids := r.ids(); len(ids) != 38 || slices.Contains(ids, "d07") {
		t.Errorf("%d devices are listed: %v", len(ids), ids)
	}
	if updates, _ := r.Everything(); len(updates) != 38 {
		t.Errorf("a database gets %d devices, want 38", len(updates))
	}
	r.Machine = restoreMachine(t, r.snapshotBytes())
	at += second
	r.block(message("new1", at, 7), message("new2", at, 8, 9))
	if r.devices.Devices.Len() != 40 || r.devices.Series.Len() != series {
		t.Errorf("there are %d numbers of devices and %d of series, want those of before", r.devices.Devices.Len(), r.devices.Series.Len())
	}
	if d := r.device("new1"); len(d.Latest) != 1 || d.Latest[0].Value != 7 || d.FirstSeen < at || len(d.Attributes) > 0 {
		t.Errorf("the next device begins as %+v", d)
	}
}

func TestDeletedDeviceIsNotMissed(t *testing.T) {
	r := newRig(t)
	at := epoch2026
	for range 40 {
		at += second
		r.block(message("quiet", at, 1), message("gone", at, 1))
	}
	r.remove(at, false, "gone")
	at += 600 * second
	r.entry(TimeEntry(at, epoch2026))
	var silent []string
	for _, a := range r.listed(anomalies.Filter{To: 1 << 62, Limit: 10}) {
		if a.Cause == anomaly.CauseMissing.String() {
			silent = append(silent, a.Device)
		}
	}
	if !slices.Equal(silent, []string{"quiet"}) {
		t.Errorf("missing are %v", silent)
	}
	r.remove(at, false, "quiet")
	if open := r.listed(anomalies.Filter{To: 1 << 62, Limit: 10}); len(open) != 1 || open[0].Closed == 0 {
		t.Errorf("an anomaly of a device that is gone stays open: %+v", open)
	}
	r.remove(at, true, "quiet")
	if left := r.listed(anomalies.Filter{To: 1 << 62, Limit: 10}); len(left) != 0 {
		t.Errorf("the anomalies stay with a device that is deleted with its data: %+v", left)
	}
}

// Clients, importers and restores send again what they have no answer to, for hours. reregister_test.go covers later levels.
func TestWhatWasDeletedDoesNotComeBackWhenItIsSentAgain(t *testing.T) {
	r := newRigAt(t, feature.Operations)
	at := epoch2026
	var sent []telemetry.Message
	for i := range 200 {
		at += second
		m := message("pump", at, float64(i))
		m.Time += 3 * second // its clock is a little ahead
		sent = append(sent, m)
		r.block(m)
	}
	timeless := message("pump", at, 5)
	timeless.NoTime, timeless.Dup = true, telemetry.DupKey{9}
	r.block(timeless)
	r.remove(at, true, "pump")
	for restart := range 2 {
		at += 10 * second
		for _, i := range []int{0, 50, 198, 199} {
			again := sent[i]
			again.Received, again.Retry = at, true
			if o := outcomeOf(r.block(again)); o != telemetry.Duplicate {
				t.Errorf("message %d is %v when it is sent again, want a repeat", i, o)
			}
		}
		again := timeless
		again.Time, again.Received, again.Retry = at, at, true
		if o := outcomeOf(r.block(again)); o != telemetry.Duplicate {
			t.Errorf("a message without a time is %v when it is sent again", o)
		}
		if ids := r.ids(); len(ids) > 0 {
			t.Fatalf("repeats bring back %v", ids)
		}
		if restart == 0 {
			r.Machine = restoreMachine(t, r.snapshotBytes())
		}
	}
	if o := outcomeOf(r.block(message("pump", at, 1))); o != telemetry.Applied {
		t.Errorf("what the device measures afterwards is %v", o)
	}
	unset := message("pump", 3600*second, 1) // it has not heard the time yet
	unset.Received = at
	if o := outcomeOf(r.block(unset)); o != telemetry.Applied {
		t.Errorf("a reading of a clock that is not set is %v", o)
	}
	if d := r.device("pump"); d.FirstSeen < at {
		t.Errorf("the device does not begin anew: first seen at %d", d.FirstSeen)
	}
}

// A gateway may go on sending for a device that was deleted.
func TestDeletedDeviceStaysAwayUntilItIsRegisteredAgain(t *testing.T) {
	r := newRig(t)
	at := epoch2026
	register := credentials.Request([]credentials.Change{{Do: credentials.Add, Device: "pump", Credential: credentials.Credential{Shown: credentials.OfToken("t")}}})
	say := func() telemetry.Outcome {
		at += second
		return outcomeOf(r.block(message("pump", at, 1)))
	}
	r.request(register)
	if o := say(); o != telemetry.Applied {
		t.Fatalf("a registered device is answered with %v", o)
	}
	if known := r.remove(at, false, "pump"); !known[0] {
		t.Error("the device was not known")
	}
	if o := say(); o != telemetry.Quarantined || len(r.ids()) > 0 {
		t.Errorf("a deleted device is answered with %v, and listed are %v", o, r.ids())
	}
	r.request(register)
	if o := say(); o != telemetry.Applied {
		t.Errorf("a device that is registered again is answered with %v", o)
	}
	r.request(credentials.Request([]credentials.Change{{Do: credentials.Delete, Device: "pump"}}))
	if len(r.ids()) > 0 {
		t.Errorf("the device stays in the registry without its account: %v", r.ids())
	}
}

func TestDeletionThatCannotBeReadChangesNothing(t *testing.T) {
	r := newRig(t)
	r.block(message("d1", epoch2026, 1))
	good := Delete([]string{"d1"}, true)
	before := r.snapshotBytes()
	for n := 3; n < len(good); n++ {
		if _, err := (devices{r.state}).Apply(r.at(), good[3:n]); err == nil {
			t.Errorf("%d of %d bytes were taken", n, len(good))
		}
	}
	if _, ok := r.request(Delete([]string{"d1", "no device id"}, true)).(error); !ok {
		t.Error("an id that no device has was taken")
	}
	if _, ok := r.request(Delete(make([]string, DeletesMax+1), true)).(error); !ok {
		t.Error("too many devices were taken")
	}
	if len(r.ids()) != 1 || len(before) == 0 {
		t.Error("the device is gone")
	}
}

// Its data may go later than the device, and what it sent after it was registered again goes as well.
func TestDataMayBeDeletedAfterTheDevice(t *testing.T) {
	r := newRig(t)
	at := epoch2026
	for life := range 3 {
		at += 10 * second
		r.block(message("pump", at, 1), message("other", at+second, 1)) // the clock of its node is ahead
		r.remove(at, false, "pump")
		r.remove(at, true, "pump")
		if d, ok := r.Deletion("pump"); !ok || d.Received < at {
			t.Errorf("life %d: rows up to %d are deleted, its last one is of %d", life, d.Received, at)
		}
	}
}

// A client that is cut off leaves its last will, and the leader publishes that later.
func TestDeletedDeviceLeavesNothingOnItsTopics(t *testing.T) {
	r := newRig(t)
	seq := uint64(0)
	say := func(ops ...[]byte) {
		seq++
		r.request(session.Request(session.AppendBatch(nil, "n0", 1, seq, ops)))
	}
	retained := func(topic string) []byte {
		return session.AppendMessage(nil, &session.Message{Topic: topic, Payload: []byte("x"), Retain: true}, nil, session.Key{}, true)
	}
	for _, topic := range []string{"devices/pump/state", "fleet/gone"} {
		c := session.Connect{Client: "pump", Node: "n1", NodeEpoch: 1, Will: &session.Message{Topic: topic, Payload: []byte("gone"), Retain: true}}
		say(c.Append(nil), retained("devices/pump/state"), retained("devices/pump2/state"))
		response, _ := r.request(Delete([]string{"pump", "nobody"}, false)).([]byte)
		if was, err := ReadDeleted(response); err != nil || len(was) != 2 || !was[0].Known || was[0].Node != "n1" || was[0].Epoch == 0 || was[1] != (Deleted{}) {
			t.Errorf("who was connected: %+v, %v", was, err)
		}
		if n := r.sessions.Counts(); n.Sessions != 0 || n.Retained != 1 {
			t.Errorf("left are %+v", n)
		}
	}
	if w := r.sessions.Wills(); len(w) != 1 || w[0].Message.Topic != "fleet/gone" {
		t.Errorf("wills are %+v, want that for others", w)
	}
	// Until its connection has ended, a registered device may say more.
	r.request(credentials.Request([]credentials.Change{{Do: credentials.Add, Device: "pump", Credential: credentials.Credential{Shown: credentials.OfToken("t")}}}))
	r.remove(r.now, false, "pump")
	say(retained("devices/pump/state"))
	for _, x := range r.Leaving() {
		r.request(credentials.Request([]credentials.Change{{Do: credentials.Gone, Device: x.Device, Credential: credentials.Credential{Number: x.Number}}}))
	}
	if n := r.sessions.Counts(); n.Retained != 1 {
		t.Errorf("%d messages are retained, want 1", n.Retained)
	}
}

// TestRestoredReplicaDeletesAlike: the device that was heard last is gone when another one is deleted, and only one replica
// has seen it.
func TestRestoredReplicaDeletesAlike(t *testing.T) {
	a := newRig(t)
	a.block(message("first", epoch2026, 1), message("last", epoch2026+3600*second, 1))
	a.request(Delete([]string{"last"}, false))
	b := restoreMachine(t, a.snapshotBytes())
	entry := Entry{Index: a.next + 1, Term: 1, Data: device.Stamp(Delete([]string{"last"}, true), epoch2026)}
	for _, m := range []*Machine{a.Machine, b} {
		m.Apply([]Entry{entry}, make([]any, 1))
	}
	if a.digest() != b.digest() {
		x, _ := a.Deletion("last")
		y, _ := b.Deletion("last")
		t.Fatalf("replicas remember %+v and %+v", x, y)
	}
}
