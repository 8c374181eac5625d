package parquet

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestYearOldStoreOpensWholeAndReadsOnlyRecentFiles(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	const days = 365
	dir := t.TempDir()
	s := open(t, dir)
	var m model
	for day := range uint64(days) {
		b := fleet(1, day, day+1, 3, 2, t0+int64(day)*24*time.Hour.Microseconds())
		if _, err := s.Write(t.Context(), b); err != nil {
			t.Fatal(err)
		}
		m.batches = append(m.batches, b)
	}
	compactAll(t, s, 1)
	dir = copyOf(t, s)
	q := everything("sensor-00001")
	check := func(s *Store) {
		t.Helper()
		got, covered, err := s.Read(t.Context(), 1, days, q)
		if want := m.read(q, days); err != nil || covered != days || !samePoints(got, want) {
			t.Fatalf("%+v: got %d points up to entry %d, want %d: %v", q, len(got), covered, len(want), err)
		}
	}
	check(open(t, copyOf(t, s)))

	s = open(t, dir)
	files, err := filepath.Glob(filepath.Join(dir, "*", "*.parquet"))
	if err != nil || len(files) != days {
		t.Fatalf("%d files, want one per day: %v", len(files), err)
	}
	for _, name := range files[:days-7] { // a query that reads one of these fails
		if err := os.Truncate(name, 0); err != nil {
			t.Fatal(err)
		}
	}
	q.Desc = true
	q.Limit = 1
	check(s)
}
