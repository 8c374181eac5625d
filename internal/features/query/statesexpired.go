package query

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/query/interpret"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// stateHistory reads the series of a timeline: its readings, with the invalid ones labeled, and what rollups keep of expired ones.
type stateHistory struct {
	server   *routes
	declared *sensor.Declaration
	boolean  bool // rollups do not tell Booleans from numbers
}

// Readings ignores the cursor of the query.
func (h *stateHistory) Readings(ctx context.Context, q store.Query) ([]store.Point, error) {
	points, err := h.server.Shards.Readings(ctx, q)
	if err != nil {
		return nil, err
	}
	if !q.Desc || len(points) == 0 {
		expired, err := h.expired(ctx, q)
		if err != nil {
			return nil, err
		}
		points = append(points, expired...)
		slices.SortStableFunc(points, func(a, b store.Point) int { return q.Compare(&a, &b) })
		points = points[:min(len(points), q.Limit)]
	}
	interpret.Label(h.declared, points)
	return points, nil
}

// expired returns at least the first Limit expired readings in the order of the query. They precede the stored ones.
func (h *stateHistory) expired(ctx context.Context, q store.Query) (points []store.Point, _ error) {
	reader := h.server.exportReader(selection{ids: []string{q.Device}}, nil, &q)
	reader.Readings.Sensors = scan.Sensors{Names: []string{q.Sensor}}
	reader.Readings.Rollups = true
	reader.Readings.Pieces = true
	reader.Readings.MainlyRollups = true
	reader.Slices = func(slice *scan.Slice) error {
		if !slices.ContainsFunc(slice.Series, func(s scan.Series) bool { return len(s.Summaries) > 0 }) {
			return errEnoughReadings
		}
		for i := range slice.Series {
			points = append(points, h.expand(&q, &slice.Series[i])...)
		}
		slices.SortStableFunc(points, func(a, b store.Point) int { return q.Compare(&a, &b) })
		points = points[:min(len(points), q.Limit)]
		if len(points) == q.Limit && !q.Desc {
			return errEnoughReadings
		}
		return nil
	}
	err := reader.Read(ctx, nil)
	if errors.Is(err, errEnoughReadings) {
		err = nil
	}
	return points, err
}

// expand returns the first readings that the rollups of a series stand for.
func (h *stateHistory) expand(q *store.Query, series *scan.Series) (points []store.Point) {
	rollups := slices.Clone(series.Summaries)
	if q.Desc {
		slices.Reverse(rollups)
	}
	for i := 0; i < len(rollups) && len(points) < q.Limit; i++ {
		for p := range interpret.Expired(series.Name, &rollups[i]) {
			if h.boolean && !telemetry.IsMarked(p.Sensor) && math.Abs(p.Value-0.5) == 0.5 {
				p.Quality |= telemetry.QualityBool
			}
			if q.From <= p.Time && p.Time < q.To {
				points = append(points, p)
			}
		}
	}
	return points
}
