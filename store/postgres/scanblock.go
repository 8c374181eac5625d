package postgres

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// scanBlock reads consecutive devices of a scan in a window of time.
type scanBlock struct {
	scanner *scanner
	first   int // position of the first device
	window  gap

	positions map[string]int
	readings  []telemetry.Row // Device is a position, and Sensor a scan.Name
	count     int             // of the rows that the server has sent
}

// limit does not apply to a block that cannot be divided.
func (b *scanBlock) limit() int {
	if b.scanner.devices == 1 && b.window.to-b.window.from <= 1 {
		return math.MaxInt
	}
	return scanRowsMax
}

func (b *scanBlock) ids() []string {
	return b.scanner.request.Devices[b.first : b.first+b.scanner.devices]
}

// where selects the devices and sensors of the block in a period.
func (b *scanBlock) where(p *parameters, period gap) string {
	where := "device_id = any(" + p.add(b.ids()) + ")" + period.condition(p)
	sensors := &b.scanner.request.Sensors
	switch {
	case len(sensors.Prefixes) > 0:
		where += fmt.Sprintf(" and (sensor = any(%s) or sensor ^@ any(%s))", p.add(asTexts(sensors.Names)), p.add(asTexts(sensors.Prefixes)))
	case len(sensors.Names) > 0:
		where += fmt.Sprintf(" and sensor = any(%s)", p.add(asTexts(sensors.Names)))
	}
	return where
}

func asTexts(list []string) []string {
	out := make([]string, len(list))
	for i, s := range list {
		out[i] = asText(s)
	}
	return out
}

// readBlock reads the next block of a scan.
func (s *scanner) readBlock(ctx context.Context, c *conn, cluster string) (err error) {
	if s.at, err = s.db.requireWatermarks(ctx, c, cluster, s.shard, s.required); err != nil {
		return err
	}
	s.rows.Reset()
	s.devices = min(s.devices, s.rows.Last+1-s.rows.First)
	b := &s.block
	*b = scanBlock{scanner: s, first: s.rows.First, window: s.window(), readings: b.readings[:0], positions: make(map[string]int, s.devices)}
	for i, id := range b.ids() {
		b.positions[id] = b.first + i
	}
	if err := b.readReadings(ctx, c); err != nil || !s.request.Rollups || b.count >= b.limit() {
		return err
	}
	return b.readRollups(ctx, c, s.rows)
}

func (b *scanBlock) readReadings(ctx context.Context, c *conn) error {
	var p parameters
	where := b.where(&p, b.window)
	sql := "select time, received, sensor, value, score, quality, device_id from telemetry where " + where
	if include := b.scanner.request.Include; include&telemetry.QualityMarked != 0 {
		sql += " union all select time, received, " + markedKey + ", " + markedValue + ", 0::real, quality, device_id " +
			"from telemetry_marked where " + where + markedIncluded(include)
	}
	sql += " limit " + p.add(b.limit())
	rows, err := c.Query(ctx, sql, append([]any{pgx.QueryResultFormats{pgx.BinaryFormatCode}}, p...)...)
	if err != nil {
		return err
	}
	defer rows.Close()
	for names := map[string]string{}; rows.Next(); {
		values := rows.RawValues()
		point, err := decodePoint(rows.FieldDescriptions()[0].Format, values, names)
		if err != nil {
			return err
		}
		b.add(values[len(values)-1], &point)
	}
	return rows.Err()
}

func (b *scanBlock) add(id []byte, point *store.Point) {
	b.count++
	device, name := b.positions[string(id)], b.scanner.rows.Name(point.Sensor)
	if name != scan.Unselected && !b.scanner.deleted[device].Covers(point.Sensor, point.Time, point.Received) {
		row := point.Row()
		row.Device, row.Sensor = uint32(device), uint32(name)
		b.readings = append(b.readings, row)
	}
}

// addTo passes the readings on in the order of their arrival.
func (b *scanBlock) addTo(out *scan.Rows) {
	slices.SortFunc(b.readings, func(x, y telemetry.Row) int {
		if x.Device != y.Device {
			return cmp.Compare(x.Device, y.Device)
		}
		return cmp.Or(cmp.Compare(x.Sensor, y.Sensor), cmp.Compare(x.Time, y.Time), cmp.Compare(x.Received, y.Received), cmp.Compare(x.Value, y.Value))
	})
	for i := range b.readings {
		row := &b.readings[i]
		out.Add(int(row.Device), scan.Name(row.Sensor), row)
	}
}

