package parquet

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

func textKey(sensor, text string) string {
	return telemetry.Key{Sensor: sensor, IsText: true, Text: text}.String()
}

// presses is a flush of the devices a, z and some presses. Each message of a press has a torque and a part number, which is one of
// a number of texts.
func presses(n uint64, presses, messages, texts int) *telemetry.Batch {
	rng := rand.New(rand.NewPCG(n, 5))
	var list []reading
	for i := range messages {
		at := t0 + (int64(n)*int64(messages)+int64(i))*1000
		if i%100 == 0 {
			list = append(list, reading{"a", "v", at, float64(i)}, reading{"z", "v", at, float64(i)})
		}
		for p := range presses {
			device := fmt.Sprint("press-", p)
			list = append(list, reading{device, "torque", at, float64(i % 50)})
			list = append(list, reading{device, textKey("part", fmt.Sprintf("P-%016x", mix(uint64(rng.IntN(texts))))), at, 1})
		}
	}
	return batchOf(1, n, n+1, list)
}

func TestVariedTextsStayOutOfOtherDictionaries(t *testing.T) {
	for name, c := range map[string]struct{ presses, messages, namesMax int }{
		"one press":    {presses: 1, messages: 9000, namesMax: 2},
		"many presses": {presses: 60, messages: 100, namesMax: groupTexts + 2},
	} {
		t.Run(name, func(t *testing.T) {
			s, m := newStore(t), &model{}
			for n := range uint64(compactFilesMin) {
				m.batches = append(m.batches, presses(n, c.presses, c.messages, 1<<40))
				if _, err := s.Write(t.Context(), m.batches[n]); err != nil {
					t.Fatal(err)
				}
			}
			for range 2 {
				checkDictionaries(t, s, c.namesMax)
				checkTexts(t, s, m)
				compactAll(t, s, 1)
			}
			if n := len(s.Segments(1)); n != 1 {
				t.Fatalf("%d files after the compaction", n)
			}
			for _, b := range m.batches {
				got, err := s.Load(t.Context(), store.Segment{Shard: 1, From: b.From, To: b.To})
				if err != nil || Digest(got) != Digest(b) {
					t.Fatalf("flush %d has changed: %v", b.To, err)
				}
			}
		})
	}
}

// checkDictionaries looks at the row groups that have numbers.
func checkDictionaries(t *testing.T, s *Store, namesMax int) {
	t.Helper()
	for _, seg := range s.Segments(1) {
		f, err := s.file(t.Context(), &seg)
		if err != nil {
			t.Fatal(err)
		}
		for i := range f.groups {
			names, err := s.decoder().strings(f, &f.groups[i], colSensor)
			if err != nil || len(names) > namesMax && !telemetry.IsMarked(names[len(names)-1]) {
				t.Errorf("row group %d of %v has numbers and %d names, want at most %d: %v", i, seg.Range(), len(names), namesMax, err)
			}
		}
		f.release()
	}
}

func checkTexts(t *testing.T, s *Store, m *model) {
	t.Helper()
	for _, limit := range []int{1, 700, 1 << 20} {
		for _, desc := range []bool{false, true} {
			q := everything("press-0")
			q.Include, q.Limit, q.Desc = telemetry.QualityText, limit, desc
			for page := range 2 {
				got, _, err := s.Read(t.Context(), 1, EverythingHere, q)
				if want := m.readAny(q); err != nil || !samePoints(got, want) {
					t.Fatalf("page %d of %+v: got %d points, want %d: %v", page, q, len(got), len(want), err)
				}
				if len(got) > 0 {
					q.After = &got[len(got)-1]
				}
			}
		}
	}
}

// readAny is read for any order and for marked readings.
func (m *model) readAny(q store.Query) (points []store.Point) {
	for _, b := range m.batches {
		for _, r := range b.Rows {
			p := store.Point{Time: r.Time, Received: r.Received, Sensor: b.Sensors[r.Sensor], Value: r.Value, Score: r.Score, Quality: r.Quality}
			if b.Devices[r.Device] == q.Device && q.Matches(&p) {
				points = append(points, p)
			}
		}
	}
	slices.SortFunc(points, func(a, b store.Point) int { return q.Compare(&a, &b) })
	return points[:min(len(points), q.Limit)]
}

