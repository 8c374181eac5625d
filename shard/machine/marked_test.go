package machine

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/states"
	"github.com/sluice-iot/sluice/shard/device/tombstones"
	"github.com/sluice-iot/sluice/telemetry"
)

func keyMessage(seconds int, k telemetry.Key) telemetry.Message {
	m := message("pump", epoch2026+int64(seconds)*second, 1)
	m.Readings[0].Sensor = k.String()
	return m
}

func modeMessage(seconds int, text string) telemetry.Message {
	return keyMessage(seconds, telemetry.Key{Sensor: "mode", IsText: true, Text: text})
}

func (r *rig) deleteMode(from, to int64) error {
	err, _ := r.request(DeleteRange(&telemetry.RangeDeletion{Device: "pump", Sensor: "mode", From: from, To: to}, nil)).(error)
	return err
}

func TestLatestIsTheNewestGoodNumberOrText(t *testing.T) {
	r := newRig(t)
	future := modeMessage(9, "future")
	future.Time += 3600 * second
	for i, step := range []struct {
		m    telemetry.Message
		want string
	}{
		{keyMessage(1, telemetry.Key{Sensor: "mode"}), "1"},
		{modeMessage(2, "heat"), "heat"},
		{keyMessage(3, telemetry.Key{Sensor: "mode"}), "1"},
		{modeMessage(5, "cool"), "cool"},
		{modeMessage(5, "dry"), "dry"},
		{modeMessage(5, "cool"), "dry"}, // a duplicate
		{modeMessage(4, "late"), "dry"},
		{keyMessage(6, telemetry.Key{Sensor: "mode", Status: telemetry.StatusBad}), "dry"},
		{keyMessage(7, telemetry.Key{Sensor: "mode", Status: telemetry.StatusStale, IsText: true, Text: "heat"}), "dry"},
		{future, "dry"},
	} {
		r.block(step.m)
		r.Machine = restoreMachine(t, r.snapshotBytes())
		d, got := r.device("pump"), ""
		for _, l := range d.Latest {
			got += fmt.Sprint(l.Value)
		}
		for _, s := range d.States {
			got += s.Text
		}
		if got != step.want {
			t.Errorf("step %d: latest is %q, want %q", i, got, step.want)
		}
	}
	if names := r.devices.Names(); r.devices.Series.Len() != 1 || slices.ContainsFunc(names, telemetry.IsMarked) {
		t.Errorf("%d series, names %q", r.devices.Series.Len(), names)
	}
}

func TestUnsetClockIsMarked(t *testing.T) {
	r, m := newRig(t), modeMessage(1, "heat")
	m.NoTime, m.ClockUnset = true, true
	r.block(m)
	want := []State{{Sensor: "mode", Time: m.Time, Text: "heat", Quality: telemetry.QualityText | telemetry.QualityClockUnset | telemetry.QualityReceiptTime}}
	if got := r.device("pump").States; !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestDistinctTextsAreLimitedUntilTheirHistoryIsDeleted(t *testing.T) {
	r := newRigAt(t, feature.Version12)
	expect := func(seconds int, text, want string, overflow bool) {
		t.Helper()
		r.block(modeMessage(seconds, text))
		r.Machine = restoreMachine(t, r.snapshotBytes())
		rows, s := r.rowsOf(t), r.device("pump").States[0]
		if row := rows[len(rows)-1]; !strings.Contains(row, "\x1f"+want+"=") || s.Text != want || s.Overflow != overflow {
			t.Errorf("%q: row %q and %+v, want %q, overflow %v", text, row, s, want, overflow)
		}
	}
	for i := range telemetry.StatesMax - 1 {
		r.block(modeMessage(i, strconv.Itoa(i)))
	}
	expect(300, "last", "last", false)
	expect(301, "new", telemetry.OtherState, true)
	expect(302, "7", "7", true)
	r.deleteMode(epoch2026, epoch2026+100*second)
	expect(303, "new", telemetry.OtherState, true)
	r.deleteMode(epoch2026+100*second, epoch2026+304*second)
	expect(303, "new", "new", false)
}

func TestTextsOfTooManySensorsAreStored(t *testing.T) {
	r := newRig(t)
	for i := range states.SensorsMax + 1 {
		r.block(keyMessage(i, telemetry.Key{Sensor: strconv.Itoa(i), IsText: true}))
	}
	if latest, rows := len(r.device("pump").States), len(r.rowsOf(t)); latest != states.SensorsMax || rows != latest+1 {
		t.Errorf("%d latest texts, %d rows", latest, rows)
	}
}

func TestSnapshotKeepsTextsAndDeletionsOfItsMoment(t *testing.T) {
	r := newRig(t)
	for i := range 300 { // devices without texts come before and after it
		if r.block(section3(i, 0)); i == 40 {
			r.block(modeMessage(1, "heat"), modeMessage(2, "cool"))
		}
	}
	r.deleteMode(0, epoch2026+2*second)
	want, snapshot := r.digest(), r.Checkpoint(0)
	defer snapshot.Release()
	r.block(modeMessage(3, "dry"))
	r.deleteMode(0, epoch2026+3*second)
	r.remove(epoch2026+9*second, true, "pump")
	var b bytes.Buffer
	if _, err := snapshot.Write(&b); err != nil || restoreMachine(t, b.Bytes()).digest() != want {
		t.Errorf("the snapshot has changed: %v", err)
	}
	_, _, parts := r.Checksums()
	if parts["states"] != 0 || parts["range deletions"] != 0 {
		t.Errorf("the deleted device has left parts: %v", parts)
	}
}

func TestRangeDeletionsAreLimited(t *testing.T) {
	r := newRig(t)
	r.block(modeMessage(1, "heat"))
	for i := range int64(tombstones.DeviceMax) {
		if err := r.deleteMode(i, i+1); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.deleteMode(epoch2026, math.MaxInt64); !errors.Is(err, device.ErrInvalid) || len(r.device("pump").States) != 1 {
		t.Errorf("beyond the limit: %v, %+v", err, r.device("pump"))
	}
	if err := r.deleteMode(0, epoch2026); err != nil || len(r.DeletedRanges("pump")) != 1 {
		t.Errorf("a range that contains all others: %v, %d records", err, len(r.DeletedRanges("pump")))
	}
}

func TestInvalidRangeDeletionChangesNothing(t *testing.T) {
	r := newRig(t)
	r.block(modeMessage(1, "heat"))
	var requests [][]byte
	for _, d := range []telemetry.RangeDeletion{{To: 1}, {Sensor: "mode"}, {Sensor: "mode\x1fheat", To: 1}, {Sensor: "\xff", To: 1}} {
		d.Device = "pump"
		requests = append(requests, DeleteRange(&d, nil))
	}
	whole := DeleteRange(&telemetry.RangeDeletion{Device: "pump", Sensor: "mode", To: 1}, nil)
	for n := 3; n < len(whole); n++ {
		requests = append(requests, whole[:n])
	}
	for _, request := range requests {
		if err, _ := r.request(request).(error); !errors.Is(err, device.ErrInvalid) || r.LatestDeletion() != 0 {
			t.Fatalf("request %q: %v", request, err)
		}
	}
}
