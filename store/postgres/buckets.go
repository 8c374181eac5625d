package postgres

import (
	"fmt"
	"strings"
)

// Readings, minutes and hours expire at different times, so the same bucket can have several sources. The queries in this
// file all return bucketColumns.
const bucketColumns = "device_id, time, sensor, count, min, max, sum, last, last_time"

func bucketsOfView(view, where string) string {
	return "select " + bucketColumns + " from " + view + " where " + where
}

func bucketsOfReadings(step int64, where string) string {
	return fmt.Sprintf(`select device_id, date_bin(interval '%d microseconds', time, timestamptz 'epoch'), sensor, count(*), min(value), max(value),
		coalesce(sum(value) filter (where abs(value) < 1e290), 0), (array_agg(value order by time desc, received desc, value desc))[1], max(time)
		from telemetry where %s group by 1, 2, 3`, step, where)
}

func bucketsOfMinutes(step int64, where string) string {
	return fmt.Sprintf(`select device_id, date_bin(interval '%d microseconds', time, timestamptz 'epoch'), sensor, sum(count)::bigint, min(min), max(max),
		sum(sum), (array_agg(last order by last_time desc))[1], max(last_time)
		from telemetry_1m where %s group by 1, 2, 3`, step, where)
}

// recomputed lists the sources that are finer than the view with the given step.
func recomputed(step int64, where string, deleted deletedFilter) []string {
	sources := []string{bucketsOfReadings(step, where+deleted.readings)}
	if step > aggregateViews[0].Step.Microseconds() {
		sources = append(sources, bucketsOfMinutes(step, where+deleted.buckets))
	}
	return sources
}

// fullest is a subquery that takes each bucket from the source in which it counts the most readings. The readings alone
// would not do: a late one from before the retention creates a chunk in which all others are missing.
func fullest(sources ...string) string {
	return "(select distinct on (device_id, time, sensor) * from (" + strings.Join(sources, " union all ") + ") candidates(" + bucketColumns +
		") order by device_id, time, sensor, count desc) fullest"
}
