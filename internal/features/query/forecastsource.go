package query

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/anomaly/forecast"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/query/aggregate"
	"github.com/sluice-iot/sluice/store"
)

// invalidReadingsMax bounds the search for valid readings to about a second.
const invalidReadingsMax = 5 * v1.ReadingsLimitMax

// storedSeries is the forecast.Source of a sensor's valid numbers before a time.
type storedSeries struct {
	server         *routes
	device, sensor string
	declared       sensor.Declaration
	end            int64
}

func (s *storedSeries) Latest(ctx context.Context, n int) ([]forecast.Reading, error) {
	return s.latestIn(ctx, math.MinInt64, s.end, n)
}

// latestIn returns the last n valid readings in [from, to), in time order.
func (s *storedSeries) latestIn(ctx context.Context, from, to int64, n int) ([]forecast.Reading, error) {
	q := store.Query{Device: s.device, Sensor: s.sensor, From: from, To: to, Desc: true, Limit: max(n, 16)}
	var valid []forecast.Reading
	for skipped := 0; skipped < invalidReadingsMax; {
		points, err := s.server.Shards.Readings(ctx, q)
		if err != nil {
			return nil, fmt.Errorf("read latest readings: %w", err)
		}
		for _, p := range points {
			if !s.declared.Allows(p.Value) {
				skipped++
			} else if len(valid) < n {
				valid = append(valid, forecast.Reading{Time: p.Time, Value: p.Value})
			}
		}
		if len(valid) == n || len(points) < q.Limit {
			slices.Reverse(valid)
			return valid, nil
		}
		q.After = &points[len(points)-1]
		q.Limit = min(2*q.Limit, v1.ReadingsLimitMax)
	}
	return nil, httpapi.Invalidf("sensor %.140q has over %d invalid readings after %s: check its declaration, or set an earlier at",
		s.sensor, invalidReadingsMax, time.UnixMicro(q.After.Time).UTC().Format(time.RFC3339))
}

func (s *storedSeries) Buckets(ctx context.Context, from, to int64, step time.Duration) ([]forecast.Bucket, error) {
	q := store.Aggregate{
		Device: s.device, Sensor: s.sensor, From: from, To: min(to, s.end), StepMicros: step.Microseconds(), Limit: forecast.HistoryMax,
	}
	buckets, err := s.server.Shards.Buckets(ctx, q)
	if err != nil {
		return nil, fmt.Errorf("read history: %w", err)
	}
	if slices.ContainsFunc(buckets, func(b store.Bucket) bool { return !s.declared.AllowsAll(b.Min, b.Max) }) {
		return s.withoutInvalid(ctx, q, buckets)
	}
	out := make([]forecast.Bucket, len(buckets))
	for i, b := range buckets {
		out[i] = forecast.Bucket{Start: b.Start, Mean: b.Avg(), Last: forecast.Reading{Time: b.LastTime, Value: b.Last}}
	}
	return out, nil
}

// withoutInvalid corrects the buckets of a store, which knows no declarations. A bucket becomes a gap if it has no valid
// reading, or if it ends with an invalid one and the others have expired.
func (s *storedSeries) withoutInvalid(ctx context.Context, q store.Aggregate, buckets []store.Bucket) ([]forecast.Bucket, error) {
	means, err := s.validMeans(ctx, q)
	if err != nil {
		return nil, err
	}
	var out []forecast.Bucket
	for _, b := range buckets {
		mean, found := means[b.Start]
		if !found {
			continue
		}
		last := []forecast.Reading{{Time: b.LastTime, Value: b.Last}}
		if !s.declared.Allows(b.Last) {
			if last, err = s.latestIn(ctx, b.Start, b.LastTime+1, 1); err != nil {
				return nil, err
			}
		}
		if len(last) > 0 {
			out = append(out, forecast.Bucket{Start: b.Start, Mean: mean, Last: last[0]})
		}
	}
	return out, nil
}

// validMeans returns the means of the valid readings by the start of their bucket.
func (s *storedSeries) validMeans(ctx context.Context, a store.Aggregate) (map[int64]float64, error) {
	funcs, err := aggregate.ParseFuncs("avg")
	if err != nil {
		return nil, err
	}
	q := aggregate.Query{
		Selection: aggregate.Selection{IDs: []string{s.device}, Now: time.Now().UnixMicro()},
		Funcs:     funcs, Sensors: []string{s.sensor}, From: a.From, To: a.To, Step: a.StepMicros, Limit: v1.ReadingsLimitMax,
	}
	means := map[int64]float64{}
	for {
		page, err := s.server.computeBuckets(ctx, q)
		if err != nil {
			return nil, err
		}
		for _, row := range page.Rows {
			if row.Sensor == s.sensor && !math.IsNaN(row.Values[0]) { // a name also selects its tagged series
				means[row.Start] = row.Values[0]
			}
		}
		if !page.More {
			return means, nil
		}
		q.After = &page.Rows[len(page.Rows)-1].Position
	}
}
