package postgres

import (
	"iter"
	"time"

	"github.com/sluice-iot/sluice/store"
)

// Rows of a columnar table are divided among several COPY statements, by the route that suits each.

const (
	hourMicros = int64(time.Hour / time.Microsecond)
	// batchRowsMin is the number of rows of one hour below which a batch costs readers more than it saves.
	batchRowsMin = 200
	// batchAheadMax keeps batches out of long chunks, which can be cut only while they are uncompressed.
	batchAheadMax = 15 * time.Hour
	// skewMax is the largest difference between the time and the receipt of a punctual row. Other rows get batches of their
	// own, because one of them would make queries of recent data open the whole batch.
	skewMax = time.Minute
	// hourEndedAfter is shorter than the 15 minutes after which the jobs process an hour, which allows for clock skew.
	hourEndedAfter = 10 * time.Minute

	// sortLocksMax bounds the locks of one batch. Beyond it, the COPY waits for the chunk itself.
	sortLocksMax = 48
)

// route is a set of flags that says how a row is written. The zero value is an ordinary COPY.
type route uint8

const (
	routeBatch  route = 1 << iota // compressed while it is copied
	routeSkewed                   // in a batch, apart from punctual rows
	routeStale                    // recorded in sluice_stale_hours instead of invalidating the aggregates of all devices
	routeCount
)

// router assigns routes to the rows of one table. All rows must be counted first.
type router struct {
	batches, stale gap // the times for which these routes are open
	rowsMin        int
	rows           map[int64]*[2]int // punctual and skewed, by hour
	lastHour       int64
	last           *[2]int
}

// newRouter returns nil if all rows take the ordinary route.
func (w *writer) newRouter(table int) *router {
	t, now := &w.layouts[table], time.Now()
	if !t.Columnar || t.Obstacle != "" || !w.conn.columnar {
		return nil
	}
	r := &router{batches: gap{t.ColumnarResumed.UnixMicro(), now.Add(batchAheadMax).UnixMicro()}, rows: map[int64]*[2]int{}}
	if w.db.cfg.Columnar != ColumnarAlways {
		r.rowsMin = batchRowsMin
	}
	if t.HourlySince != nil {
		r.stale = gap{t.HourlySince.UnixMicro(), endedBefore(now)}
	}
	return r
}

// endedBefore returns the end of the last hour that may have been sorted and aggregated.
func endedBefore(now time.Time) int64 { return store.HourOf(now.Add(-hourEndedAfter).UnixMicro()) }

func (g gap) contains(t int64) bool { return g.from <= t && t < g.to }

func isSkewed(t, received int64) bool { return max(t-received, received-t) > skewMax.Microseconds() }

// counter returns the number of rows that would share batches with a row.
func (r *router) counter(t, received int64) *int {
	if hour := t / hourMicros; r.last == nil || hour != r.lastHour {
		if r.rows[hour] == nil {
			r.rows[hour] = new([2]int)
		}
		r.lastHour, r.last = hour, r.rows[hour]
	}
	if isSkewed(t, received) {
		return &r.last[1]
	}
	return &r.last[0]
}

func (r *router) route(t, received int64) (out route) {
	if r.stale.contains(t) {
		out = routeStale
	}
	switch {
	case !r.batches.contains(t) || *r.counter(t, received) < r.rowsMin:
		return out
	case isSkewed(t, received):
		return out | routeBatch | routeSkewed
	}
	return out | routeBatch
}

// split divides the rows of a table into runs of one device and route, ordered by device.
func (r *router) split(parts []rowRange, table int) (runs [routeCount][]rowRange) {
	for p, i := range rowsOf(parts, table) {
		*r.counter(p.batch.Rows[i].Time, p.batch.Rows[i].Received)++
	}
	for p, i := range rowsOf(parts, table) {
		row := &p.batch.Rows[i]
		list := &runs[r.route(row.Time, row.Received)]
		if n := len(*list) - 1; n >= 0 && (*list)[n].batch == p.batch && (*list)[n].end == i && p.batch.Rows[i-1].Device == row.Device {
			(*list)[n].end++
		} else {
			*list = append(*list, rowRange{p.batch, i, i + 1, p.marked})
		}
	}
	for i := range runs {
		runs[i] = byDevice(runs[i])
	}
	return runs
}

// rowsOf yields the positions of the rows that belong to a table.
func rowsOf(parts []rowRange, table int) iter.Seq2[*rowRange, int] {
	return func(yield func(*rowRange, int) bool) {
		for k := range parts {
			p := &parts[k]
			for i := p.next; i < p.end; i++ {
				if p.table(&p.batch.Rows[i]) == table && !yield(p, i) {
					return
				}
			}
		}
	}
}

func (r *rowRange) firstDevice() string { return r.batch.Devices[r.batch.Rows[r.next].Device] }

func byDevice(runs []rowRange) []rowRange {
	return mergeSorted(runs, (*rowRange).firstDevice)
}

// mergeSorted is a stable sort for a list that consists of a few sorted parts.
func mergeSorted[T any](list []T, key func(*T) string) []T {
	var parts [][]T
	for start, i := 0, 1; i <= len(list); i++ {
		if i == len(list) || key(&list[i]) < key(&list[i-1]) {
			parts = append(parts, list[start:i])
			start = i
		}
	}
	return mergeParts(parts, key)
}

func mergeParts[T any](parts [][]T, key func(*T) string) []T {
	switch len(parts) {
	case 0:
		return nil
	case 1:
		return parts[0]
	}
	a, b := mergeParts(parts[:len(parts)/2], key), mergeParts(parts[len(parts)/2:], key)
	out := make([]T, 0, len(a)+len(b))
	for len(a) > 0 && len(b) > 0 {
		if key(&b[0]) < key(&a[0]) {
			out, b = append(out, b[0]), b[1:]
		} else {
			out, a = append(out, a[0]), a[1:]
		}
	}
	return append(append(out, a...), b...)
}

// inBatchOrder reports whether readings are ordered by device, sensor and time. The server does not check that, and
// queries would miss rows of a batch in another order.
func inBatchOrder(runs []rowRange) bool {
	var device, sensor string
	var at int64
	for p, i := range rowsOf(runs, tableReadings) {
		row := &p.batch.Rows[i]
		d, s := p.batch.Devices[row.Device], p.batch.Sensors[row.Sensor]
		if d < device || d == device && (s < sensor || s == sensor && row.Time < at) {
			return false
		}
		device, sensor, at = d, s, row.Time
	}
	return true
}
