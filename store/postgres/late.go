package postgres

import (
	"context"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// An invalidation has no device, so one late reading makes TimescaleDB recompute its period for the whole fleet. Late readings
// mark their device and hour for sluice_aggregate instead.

const (
	// delayedSeriesMax is the number of delayed series in a live flush above which the fleet is behind, rather than some
	// clocks. A refresh is cheaper then.
	delayedSeriesMax = 1000
	// refreshedAlways is the age up to which the policies reach a reading under any retention rule.
	refreshedAlways = retentionMin*3/4 - historyMargin - time.Hour

	markUnrefreshed = "select sluice_mark_unrefreshed($1, $2)"
)

// latePeriod returns the times at which the readings of this writer may already have stored buckets.
func (w *writer) latePeriod(now time.Time) gap {
	t := &w.layouts[tableReadings]
	windowed := t.Columnar && t.batches && w.db.BatchWindow() > 0
	marks := windowed || !w.db.cfg.TransferTarget && !t.InvalidateLate
	if t.Chunk == 0 || w.conn.timescale < releaseSkipInvalidation || !marks {
		return gap{}
	}
	history := w.db.historyPeriod(now)
	period := gap{max(history.from, history.to) + hourMicros, now.Add(-w.db.refreshEnd(aggregateViews[0])).UnixMicro()}
	if w.requests[0].batch.Lane != telemetry.LaneLate { // older readings are the backlog of the whole fleet
		period.from = max(period.from, now.Add(-time.Hour).UnixMicro())
	}
	return period
}

// copyLate copies the readings whose buckets are already stored, and returns the others. It copies none if users have
// aggregates of their own, which need the invalidations.
func (w *writer) copyLate(ctx context.Context, parts []rowRange) (others []rowRange, err error) {
	period := w.latePeriod(time.Now())
	late, _ := divideByTime(parts, period)
	if len(late) == 0 || len(late) > delayedSeriesMax && w.requests[0].batch.Lane != telemetry.LaneLate {
		return parts, nil
	}
	var before time.Time
	if err := w.conn.QueryRow(ctx, "select sluice_late_before()").Scan(&before); err != nil {
		return nil, fmt.Errorf("find the end of the stored aggregates: %w", err)
	}
	period.to = min(period.to, before.UnixMicro())
	if late, others = divideByTime(parts, period); len(late) == 0 {
		return parts, nil
	}
	if skips, err := w.exec(ctx, skipInvalidation); err != nil || skips == 0 {
		return parts, err
	}
	if err := w.markHours(ctx, "select sluice_mark_stale($1, $2)", late); err != nil {
		return nil, err
	}
	if err := w.copyFrom(ctx, copyTelemetry, &rowReader{parts: late}, countRows(late, tableReadings)); err != nil {
		return nil, err
	}
	_, err = w.exec(ctx, "set local timescaledb.skip_cagg_invalidation = off")
	return others, err
}

// markOld marks readings that invalidate their period, in case a retention rule keeps the policies from refreshing it.
func (w *writer) markOld(ctx context.Context, parts []rowRange) error {
	if w.layouts[tableReadings].Chunk == 0 {
		return nil
	}
	now := time.Now()
	history := w.db.historyPeriod(now)
	old, _ := divideByTime(parts, gap{max(history.from, history.to), now.Add(-refreshedAlways).UnixMicro()})
	return w.markHours(ctx, markUnrefreshed, old)
}

// divideByTime returns the runs of each series that lie in a period, and the remaining rows.
func divideByTime(parts []rowRange, period gap) (inside, others []rowRange) {
	for _, p := range parts {
		rows := p.batch.Rows
		selected := func(i int) bool { return period.contains(rows[i].Time) && !p.isMarked(&rows[i]) }
		for start, end := p.next, 0; start < p.end; start = end {
			in := selected(start)
			end = start + 1
			for end < p.end && selected(end) == in && (!in || sameSeries(&rows[start], &rows[end])) {
				end++
			}
			if run := (rowRange{p.batch, start, end, p.marked}); in {
				inside = append(inside, run)
			} else {
				others = append(others, run)
			}
		}
	}
	return inside, others
}

// markHours passes the hours and devices of some readings to a statement.
func (w *writer) markHours(ctx context.Context, sql string, parts []rowRange) error {
	var hours []int64
	var devices []string
	seen := map[moment]bool{}
	for p, i := range rowsOf(parts, tableReadings) {
		row := &p.batch.Rows[i]
		if m := (moment{p.batch.Devices[row.Device], store.HourOf(row.Time)}); !seen[m] {
			seen[m] = true
			hours = append(hours, m.time)
			devices = append(devices, asText(m.device))
		}
	}
	if len(hours) == 0 {
		return nil
	}
	_, err := w.exec(ctx, sql, instants(hours), devices)
	return err
}
