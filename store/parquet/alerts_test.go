package parquet

import (
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/store/alertquery/alerttest"
	"github.com/sluice-iot/sluice/telemetry"
)

func compareAlerts(t *testing.T, s *Store, want []telemetry.Anomaly) {
	t.Helper()
	alerttest.Compare(t, want, func(q alertquery.Query) ([]telemetry.Anomaly, error) {
		return s.Alerts(t.Context(), 1, EverythingHere, q, alerttest.Current)
	})
}

func TestAlertsSurviveCompactionAndFollowDeletion(t *testing.T) {
	testenv.Long(t)
	flushes := alerttest.Flushes()
	for n := uint64(len(flushes)); n < 40; n++ {
		flushes = append(flushes, fleet(1, n, n+1, 1, 1, t0+int64(n)))
	}
	s, want := storeWith(t, flushes...), alerttest.Closed(flushes)
	compareAlerts(t, s, want)
	if compacted, err := s.Compact(t.Context(), 1); err != nil || !compacted {
		t.Fatalf("compacted: %v, %v", compacted, err)
	}
	compareAlerts(t, s, want)
	gone := want[0].Device
	if err := s.Delete(t.Context(), 1, []telemetry.Deletion{{Device: gone, Index: 40}}, 40); err != nil {
		t.Fatal(err)
	}
	compareAlerts(t, s, slices.DeleteFunc(want, func(a telemetry.Anomaly) bool { return a.Device == gone }))
}

func TestAlertsAreFoundInFilesWithoutAnIndex(t *testing.T) {
	testenv.Long(t)
	flushes := alerttest.Flushes()[:6]
	s := storeWith(t, flushes...)
	for _, seg := range s.index.segments(1) {
		f, err := s.file(t.Context(), &seg)
		if err != nil {
			t.Fatal(err)
		}
		f.meta.Alerts = "" // the file stays in the cache
		f.release()
	}
	compareAlerts(t, s, alerttest.Closed(flushes))
	if frames := s.alertIndexes.of(1)[s.index.segments(1)[5]]; len(frames) != 1 || !frames[0].isExtra {
		t.Errorf("the last file has the frames %+v, want its extra", frames)
	}
}
