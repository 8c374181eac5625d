package postgres

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const markedRollupTable = "telemetry_marked_rollups"

var rollupColumns = []string{
	"time", "device_id", "sensor", "count", "min", "max", "sum", "first", "first_time", "last", "last_time", "received", "time_fingerprint",
	"timed_count", "time_weighted_avg", "max_gap_us", "rising", "two_valued",
}

// rollUp replaces some rows by rollups, within the caller's transaction, and returns the number of good readings.
// Only the rows that it deletes count, so none is counted twice or lost, whatever runs at the same time.
func rollUp(ctx context.Context, c *conn, e *store.Expiry, set rowSet, span gap) (readings uint64, err error) {
	deletion := func(table, columns string, wanted bool) (string, []any) {
		rows := rowSet{table, set.condition, set.args}
		if !wanted {
			rows.condition += " and false"
		}
		return rows.statement("delete from %s returning device_id, sensor, time, received, "+columns, span)
	}
	good, args := deletion("telemetry", "sensor as key, value", set.table == "telemetry")
	marked, _ := deletion("telemetry_marked", markedKey+", "+markedValue, true)
	sql := "with good as (" + good + "), marked as (" + marked + ") table good union all table marked order by device_id, sensor, time, received, value"
	h := hourRoller{expiry: e}
	var device, sensor string
	var at, received time.Time
	var p store.Point
	rows, _ := c.Query(ctx, sql, args...) // ForEachRow returns the error
	_, err = pgx.ForEachRow(rows, []any{&device, &sensor, &at, &received, &p.Sensor, &p.Value}, func() error {
		p.Time, p.Received = at.UnixMicro(), received.UnixMicro()
		h.add(device, sensor, &p)
		if p.Sensor == sensor {
			readings++
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	h.endHour()
	return readings, insertRollups(ctx, c, h.made)
}

// hourRoller makes the rollups of sorted readings.
type hourRoller struct {
	expiry         *store.Expiry
	device, sensor string
	points         []store.Point // of the current sensor and hour
	made           []*store.Rollup
}

func (h *hourRoller) add(device, sensor string, p *store.Point) {
	if len(h.points) > 0 && (device != h.device || sensor != h.sensor || store.HourOf(p.Time) > h.points[0].Time) {
		h.endHour()
	}
	h.device, h.sensor = device, sensor
	h.points = append(h.points, *p)
}

func (h *hourRoller) endHour() {
	if len(h.points) == 0 {
		return
	}
	outline := h.expiry.OutlineOf(h.sensor)
	for _, piece := range outline.Divide(h.points) {
		r := piece.RollUp(h.points)
		r.Device = h.device
		h.made = append(h.made, r)
	}
	h.points = h.points[:0]
}

func insertRollups(ctx context.Context, c *conn, list []*store.Rollup) (err error) {
	var good, marked [][]any
	for _, r := range list {
		k, t := telemetry.ParseKey(r.Sensor), &r.Timing
		row := []any{
			clamp(r.Start), r.Device, k.Sensor, int64(r.Count), r.Min, r.Max, r.Sum,
			r.First, clamp(r.FirstTime), r.Last, clamp(r.LastTime), clamp(r.Received), int64(r.Coverage), int64(t.Count),
		}
		if t.Count > 0 {
			row = append(row, t.Mean, t.Gap, t.Rising, t.Binary)
		} else {
			row = append(row, nil, nil, nil, nil)
		}
		switch status := cmp.Or(string(k.Status), "good"); {
		case k.IsText:
			marked = append(marked, append(row, status, k.Text))
		case k.Status != telemetry.StatusGood:
			marked = append(marked, append(row, status, nil))
		default:
			good = append(good, row)
		}
	}
	if len(good) > 0 {
		_, err = c.CopyFrom(ctx, pgx.Identifier{rollupTable}, rollupColumns, pgx.CopyFromRows(good))
	}
	if len(marked) > 0 && err == nil {
		_, err = c.CopyFrom(ctx, pgx.Identifier{markedRollupTable}, slices.Concat(rollupColumns, []string{"status", "text"}), pgx.CopyFromRows(marked))
	}
	return err
}
