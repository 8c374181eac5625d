package store

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// ScanPlan is the part of a scan that reads the embedded store.
type ScanPlan struct {
	Pages   []scan.Page
	Covered uint64 // the pages have all rows up to this log index
	Release func() // must be called; replaced files stay until then
}

// RollupPart converts a row of a rollup in the embedded store.
func RollupPart(p *Point) scan.Summary {
	half := uint64(p.Score * coverageHalf)
	switch {
	case strings.HasSuffix(p.Sensor, telemetry.RollupCount):
		return scan.Remainder(p.Time, uint64(p.Value), 0, half)
	case strings.HasSuffix(p.Sensor, telemetry.RollupSum) && half == 0: // without a fingerprint, any time matches
		return scan.Remainder(p.Time, 0, p.Value, math.MaxUint64)
	case strings.HasSuffix(p.Sensor, telemetry.RollupSum):
		return scan.Remainder(p.Time, 0, p.Value, half*coverageHalf)
	}
	return scan.Summary{
		Count: 1, Min: p.Value, Max: p.Value, Sum: p.Value,
		First: p.Value, FirstTime: p.Time, Last: p.Value, LastTime: p.Time,
		Rollup: true, Coverage: uint64(CoverageOf(p.Time)),
	}
}

// BucketOfSummary returns a bucket without Start and Sensor.
func BucketOfSummary(s *scan.Summary) Bucket {
	return Bucket{
		Count: s.Count, Min: s.Min, Max: s.Max, Sum: s.Sum,
		First: s.First, FirstTime: s.FirstTime, NoFirst: s.NoFirst, Last: s.Last, LastTime: s.LastTime,
	}
}

// Row returns the point without its sensor.
func (p *Point) Row() telemetry.Row {
	return telemetry.Row{Time: p.Time, Received: p.Received, Value: p.Value, Score: p.Score, Quality: p.Quality}
}

// ByDevice is a scan.Source that runs queries for each device. It serves during an upgrade, while shards cannot scan.
// It returns no rollups.
type ByDevice func(context.Context, Query) ([]Point, error)

// byDevicePage is the limit of one query.
const byDevicePage = 20_000

// Scan implements scan.Source.
func (read ByDevice) Scan(ctx context.Context, r *scan.Request, visit func(*scan.Slice) error) error {
	sensors := r.Sensors.Names
	if r.Sensors.All() || len(r.Sensors.Prefixes) > 0 {
		sensors = []string{""}
	}
	return scan.Merge(ctx, r, func(context.Context) (pages []scan.Page, release func(), err error) {
		for _, sensor := range sensors {
			pages = append(pages, *read.page(r, sensor, 0, r.From))
		}
		return pages, func() {}, nil
	}, visit)
}

// page returns the readings of a sensor, starting at a device and time.
func (read ByDevice) page(r *scan.Request, sensor string, device int, from int64) *scan.Page {
	load := func(ctx context.Context, rows *scan.Rows) error {
		q := Query{Device: r.Devices[rows.First], Sensor: sensor, From: from, To: r.To, Limit: byDevicePage, Include: r.Include}
		points, next, err := read.wholeTimes(ctx, q)
		slices.SortStableFunc(points, func(a, b Point) int { return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Received, b.Received)) })
		for i := range points {
			if name := rows.Name(points[i].Sensor); name != scan.Unselected {
				rows.Add(rows.First, name, new(points[i].Row()))
			}
		}
		if next < r.To {
			rows.Next = read.page(r, sensor, rows.First, next)
		} else if rows.First < rows.Last {
			rows.Next = read.page(r, sensor, rows.First+1, r.From)
		}
		return err
	}
	return &scan.Page{First: device, Last: len(r.Devices) - 1, MinTime: from, Load: load}
}

// wholeTimes returns about a page of points, which are all those before next.
func (read ByDevice) wholeTimes(ctx context.Context, q Query) (points []Point, next int64, err error) {
	for {
		page, err := read(ctx, q)
		if points = append(points, page...); err != nil || len(page) < q.Limit {
			return points, q.To, err
		}
		q.After = &page[len(page)-1]
		if n := slices.IndexFunc(points, func(p Point) bool { return p.Time == q.After.Time }); n > 0 {
			return points[:n], q.After.Time, nil
		}
	}
}
