package machine

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device/quarantine"
	"github.com/sluice-iot/sluice/telemetry"
)

const oneDay = 24 * 3600 * second

// dated is a message of the device pump whose time is not that of its receipt.
func dated(time, received int64, value float64) telemetry.Message {
	m := message("pump", time, value)
	m.Received = received
	return m
}

func TestNewReadingsAreStoredWhateverTheDeletedDeviceHadSent(t *testing.T) {
	for _, ahead := range []int64{0, 300 * second, oneDay, 365 * oneDay} {
		r, at := newRig(t), epoch2026
		r.block(dated(at+ahead, at, 1))
		r.remove(at+second, true, "pump")
		r.Machine = restoreMachine(t, r.snapshotBytes())
		at += 2 * second
		for _, time := range []int64{at - 60*second, at, at + 200*second, at + 540*second, epoch2026 + ahead} {
			if o := outcomeOf(r.block(dated(time, at, 2))); o != telemetry.Applied {
				t.Errorf("old clock %d s ahead: a new reading at %+d s is %v", ahead/second, (time-at)/second, o)
			}
		}
		for range 2 { // a second deletion keeps the fingerprints of the first
			at += 20 * second
			if o := outcomeOf(r.block(dated(epoch2026+ahead, at, 1))); o != telemetry.Duplicate {
				t.Errorf("old clock %d s ahead: the deleted reading is %v", ahead/second, o)
			}
			r.remove(at, true, "pump")
		}
	}
}

func TestMessageThatMayBeDeletedDataIsNamedInTheQuarantine(t *testing.T) {
	r, at := newRig(t), epoch2026
	for range 200 {
		at += second
		r.block(dated(at, at, 1))
	}
	last := at
	r.remove(at, true, "pump")
	at += second
	for _, time := range []int64{epoch2026 + second, epoch2026 + second + 1} {
		if o := outcomeOf(r.block(dated(time, at, 1))); o != telemetry.Quarantined {
			t.Errorf("a message from before the window is %v", o)
		}
	}
	var items []quarantine.Message
	answer, err := r.Query(quarantine.Kind, nil)
	if err != nil || json.Unmarshal(answer, &items) != nil || len(items) != 1 || items[0].Device != "pump" || len(items[0].Payload) > 0 || len(r.ids()) > 0 {
		t.Errorf("quarantine: %+v, %v; devices: %v", items, err, r.ids())
	}

	at += 9 * oneDay
	if !r.Due(at, 0) {
		t.Error("the fingerprints do not ask for the time")
	}
	r.entry(TimeEntry(at, 0))
	if d, _ := r.Deletion("pump"); d.Recent != "" || r.devices.Version() != 2 {
		t.Errorf("%d bytes of fingerprints have not expired", len(d.Recent))
	}
	if o := outcomeOf(r.block(dated(last, at, 1))); o != telemetry.Quarantined {
		t.Errorf("after the fingerprints have expired, the last deleted message is %v", o)
	}
}

func TestFingerprintsFollowTheirDeviceThroughAResize(t *testing.T) {
	source, target, z := newPair(t, 0), newPair(t, 1), Resize{Attempt: 1, From: 1, To: 2}
	old, fresh := message(moving(), epoch2026+oneDay, 1), message(moving(), epoch2026+60*second, 2)
	old.Received = epoch2026
	source.send(old)
	source.now = epoch2026
	source.must(Delete([]string{moving()}, true))
	source.store()
	source.must(z.Seal())
	target.must(z.Seal())
	answer, _ := source.Query(Handover, z.Parcel(1, 0))
	piece, _ := ReadPiece(answer)
	target.must(z.Deliver(0, piece))
	target.must(z.Switch([]uint32{1}))
	target.restart()
	old.Received = fresh.Received
	target.send(old, fresh)
	if c := target.Counts(); c.Duplicate != 1 || c.Applied != 1 {
		t.Errorf("%+v", c)
	}
}

func TestDeletionHasNoFingerprintsBelowTheirFeatureLevel(t *testing.T) {
	r := newRigAt(t, feature.Operations)
	r.block(dated(epoch2026, epoch2026, 1))
	r.remove(epoch2026, true, "pump")
	if head := r.view(&r.mu).head; !bytes.Contains(head, []byte("devices\x02")) {
		t.Errorf("the head of the snapshot is %q", head)
	}
}

func TestTelemetryOfADeletedDeviceIsCountedAndNamed(t *testing.T) {
	for level, want := range map[uint32]int{feature.Version11: 0, feature.FairQuarantine: 1} {
		r := newRigAt(t, level)
		r.readings.Barred = func(string) bool { return true }
		r.block(message("pump", epoch2026, 1), message("pump", epoch2026+second, 2))
		notes := r.QuarantinedFor(telemetry.ReasonUnregistered)
		if notes != want || r.readings.Counts.Quarantined != uint64(2*want) || len(r.ids()) > 0 {
			t.Errorf("level %d: got %d notes, %+v and the devices %v, want %d notes", level, notes, r.readings.Counts, r.ids(), want)
		}
	}
}
