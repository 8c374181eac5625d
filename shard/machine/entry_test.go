package machine

import (
	"encoding/hex"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/quarantine"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry"
)

// TestEntriesAndAnswersKeepTheirBytes pins the formats of FORMAT.md: what one
// version has written to a log, every later one must read.
func TestEntriesAndAnswersKeepTheirBytes(t *testing.T) {
	digest := [16]byte{0: 0xaa, 15: 0xbb}
	for name, c := range map[string]struct {
		got  []byte
		want string
	}{
		"time":              {TimeEntry(1_000_000, 0), "81030080897a00"},
		"flush":             {FlushEntry{From: 1, To: 300, PreviousTo: 1, Previous: digest}.Encode(), "82010001ac0201aa0000000000000000000000000000bb"},
		"flushed, a gap":    {FlushedEntry(telemetry.LaneLive, 300, telemetry.Gap{From: 1, To: 200}), "83020000ac0201c801"},
		"flush, known rows": {FlushEntry{From: 1, To: 300, PreviousTo: 1, Previous: digest, Known: RowNumbers{{2, 302}, {400, 401}}}.Encode(), "82020001ac0201aa0000000000000000000000000000bb0202ac026201"},
		"flushed, known":    {FlushedKnownEntry(telemetry.LaneLate, 300, telemetry.Gap{}, 300), "83030001ac020000ac02"},
		"clock":             {ClockEntry(300), "810200d804"},
		"flushed":           {FlushedEntry(telemetry.LaneLate, 300, telemetry.Gap{}), "83010001ac02"},
		"request":           {device.Stamp(quarantine.Remove(1, 300), 300), "c60000d804000201ac02"},
		"request, once":     {device.Stamp(device.Once(quarantine.Remove(1), device.ID{1, 15: 2}, 300), 1), "c60000021001000000000000000000000000000002ac020101"},
		"result": {(&readings.Result{Status: readings.StatusApplied, Index: 300, Outcomes: []telemetry.Outcome{telemetry.Applied, telemetry.Duplicate}}).Append(nil),
			"01ac0200020102"},
		"gap": {(&readings.Result{Status: readings.StatusGap, Next: 7}).Append(nil), "02000700"},
	} {
		if got := hex.EncodeToString(c.got); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestEntryOfALaterVersionIsNotGuessedAt(t *testing.T) {
	r := newRig(t)
	later := ClockEntry(5)
	later[1] = tickVersion + 1
	if err, _ := r.entry(later).(error); err == nil {
		t.Error("an entry of version 4 was applied")
	}
	tenant := wire.AppendInt(wire.AppendUint([]byte{controlBit | byte(EntryTime), controlVersion}, 9), 5)
	if err, _ := r.entry(tenant).(error); err == nil {
		t.Error("an entry of namespace 9 was applied")
	}
	for kind, whole := range map[string][]byte{
		"time": TimeEntry(5, 0), "clock": ClockEntry(5), "flush": FlushEntry{To: 1}.Encode(), "flushed": FlushedEntry(telemetry.LaneLive, 9, telemetry.Gap{}), "remove": device.Stamp(quarantine.Remove(1), 0),
	} {
		for cut := 1; cut < len(whole); cut++ {
			if err, _ := r.entry(whole[:cut]).(error); err == nil {
				t.Errorf("%s entry cut at %d was applied", kind, cut)
			}
		}
	}
	if r.now != 0 {
		t.Errorf("the clock is %d, want 0", r.now)
	}
}

// TestFlushEntriesThatEndEarlyAreRefused: half of what is left out would be different rows.
func TestFlushEntriesThatEndEarlyAreRefused(t *testing.T) {
	flush := func(r *wire.Reader, version byte) error { _, err := decodeFlush(r, version); return err }
	flushed := func(r *wire.Reader, version byte) error { _, _, _, _, err := decodeFlushed(r, version); return err }
	for _, c := range []struct {
		whole  []byte
		decode func(*wire.Reader, byte) error
	}{
		{FlushEntry{From: 1, To: 300, Known: RowNumbers{{2, 302}, {400, 401}}}.Encode(), flush},
		{FlushedEntry(telemetry.LaneLive, 300, telemetry.Gap{From: 1, To: 200}), flushed},
		{FlushedKnownEntry(telemetry.LaneLate, 300, telemetry.Gap{}, 5), flushed},
	} {
		for cut := 3; cut <= len(c.whole); cut++ {
			r, err := controlBody(c.whole[:cut])
			if err != nil {
				t.Fatal(err)
			}
			if err := c.decode(r, c.whole[1]); (err == nil) != (cut == len(c.whole)) {
				t.Errorf("%x cut at %d: %v", c.whole, cut, err)
			}
		}
	}
}
