package scoring

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// invalidMax bounds the search among invalid readings, so that a probe that failed long ago does not delay other devices.
const invalidMax = 10_000

// Reader returns stored readings in the order of the query, and fewer than its limit only at their end.
type Reader func(context.Context, store.Query) ([]store.Point, error)

// Resume returns a Stream in the state that it would have after all stored readings of a device before a time. Its cost does
// not depend on the length of the history.
func (f *Features) Resume(ctx context.Context, read Reader, device string, before int64) (*Stream, error) {
	var points []store.Point
	first := map[int][]store.Point{}
	for i, sensor := range f.Sensors {
		// The latest n readings of every sensor include the value that it has in each of the latest n rows.
		need := f.needs[i]
		n := max(need.latest, f.window)
		q := store.Query{Device: device, Sensor: sensor, From: math.MinInt64, To: before, Desc: true}
		latest, abandoned, err := f.readTimes(ctx, read, q, n, invalidMax)
		q.Desc = false
		switch {
		case err != nil || need.first == 0:
		case len(latest) == n: // valid readings exist, so the search ends at the earliest
			first[i], _, err = f.readTimes(ctx, read, q, need.first, math.MaxInt)
		case abandoned:
			first[i], _, err = f.readTimes(ctx, read, q, need.first, invalidMax)
		}
		if err != nil {
			return nil, fmt.Errorf("read the history of sensor %q of %s: %w", sensor, device, err)
		}
		points = append(points, latest...)
	}
	slices.SortFunc(points, func(a, b store.Point) int { return cmp.Compare(a.Time, b.Time) })
	s := f.NewStream()
	for i := range points {
		s.Add(&points[i], func() {})
	}
	for i, points := range first {
		s.sensors[i].first = s.sensors[i].first[:0]
		for _, p := range points {
			s.sensors[i].first = append(s.sensors[i].first, p.Value)
		}
	}
	return s, nil
}

// readTimes returns the readings of up to n distinct times. Of several with one time, it keeps the first in ascending order.
// It abandons the search after more than skipMax consecutive invalid readings.
func (f *Features) readTimes(ctx context.Context, read Reader, q store.Query, n, skipMax int) (points []store.Point, abandoned bool, err error) {
	skipped := 0
	for q.Limit = n + 1; ; q.Limit = max(q.Limit, 1000) {
		page, err := read(ctx, q)
		if err != nil {
			return nil, false, err
		}
		for _, p := range page {
			switch last := len(points) - 1; {
			case p.Quality&telemetry.QualityBad != 0:
				skipped++
				if skipped > skipMax {
					return points, true, nil
				}
			case !f.Takes(&p):
			case last >= 0 && points[last].Time == p.Time:
				if q.Desc {
					points[last] = p
				}
			case len(points) == n:
				return points, false, nil
			default:
				points = append(points, p)
				skipped = 0
			}
		}
		if len(page) < q.Limit {
			return points, false, nil
		}
		q.After = &page[len(page)-1]
	}
}
