// Package devicescan emulates a scan with queries for each device. Tests compare the scans of the stores with it.
package devicescan

import (
	"cmp"
	"context"
	"slices"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
)

// Source is a scan.Source that returns no rollups.
type Source func(context.Context, store.Query) ([]store.Point, error)

// pageReadings is the limit of one query.
const pageReadings = 20_000

// Scan implements scan.Source.
func (read Source) Scan(ctx context.Context, r *scan.Request, visit func(*scan.Slice) error) error {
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
func (read Source) page(r *scan.Request, sensor string, device int, from int64) *scan.Page {
	load := func(ctx context.Context, rows *scan.Rows) error {
		q := store.Query{Device: r.Devices[rows.First], Sensor: sensor, From: from, To: r.To, Limit: pageReadings, Include: r.Include}
		points, next, err := read.wholeTimes(ctx, q)
		slices.SortStableFunc(points, func(a, b store.Point) int {
			return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Received, b.Received))
		})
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
func (read Source) wholeTimes(ctx context.Context, q store.Query) (points []store.Point, next int64, err error) {
	for {
		page, err := read(ctx, q)
		if points = append(points, page...); err != nil || len(page) < q.Limit {
			return points, q.To, err
		}
		q.After = &page[len(page)-1]
		if n := slices.IndexFunc(points, func(p store.Point) bool { return p.Time == q.After.Time }); n > 0 {
			return points[:n], q.After.Time, nil
		}
	}
}
