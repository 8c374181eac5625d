package machine

import (
	"testing"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

const year = 365 * 86400 * second

// untimed is a message without a time of its own.
func untimed(device string, received int64, value float64) telemetry.Message {
	m := message(device, received, value)
	m.NoTime, m.Received = true, received
	return m
}

// TestStatePutBackAfterAClockWasAhead: a node's clock was a year ahead for two messages, and a
// leader's for one entry.
func TestStatePutBackAfterAClockWasAhead(t *testing.T) {
	r := newRig(t)
	at := epoch2026
	for i := range 100 {
		at += 10 * second
		r.block(untimed("d1", at, 20+float64(i%7)), untimed("other", at, 20))
	}
	r.block(untimed("d1", at+year, 21), untimed("born-ahead", at+year, 1))
	r.block(untimed("d1", at+year+second, 21))
	r.entry(device.Stamp(session.Request(session.AppendBatch(nil, "", 0, 0, [][]byte{session.AppendTick(nil)})), at+year))
	r.entry(TimeEntry(at+year, 0))
	seen := at + 10*second
	r.block(untimed("d1", seen, 22))
	now := seen + 5*second
	if !r.AheadDue(now) {
		t.Fatal("nobody notices that the state is ahead")
	}
	replica := restoreMachine(t, r.snapshotBytes())
	if !replica.AheadDue(now) {
		t.Error("a restored state is not known to be ahead")
	}
	r.entry(ClockEntry(now))
	replica.apply(r.next, 1, ClockEntry(now))
	if r.digest() != replica.digest() {
		t.Error("replicas differ")
	}
	if r.AheadDue(now) {
		t.Error("still ahead")
	}
	for id, want := range map[string]int64{"d1": seen, "born-ahead": now, "other": at} {
		if d := r.device(id); d.LastSeen != want || d.FirstSeen > want {
			t.Errorf("%s: %+v, want it last seen at %d", id, d, want)
		}
	}
	r.block(untimed("d1", now, 23))
	if d := r.device("d1"); len(d.Latest) != 1 || d.Latest[0].Value != 23 || d.Latest[0].Time != now {
		t.Errorf("latest %+v, want 23", d.Latest)
	}
	if at := now + 61*second; !r.silentDue(at, epoch2026) {
		t.Error("its silence is not noticed")
	}
}

// TestStateThatIsNotAheadIsLeft: the clock entry changes nothing else.
func TestStateThatIsNotAheadIsLeft(t *testing.T) {
	r := newRig(t)
	at := feedCalm(r, "d1", epoch2026, 50, 2)
	r.block(message("d1", at+9*60*second, 20, 20)) // by the device's own clock
	d := r.device("d1")
	r.entry(ClockEntry(at + 9*60*second))
	if after := r.device("d1"); after.LastSeen != d.LastSeen || after.Latest[0] != d.Latest[0] {
		t.Errorf("%+v has become %+v", d, after)
	}
}
