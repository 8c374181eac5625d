package parquet

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

// clockOffsets are the errors of the clocks of some devices.
var clockOffsets = map[string]int64{"ahead": 3650 * tier.Day, "behind": -9000 * tier.Day, "healthy": 0, "soon": 400 * tier.Day}

// dayWithWrongClocks has ten readings of each device, which were received on a day after t0.
func dayWithWrongClocks(day uint64) *telemetry.Batch {
	var list []reading
	for device, offset := range clockOffsets {
		for i := range int64(10) {
			list = append(list, reading{device, "v", t0 + int64(day)*tier.Day + i*1e6 + offset, float64(i)})
		}
	}
	b := batchOf(1, day, day+1, list)
	for i := range b.Rows {
		b.Rows[i].Received = b.Rows[i].Time - clockOffsets[b.Devices[b.Rows[i].Device]]
	}
	return b
}

func maintainAll(t testing.TB, s *Store) {
	t.Helper()
	for more := true; more; {
		var err error
		if more, err = s.maintain(t.Context(), 1, background.Calm); err != nil {
			t.Fatal(err)
		}
	}
}

// filesRead runs a query, and returns the number of files that it has read.
func filesRead(t *testing.T, s *Store, query func() error) int {
	t.Helper()
	before := testutil.ToFloat64(s.metrics.readFiles)
	if err := query(); err != nil {
		t.Fatal(err)
	}
	return int(testutil.ToFloat64(s.metrics.readFiles) - before)
}

// queriesOfDay has each kind of query for a day. Each fails unless it finds the ten readings of the healthy device.
func queriesOfDay(ctx context.Context, s *Store, day int64) map[string]func() error {
	q := store.Query{Device: "healthy", Sensor: "v", From: t0 + day*tier.Day, To: t0 + (day+1)*tier.Day, Limit: 100}
	expect := func(n int, err error) error {
		if err == nil && n != 10 {
			err = fmt.Errorf("%d readings, want 10", n)
		}
		return err
	}
	return map[string]func() error{
		"readings": func() error {
			points, _, err := s.Read(ctx, 1, EverythingHere, q)
			return expect(len(points), err)
		},
		"latest before a time": func() error {
			points, _, err := s.Read(ctx, 1, EverythingHere, store.Query{Device: q.Device, To: q.To, Desc: true, Limit: 10})
			return expect(len(points), err)
		},
		"buckets": func() error {
			buckets, _, err := s.Aggregate(ctx, 1, EverythingHere, store.Aggregate{Device: q.Device, From: q.From, To: q.To, StepMicros: 1e6, Limit: 100}, nil)
			return expect(len(buckets), err)
		},
		"fleet": func() error {
			n := 0
			err := scanned(s, nil).Scan(ctx, &scan.Request{Devices: []string{"ahead", "behind", "healthy", "soon"}, From: q.From, To: q.To}, func(slice *scan.Slice) error {
				n += len(slice.ByTime(nil))
				return nil
			})
			return expect(n, err)
		},
	}
}

func TestQueriesReadOnlyTheFilesOfTheirPeriod(t *testing.T) {
	const days = 40
	s, m := newStore(t), &model{}
	for day := range uint64(days) {
		m.batches = append(m.batches, dayWithWrongClocks(day))
		if _, err := s.Write(t.Context(), m.batches[day]); err != nil {
			t.Fatal(err)
		}
	}
	check := func(when string, s *Store, files int) {
		t.Helper()
		for name, query := range queriesOfDay(t.Context(), s, days/2) {
			if n := filesRead(t, s, query); n != files {
				t.Errorf("%s, %s: %d files were read, want %d", when, name, n, files)
			}
		}
		for device := range clockOffsets {
			got, _, err := s.Read(t.Context(), 1, days, everything(device))
			if err != nil || !samePoints(got, m.read(everything(device), days)) {
				t.Errorf("%s: %d readings of %s: %v", when, len(got), device, err)
			}
		}
		again := dayWithWrongClocks(days / 2)
		again.From, again.To = days, days+1
		if known, err := s.Known(t.Context(), again); err != nil || slices.Contains(known, false) {
			t.Errorf("%s: repeated readings are not found: %v", when, err)
		}
	}
	check("as an earlier release has left it", s, days)
	maintainAll(t, s)
	check("after maintenance", s, 1)
	check("after a restart", open(t, copyOf(t, s)), 1)

	dir := copyOf(t, s)
	path := filepath.Join(dir, dirName(1), spansName)
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	flip(t, path, data, len(data)/2)
	s = open(t, dir)
	check("with damaged spans", s, days)
	maintainAll(t, s)
	check("after their repair", s, 1)
}

func TestSpansHideNoReading(t *testing.T) {
	rng := rand.New(rand.NewPCG(7, 7))
	s, m := newStore(t), &model{}
	anyTime := func() int64 { return t0 + (rng.Int64N(2*t0)-t0)>>rng.IntN(24) }
	for n := range uint64(6) {
		var list []reading
		for range 2000 {
			list = append(list, reading{fmt.Sprint("d", rng.IntN(40)), "v", anyTime(), 1})
		}
		b := batchOf(1, n, n+1, list)
		for i := range b.Rows {
			b.Rows[i].Received = t0 + int64(n)*tier.Day
		}
		m.batches = append(m.batches, b)
		if _, err := s.Write(t.Context(), b); err != nil {
			t.Fatal(err)
		}
	}
	maintainAll(t, s)
	if n := len(s.index.spansOf(1).files); n != len(m.batches) {
		t.Fatalf("%d files have spans", n)
	}
	for range 300 {
		a, b := anyTime(), anyTime()
		q := store.Query{Device: fmt.Sprint("d", rng.IntN(40)), From: min(a, b), To: max(a, b), Limit: 1 + rng.IntN(200), Desc: rng.IntN(2) == 0}
		got, _, err := s.Read(t.Context(), 1, EverythingHere, q)
		if want := m.readAny(q); err != nil || !samePoints(got, want) {
			t.Fatalf("%+v: got %d points, want %d: %v", q, len(got), len(want), err)
		}
	}
}

func FuzzSpansFile(f *testing.F) {
	f.Add(encodeSpans(map[spansKey][]tier.Span{{Range: store.Range{To: 5}}: {{First: 1, Last: 2, Devices: []uint32{7}}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) > sealBytes { // so that the checksum does not hide the decoder
			b = sealSpans(slices.Clone(b[:len(b)-sealBytes]))
		}
		if files := decodeSpans(b); len(decodeSpans(encodeSpans(files))) > len(files) {
			t.Errorf("%x has grown", b)
		}
	})
}