const (
	scannedRollup = `, count, min, max, sum, first, first_time, last, last_time, received, time_fingerprint, false,
		timed_count, coalesce(time_weighted_avg, 0), coalesce(max_gap_us, 0), rising is true, two_valued is true`
	scanRollups       = `select device_id, sensor` + scannedRollup + ` from telemetry_rollups where `
	scanMarkedRollups = ` union all select device_id, ` + markedKey + scannedRollup + ` from telemetry_marked_rollups where `
	// scanExpiredHours adds the hourly aggregates that have outlived store.retention. They know neither first values nor
	// receive times.
	scanExpiredHours = ` union all select device_id, sensor, count::bigint, min, max, sum, last, last_time, last, last_time, last_time, 0, true,
		0, 0, 0, false, false
		from telemetry_1h h where %s
		and not exists (select from telemetry_rollups r where r.device_id = h.device_id and r.time = h.time and r.sensor = h.sensor)
		and h.count > (select count(*) from telemetry t
			where t.device_id = h.device_id and t.sensor = h.sensor and t.time >= h.time and t.time < h.time + interval '1 hour')`
)

func (b *scanBlock) readRollups(ctx context.Context, c *conn, out *scan.Rows) error {
	hours := b.window
	if hours.from == b.scanner.period.from {
		hours.from = store.HourOf(hours.from)
	}
	expired, err := b.scanner.aggregatedBefore(ctx, c)
	if err != nil {
		return err
	}
	var p parameters
	sql := scanRollups + b.where(&p, hours)
	if r := b.scanner.request; r.Pieces && r.Include != 0 {
		sql += scanMarkedRollups + b.where(&p, hours)
	}
	if hours.from < expired {
		sql += fmt.Sprintf(scanExpiredHours, b.where(&p, gap{hours.from, min(hours.to, expired)}))
	}
	sql += " limit " + p.add(b.limit()-b.count)
	var id, sensor string
	var first, last, received time.Time
	s := scan.Summary{Rollup: true}
	rows, _ := c.Query(ctx, sql, p...) // ForEachRow returns the error
	columns := []any{&id, &sensor, &s.Count, &s.Min, &s.Max, &s.Sum, &s.First, &first, &s.Last, &last, &received, &s.Coverage, &s.NoFirst}
	var t scan.Timing
	columns = append(columns, &t.Count, &t.Mean, &t.Gap, &t.Rising, &t.Binary)
	_, err = pgx.ForEachRow(rows, columns, func() error {
		b.count++
		s.FirstTime, s.LastTime = first.UnixMicro(), last.UnixMicro()
		s.Detail = nil
		if t.Count > 0 && b.scanner.request.Pieces {
			t.Length = s.LastTime - s.FirstTime
			s.Detail = &scan.Detail{Timing: t}
		}
		s.Coverage = cmp.Or(s.Coverage, math.MaxUint64)
		device, name := b.positions[id], out.Name(sensor)
		if name != scan.Unselected && !b.scanner.deleted[device].Covers(sensor, s.FirstTime, received.UnixMicro()) {
			out.AddSummary(device, name, &s)
		}
		return nil
	})
	return err
}

// selectAggregatedBefore also notices chunks that were dropped by hand.
const selectAggregatedBefore = `select greatest($1, (select max(expired_before) from ` + versionTable + `), coalesce(
	(select min(range_start) from timescaledb_information.chunks where hypertable_schema = current_schema() and hypertable_name = 'telemetry'),
	now()))`

// aggregatedBefore returns the time before which the continuous aggregates may have readings that have expired.
func (s *scanner) aggregatedBefore(ctx context.Context, c *conn) (int64, error) {
	s.db.mu.Lock()
	aggregates := s.db.aggregates
	s.db.mu.Unlock()
	if !aggregates {
		return math.MinInt64, nil
	}
	if s.aggregated.IsZero() {
		var retained time.Time
		if keep := s.db.Retention(); keep > 0 {
			retained = time.Now().Add(-keep)
		}
		if err := c.QueryRow(ctx, selectAggregatedBefore, retained).Scan(&s.aggregated); err != nil {
			return 0, fmt.Errorf("check which readings have expired: %w", err)
		}
	}
	return min(s.aggregated.UnixMicro(), s.db.lastTier().catalog.Start()), nil
}
