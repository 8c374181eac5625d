package flush

import (
	"maps"
	"testing"

	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

// TestAPartOfAGapSaysNothingOfTheNextOne: a backlog lane writes the last part of a
// gap, and before it says so in the log another lane sees the gap closed, and leaves
// one behind it.
func TestAPartOfAGapSaysNothingOfTheNextOne(t *testing.T) {
	r := newRig(t)
	for range 100 {
		r.entry(machine.TimeEntry(1, 0))
	}
	report := func(w telemetry.Watermarks) {
		t.Helper()
		if err := r.entry(machine.FlushedEntry(telemetry.LaneLive, w.To[telemetry.LaneLive], w.Gap)); err != nil {
			t.Fatal(err)
		}
	}
	live := func(to uint64, gap telemetry.Gap) (w telemetry.Watermarks) {
		w.To[telemetry.LaneLive], w.Gap = to, gap
		return w
	}
	report(live(50, telemetry.Gap{From: 10, To: 40}))
	part := span{from: 10, to: 40, gapEnd: 40, live: 50}
	report(live(50, telemetry.Gap{}))
	next := telemetry.Gap{From: 50, To: 80}
	report(live(90, next))
	report(part.drained())
	if p := r.Progress(); p.Watermarks != live(90, next) || p.Durable != 50 {
		t.Errorf("stored as the log knows: %+v, and for good up to %d; want a gap of %v and 50", p.Watermarks, p.Durable, next)
	}
}

func TestOnlyDevicesWithRepeatsAfterAGapAreLookedUp(t *testing.T) {
	r := newRig(t)
	r.entry(machine.FeatureEntry(machine.FeatureLevel))
	at := func(device string, minute int64) telemetry.Message {
		return message(device, epoch2026+60*minute*second, 1)
	}
	for minute := range int64(100) { // the first messages leave the windows
		r.block(at("inside", minute), at("after", minute), at("tidy", minute))
	}
	r.block(at("inside", 0))
	repeating := r.flusher(Config{}, nil, nil).repeating(new(lane), r.next)
	r.block(at("tidy", 100))
	r.block(at("tidy", 101), at("after", 0))
	for i, want := range []map[string]bool{{}, {"after": true}, nil} {
		if got, ok := repeating(r.next - 1 + uint64(i)); !maps.Equal(got, want) || ok != (want != nil) {
			t.Errorf("%d entries after the gap: %v, %v; want %v", i+1, got, ok, want)
		}
	}
}
