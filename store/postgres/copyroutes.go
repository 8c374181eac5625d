package postgres

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// copyTable copies the rows of telemetry or telemetry_marked, of which there are n.
func (w *writer) copyTable(ctx context.Context, table int, parts []rowRange, n int) error {
	sql, marked := copyTelemetry, table == tableMarked
	if marked {
		sql = copyMarked
	}
	r := w.newRouter(table)
	if r == nil || n == 0 {
		return w.copyFrom(ctx, sql, &rowReader{parts: slices.Clone(parts), marked: marked}, n)
	}
	for i, runs := range r.split(parts, table) {
		rows := 0
		for _, run := range runs {
			rows += run.end - run.next
		}
		if rows > 0 && route(i)&routeStale != 0 {
			if err := w.markStale(ctx, runs); err != nil {
				return err
			}
		}
		sorted := route(i) == routeBatch && !marked && inBatchOrder(runs)
		if err := w.copyBy(ctx, route(i), sorted, sql, &rowReader{parts: runs, marked: marked}, rows); err != nil {
			return err
		}
	}
	return nil
}

// copyChanges copies changes of attributes.
func (w *writer) copyChanges(ctx context.Context, lo, hi int) error {
	ctx, cancel := w.db.bounded(ctx)
	defer cancel()
	lists := [routeCount][]telemetry.Change{w.changes[lo:hi]}
	if r := w.newRouter(tableChanges); r != nil {
		all := mergeSorted(lists[0], func(c *telemetry.Change) string { return c.Device })
		lists[0] = nil
		for i := range all {
			*r.counter(all[i].Time, all[i].Time)++
		}
		for i := range all {
			to := r.route(all[i].Time, all[i].Time)
			lists[to] = append(lists[to], all[i])
		}
	}
	for i, list := range lists {
		if err := w.copyBy(ctx, route(i), false, copyChanges, newChangeReader(list), len(list)); err != nil {
			return err
		}
	}
	return nil
}

const (
	beginRoute = `set local timescaledb.enable_direct_compress_copy = %t; set local timescaledb.enable_direct_compress_copy_sort_batches = %t;
		set local timescaledb.enable_direct_compress_copy_client_sorted = off; set local timescaledb.enable_direct_compress_auto_segmentby = off;
		set local timescaledb.skip_cagg_invalidation = %t`
	endRoute = "set local timescaledb.enable_direct_compress_copy = off; set local timescaledb.skip_cagg_invalidation = off"
)

// copyBy runs one COPY with the settings of a route. Unless the rows are sorted, the server sorts them.
func (w *writer) copyBy(ctx context.Context, r route, sorted bool, sql string, source io.Reader, rows int) error {
	if r == 0 || rows == 0 {
		return w.copyFrom(ctx, sql, source, rows)
	}
	if _, err := w.exec(ctx, fmt.Sprintf(beginRoute, r&routeBatch != 0, !sorted, r&routeStale != 0)); err != nil {
		return err
	}
	if err := w.copyFrom(ctx, sql, source, rows); err != nil {
		return err // the rollback ends the settings
	}
	if r&routeBatch != 0 {
		w.batched += rows
	}
	_, err := w.exec(ctx, endRoute)
	return err
}

// markStale records the hours of late readings. The runs are ordered by device.
func (w *writer) markStale(ctx context.Context, runs []rowRange) error {
	var hours []int64
	var devices []string
	seen := map[moment]bool{}
	for p, i := range rowsOf(runs, tableReadings) {
		if m := (moment{asText(p.firstDevice()), store.HourOf(p.batch.Rows[i].Time)}); !seen[m] {
			seen[m] = true
			hours, devices = append(hours, m.time), append(devices, m.device)
		}
	}
	_, err := w.exec(ctx, "select sluice_mark_stale($1, $2)", instants(hours), devices)
	return err
}

// errSorting makes a batch wait without holding a connection or delaying the other batches of its transaction.
var errSorting = errors.New("a chunk is being sorted")

// trySortLocks takes the advisory locks of sluice_sort_chunk, whose keys are the table and the hour since 1970.
const trySortLocks = "select bool_and(pg_try_advisory_xact_lock_shared($1::text::regclass::oid::int, hour)) from unnest($2::int[]) hour"

// avoidSorts answers the requests that have rows for a chunk which is being sorted.
func (w *writer) avoidSorts(ctx context.Context) (err error) {
	ctx, cancel := w.db.bounded(ctx)
	defer cancel()
	ended := endedBefore(time.Now())
	w.requests = slices.DeleteFunc(w.requests, func(r *request) bool {
		var hours [tableCount][]int32
		eachTime(r.batch, func(table int, t int64) {
			list := &hours[table]
			if t < ended && len(*list) < sortLocksMax && w.layouts[table].hasBatches(t) && !slices.Contains(*list, int32(t/hourMicros)) {
				*list = append(*list, int32(t/hourMicros))
			}
		})
		free := true
		for table, list := range hours {
			if len(list) > 0 && free && err == nil {
				err = w.conn.QueryRow(ctx, trySortLocks, tableNames[table], list).Scan(&free)
			}
		}
		if !free {
			r.done <- errSorting
		}
		return !free
	})
	return err
}
