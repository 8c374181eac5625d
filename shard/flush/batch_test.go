package flush

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/blocktest"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/query"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/telemetry"
)

// TestBatchIsCanonicalAndReadsBackFromTheStore gives random, late and repeated
// readings to the real embedded store, which refuses a batch that is not
// canonical, and compares what it answers with what was pending.
func TestBatchIsCanonicalAndReadsBackFromTheStore(t *testing.T) {
	files, err := parquet.Open(quiet(), nil, parquet.Config{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := files.Close(); err != nil {
			t.Error(err)
		}
	}()
	rnd := rand.New(rand.NewPCG(1, 2))
	r := newRig(t)
	devices := []string{"zeta", "alpha", "mid", "alpha-2"}
	for range 40 {
		var ms []telemetry.Message
		for range 1 + rnd.IntN(30) {
			m := message(devices[rnd.IntN(len(devices))], epoch2026+rnd.Int64N(300)*second)
			for _, s := range rnd.Perm(len(blocktest.Sensors))[:rnd.IntN(5)] {
				m.Readings = append(m.Readings, telemetry.Reading{Sensor: blocktest.Sensors[s], Value: telemetry.FloatValue(float64(rnd.IntN(4)))})
			}
			ms = append(ms, m)
		}
		r.block(ms...)
	}
	f := r.flusher(Config{}, nil, nil)
	want := map[string][]store.Point{}
	for _, d := range devices {
		if want[d], err = query.New(3, r.Machine, files, nil).Readings(t.Context(), blocktest.All(d)); err != nil {
			t.Fatal(err)
		}
	}
	for from := uint64(0); from < 40; from += 10 {
		if got := r.entry(machine.FlushEntry{From: from, To: from + 10}.Encode()); got != nil {
			t.Fatal(got)
		}
		d, blocks, ok := r.Decided()
		if !ok || d.From != from {
			t.Fatalf("decided is %+v, %v", d, ok)
		}
		b, err := f.batch(nil, d.From, d.To, slices.Collect(blocks.All()), bothLanes, nil)
		if err != nil {
			t.Fatal(err)
		}
		b.Messages, b.Anomalies = d.Messages, d.Anomalies
		if b.Updates, err = d.Updates(); err != nil {
			t.Fatal(err)
		}
		if _, err := files.Write(t.Context(), b); err != nil {
			t.Fatalf("range (%d, %d]: %v", d.From, d.To, err)
		}
		r.Stored(d.To)
	}
	for _, d := range devices {
		got, _, err := files.Read(t.Context(), 3, 40, blocktest.All(d))
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(got, want[d]) {
			t.Fatalf("device %s: the store has %d points, pending were %d", d, len(got), len(want[d]))
		}
	}
}

func TestRowsOfOneSeriesAndTimeKeepTheOrderOfTheLog(t *testing.T) {
	r := newRig(t)
	r.block(message("d1", epoch2026, 3), message("d1", epoch2026+1, 9), message("d1", epoch2026, 2))
	r.block(message("d1", epoch2026, 1))
	f := r.flusher(Config{}, nil, nil)
	b, err := f.batch(nil, 0, 2, slices.Collect(r.waiting()), bothLanes, nil)
	if err != nil {
		t.Fatal(err)
	}
	var values []float64
	for _, row := range b.Rows {
		values = append(values, row.Value)
	}
	if !slices.Equal(values, []float64{3, 2, 1, 9}) {
		t.Fatalf("values %v, want 3 2 1 of the first time in log order, then 9", values)
	}
}

func TestChangesOfADeviceKeepTheOrderOfTheLog(t *testing.T) {
	var g gatherer
	for i := range uint64(1000) {
		g.changes = append(g.changes, telemetry.Change{Device: strconv.FormatUint(i*i%37, 10), Position: i})
	}
	want := slices.Clone(g.changes)
	slices.SortStableFunc(want, func(a, b telemetry.Change) int { return strings.Compare(a.Device, b.Device) })
	if got := g.sortedChanges(); !slices.Equal(got, want) {
		t.Errorf("changes are %v, want %v", got, want)
	}
}

func TestReadingsOfOneMessageKeepTheirOwnQuality(t *testing.T) {
	r := newRig(t)
	m := message("d1", epoch2026, 7, 1, 8)
	m.Readings[1].Value = telemetry.Value{Kind: telemetry.KindBool, Mantissa: 1}
	r.block(m)
	b, err := r.flusher(Config{}, nil, nil).batch(nil, 0, 1, slices.Collect(r.waiting()), bothLanes, nil)
	if err != nil || len(b.Rows) != 3 {
		t.Fatalf("the batch is %+v, %v", b, err)
	}
	for _, row := range b.Rows {
		if isBool := row.Quality&telemetry.QualityBool != 0; isBool != (row.Value == 1) {
			t.Errorf("value %v has quality %b", row.Value, row.Quality)
		}
	}
}
