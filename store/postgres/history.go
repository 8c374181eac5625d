package postgres

import (
	"context"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// With a tier, the refresh policies look back only as far as all readings are in the database. Older readings, as from an
// import, reach telemetry_1h through sluice_add_history.

// historyMargin covers readings that would leave the range of the policy before its next run.
const historyMargin = 2 * time.Hour

// historyPeriod returns the times of the readings that the policy of telemetry_1h may miss although they are kept.
func (db *DB) historyPeriod(now time.Time) gap {
	period := gap{timeMin, timeMin}
	if !db.hasAggregates() {
		return period
	}
	if db.cfg.LocalRetention > 0 {
		start := db.refreshStart(aggregateViews[1], history{})
		period.to = now.Add(historyMargin - start).UnixMicro()
	} else if horizon := db.lastTier().catalog.Horizon; horizon > 0 {
		period.to = horizon
	}
	limits := db.certainLimits()
	for _, keep := range []time.Duration{limits.Readings, limits.Aggregates} {
		if keep > 0 {
			period.from = max(period.from, store.HourOf(now.Add(-keep).UnixMicro()))
		}
	}
	return period
}

// addHistory follows the COPY of the same rows, whose locks keep their chunks from moving to the tier.
func (w *writer) addHistory(ctx context.Context, parts []rowRange) error {
	period := w.db.historyPeriod(time.Now())
	if period.from >= period.to {
		return nil
	}
	var checked, unchecked historyRows
	for k, r := range w.requests { // each has one part
		before := len(checked.times) + len(unchecked.times)
		for p, i := range rowsOf(parts[k:k+1], tableReadings) {
			switch row := &p.batch.Rows[i]; {
			case !period.contains(row.Time):
			case r.tiered.of(*row) == tierUnknown:
				unchecked.add(p.batch, row)
			default:
				checked.add(p.batch, row)
			}
		}
		if len(checked.times)+len(unchecked.times) > before { // two lanes must not both insert a missing bucket
			if err := w.lockStored(ctx, r.batch.Shard); err != nil {
				return err
			}
		}
	}
	if h := &checked; len(h.times) > 0 {
		if _, err := w.exec(ctx, "select sluice_add_history($1, $2, $3, $4)", instants(h.times), h.devices, h.sensors, h.values); err != nil {
			return fmt.Errorf("aggregate history: %w", err)
		}
	}
	if h := &unchecked; len(h.times) > 0 {
		if _, err := w.exec(ctx, insertUnchecked, h.shards, instants(h.times), h.devices, h.sensors, h.values, instants(h.received)); err != nil {
			return fmt.Errorf("defer the aggregation of history: %w", err)
		}
	}
	return nil
}

// historyRows are readings as the arrays of a statement.
type historyRows struct {
	shards, times, received []int64
	devices, sensors        []string
	values                  []float64
}

func (h *historyRows) add(b *telemetry.Batch, row *telemetry.Row) {
	h.shards = append(h.shards, int64(b.Shard))
	h.times = append(h.times, row.Time)
	h.received = append(h.received, row.Received)
	h.devices = append(h.devices, b.Devices[row.Device])
	h.sensors = append(h.sensors, b.Sensors[row.Sensor])
	h.values = append(h.values, row.Value)
}
