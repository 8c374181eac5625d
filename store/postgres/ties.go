package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/store"
)

// lastTies corrects the last values that come from a continuous aggregate, which picks any of several readings with the
// same time. The last one to arrive counts.
type lastTies map[readingTime]*store.Bucket

type readingTime struct {
	device, sensor string
	time           int64
}

func (t lastTies) add(s *stretch, device string, buckets []store.Bucket) {
	for i := range buckets {
		b := &buckets[i]
		inHole := func(g gap) bool { return max(g.from, s.expired) <= b.LastTime && b.LastTime < g.to }
		if b.Min != b.Max && s.lo <= b.LastTime && b.LastTime < s.hi && !slices.ContainsFunc(s.holes, inHole) {
			t[readingTime{device, b.Sensor, b.LastTime}] = b
		}
	}
}

// tieLookupRows readings take about as long to search as one statement takes to plan.
const tieLookupRows = 4000

// resolve applies the deletions of q. It looks up each time separately if that skips many readings.
func (t lastTies) resolve(ctx context.Context, c *conn, q *store.Aggregate) error {
	byTime, readings := map[int64][]readingTime{}, uint64(0)
	for key, b := range t {
		byTime[key.time] = append(byTime[key.time], key)
		readings += b.Count
	}
	if readings < tieLookupRows*uint64(len(byTime)) {
		return t.search(ctx, c, q, slices.Collect(maps.Keys(t)))
	}
	for _, keys := range byTime {
		if err := t.search(ctx, c, q, keys); err != nil {
			return err
		}
	}
	return nil
}

func (t lastTies) search(ctx context.Context, c *conn, q *store.Aggregate, keys []readingTime) error {
	var devices, sensors []string
	var times []time.Time
	period := gap{timeMax, timeMin}
	for _, key := range keys {
		devices = append(devices, key.device)
		sensors = append(sensors, key.sensor)
		times = append(times, time.UnixMicro(key.time))
		period = gap{min(period.from, key.time), max(period.to, key.time+1)}
	}
	slices.Sort(devices)
	slices.Sort(sensors)
	devices = slices.Compact(devices)
	p := parameters{devices, slices.Compact(sensors), times, devices[0], devices[len(devices)-1]}
	// "is true" keeps the times a hashed filter. As index keys, they would be tried for every device and chunk.
	sql := `select device_id, sensor, time, (array_agg(value order by received desc, value desc))[1] from telemetry
		where device_id between $4 and $5 and device_id = any($1) and sensor = any($2) and (time = any($3)) is true` +
		period.condition(&p) + newDeletedFilter(&p, q.Deleted.List()).readings + " group by 1, 2, 3 having count(*) > 1"
	var device, sensor string
	var at time.Time
	var value float64
	rows, _ := c.Query(ctx, sql, p...) // ForEachRow returns the error
	_, err := pgx.ForEachRow(rows, []any{&device, &sensor, &at, &value}, func() error {
		if b := t[readingTime{device, sensor, at.UnixMicro()}]; b != nil {
			b.Last = value
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("order readings with the same time: %w", err)
	}
	return nil
}