func TestQueryOfNumbersSkipsPagesOfTexts(t *testing.T) {
	s := storeWith(t, presses(0, 1, 3000, 1<<40))
	if got, _, err := s.Read(t.Context(), 1, 1, everything("press-0")); err != nil || len(got) != 3000 {
		t.Fatalf("%d readings: %v", len(got), err)
	}
	if pages := testutil.ToFloat64(s.metrics.readPages); pages != 1 {
		t.Errorf("%v pages were read, want 1", pages)
	}
}

// BenchmarkVariedTexts queries a file in which a press has sent 200,000 part numbers, of few or of unlimited variety.
func BenchmarkVariedTexts(b *testing.B) {
	for _, texts := range []int{4, 1 << 40} {
		s := storeWith(b, presses(0, 1, 200_000, texts))
		for name, q := range map[string]store.Query{
			"neighbour": {Device: "z", Sensor: "v"},
			"torque":    {Device: "press-0", Sensor: "torque"},
			"parts":     {Device: "press-0", Sensor: "part", Include: telemetry.QualityText},
		} {
			q.From, q.To, q.Limit = t0, t0+3600e6, 1000
			b.Run(fmt.Sprintf("%s/varied=%v", name, texts > 4), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					if got, _, err := s.Read(b.Context(), 1, 1, q); err != nil || len(got) != q.Limit {
						b.Fatalf("%d readings: %v", len(got), err)
					}
				}
			})
		}
	}
}

func TestScanForRollupsReadsNoVariedTexts(t *testing.T) {
	s := storeWith(t, presses(0, 1, 20_000, 1<<40))
	r := &scan.Request{Devices: []string{"press-0"}, From: t0, To: math.MaxInt64, Include: telemetry.QualityText, Rollups: true, MainlyRollups: true}
	series := 0
	err := scanned(s, nil).Scan(t.Context(), r, func(slice *scan.Slice) error {
		series += len(slice.Series)
		return nil
	})
	if err != nil || series > 10 {
		t.Errorf("got %d series, %v; want only the numbers", series, err)
	}
}

func TestScanHoldsOnlyAWindowOfVariedTexts(t *testing.T) {
	testenv.Long(t)
	const messages = 5 * windowRows // the names of a plan are freed once
	b := presses(0, 1, messages, 1<<40)
	s := storeWith(t, b)
	deleted := scan.Deletions{1: {Ranges: telemetry.RangeDeletions{{Sensor: "part", From: t0, To: t0 + 7000, Received: math.MaxInt64}}}}
	r := &scan.Request{Devices: []string{"a", "press-0", "z"}, From: t0 + 2000, To: math.MaxInt64, Include: telemetry.QualityText}
	var got []store.Point
	err := scanned(s, deleted).Scan(t.Context(), r, func(slice *scan.Slice) error {
		if len(slice.Series) > 2*windowRows {
			t.Errorf("a slice has %d series", len(slice.Series))
		}
		for _, at := range slice.ByTime(nil) {
			if series := &slice.Series[at.Series]; slice.Device == 1 && series.Name != "torque" {
				got = append(got, store.Point{Time: at.Time, Sensor: series.Name, Value: series.Values[at.Index]})
			}
		}
		return nil
	})
	m := model{batches: []*telemetry.Batch{b}}
	want := m.readAny(store.Query{Device: "press-0", Sensor: "part", From: t0 + 7000, To: math.MaxInt64, Limit: messages, Include: telemetry.QualityText})
	if err != nil || !slices.EqualFunc(got, want, func(a, b store.Point) bool { return a.Compare(&b) == 0 }) {
		t.Errorf("got %d texts, want %d equal ones: %v", len(got), len(want), err)
	}
}
