package query

import (
	"cmp"
	"context"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// tied reports whether two points of a device have the same sensor and time.
func tied(a, b *store.Point) bool {
	return a.Time == b.Time && telemetry.SensorOf(a.Sensor) == telemetry.SensorOf(b.Sensor)
}

// orderTies puts the tied points of a page, which stores and cursors order by value, into the order of acceptance. The
// cursor of the page must be taken first. cut says that the next page may begin with a tie of the last point.
func (s *routes) orderTies(ctx context.Context, q store.Query, points []store.Point, cut bool) error {
	accepted := func(a, b store.Point) int {
		if q.Desc {
			a, b = b, a
		}
		return cmp.Compare(a.Received, b.Received)
	}
	for from, to := 0, 0; from < len(points); from = to {
		for to++; to < len(points) && tied(&points[from], &points[to]); {
			to++
		}
		run := points[from:to]
		if continued := from == 0 && q.After != nil && tied(q.After, &run[0]); !continued && (!cut || to < len(points)) {
			slices.SortStableFunc(run, accepted)
			continue
		}
		// Each page takes its positions from the whole run.
		whole := q
		whole.Sensor = telemetry.SensorOf(run[0].Sensor)
		whole.From, whole.To = run[0].Time, run[0].Time+1
		whole.After, whole.Limit = nil, v1.ReadingsLimitMax+1
		all, err := s.Shards.Readings(ctx, whole)
		if err != nil {
			return err
		}
		at := slices.IndexFunc(all, func(p store.Point) bool { return p.Compare(&run[0]) == 0 })
		if at >= 0 && at+len(run) <= len(all) && len(all) <= v1.ReadingsLimitMax {
			slices.SortStableFunc(all, accepted)
			copy(run, all[at:])
		}
	}
	return nil
}
