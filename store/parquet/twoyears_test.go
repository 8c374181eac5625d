package parquet

import (
	"io/fs"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/internal/ageing"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestStoreLivesForTwoYears(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	start := t0 / tier.Day * tier.Day
	now := start
	cfg := Config{Dir: t.TempDir(), Retention: ageing.Retention, CompactBytesPerSecond: 1 << 30}
	restart := func() *Store {
		s, err := Open(quiet(), nil, cfg)
		if err != nil {
			t.Fatal(err)
		}
		s.now = func() time.Time { return time.UnixMicro(now) }
		return s
	}
	s := restart()
	defer func() { _ = s.Close() }() // nothing is written any more
	read := func(q store.Query) ([]store.Point, error) {
		points, _, err := s.Read(t.Context(), ageing.Shard, EverythingHere, q)
		return points, err
	}
	fleet := ageing.NewFleet(start)
	fleet.Live(t, ageing.Store{
		Flush: func(b *telemetry.Batch, at int64) error {
			now = at
			_, err := s.Write(t.Context(), b)
			return err
		},
		EndDay: func(at int64) error {
			now = at
			maintainAll(t, s)
			return nil
		},
		Read: read,
		Measure: func(day store.Query) map[string]float64 {
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			s = restart()
			costs := sizeOf(t, cfg.Dir)
			if _, err := read(day); err != nil {
				t.Fatal(err)
			}
			costs["files of a day's query"] = testutil.ToFloat64(s.metrics.readFiles)
			costs["pages of a day's query"] = testutil.ToFloat64(s.metrics.readPages)
			costs["spans in memory"] = float64(len(s.index.spansOf(ageing.Shard).files))
			return costs
		},
	})
}

func sizeOf(t *testing.T, dir string) map[string]float64 {
	t.Helper()
	size := map[string]float64{}
	err := filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		info, err := entry.Info()
		if err == nil {
			size["files"]++
			size["bytes"] += float64(info.Size())
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return size
}
