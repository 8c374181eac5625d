package postgres

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
)

// A lookup of one device in a columnar chunk checks all of its batches. Moments in such chunks are therefore looked for
// together, with one scan for each window of time.

const (
	// windowSpan is the longest window of many devices, whose scan decompresses most batches of that time.
	windowSpan = 30 * time.Second
	// windowDevicesFew may share a window of any length.
	windowDevicesFew = 8
	// unsortedDevicesMax is about the number of batches in a flush, so that more devices lie in all of them.
	unsortedDevicesMax = 100
	// windowRowsMax bounds the rows that one window returns.
	windowRowsMax = 50 * refillPart
)

// deviceCondition selects the rows of at least one device, for a period that begins at from.
func (db *DB) deviceCondition(p *parameters, devices []string, from int64) string {
	condition, all := "device_id = any("+p.add(devices)+")", db.layouts()
	readings := &all[tableReadings]
	if readings.ColumnarSince == nil && all[tableMarked].ColumnarSince == nil {
		return condition
	}
	// TimescaleDB plans a condition on batches for each ID, unless "is true" hides the list. Long lists exclude no batch.
	unsorted := readings.hasBatches(from) && from >= readings.SortedBefore.UnixMicro()
	if len(devices) > scanDevicesMax || unsorted && len(devices) > unsortedDevicesMax {
		condition = "(" + condition + ") is true"
	}
	return fmt.Sprintf("device_id between %s and %s and %s", p.add(slices.Min(devices)), p.add(slices.Max(devices)), condition)
}

// storedInBatches is eachStored for the moments in columnar chunks. It returns the numbers of the other moments.
func (db *DB) storedInBatches(ctx context.Context, c *conn, l lookup, moments []moment, give func(int, string, float64)) (others []int, err error) {
	all := db.layouts()
	var open []int
	for i, m := range moments {
		if all[tableReadings].hasBatches(m.time) || l.marked && all[tableMarked].hasBatches(m.time) {
			open = append(open, i)
		} else {
			others = append(others, i)
		}
	}
	slices.SortFunc(open, func(a, b int) int { return cmp.Compare(moments[a].time, moments[b].time) })
	for len(open) > 0 {
		window := open[:windowLength(moments, open)]
		open = open[len(window):]
		found, complete, err := db.readWindow(ctx, c, l, moments, window)
		if err != nil {
			return nil, err
		}
		if !complete {
			others = append(others, window...)
			continue
		}
		for _, f := range found {
			give(f.moment, f.sensor, math.Float64frombits(f.bits))
		}
	}
	return others, nil
}

// windowLength returns how many of the sorted moments form the next window.
func windowLength(moments []moment, sorted []int) int {
	first, devices := moments[sorted[0]].time, map[string]bool{}
	for n, i := range sorted {
		if len(devices) <= windowDevicesFew {
			devices[moments[i].device] = true
		}
		if len(devices) > windowDevicesFew && moments[i].time-first > windowSpan.Microseconds() {
			return n
		}
	}
	return len(sorted)
}

// readWindow returns the readings at some moments, which are sorted by time. They are incomplete if a device whose clock
// stands still has too many.
func (db *DB) readWindow(ctx context.Context, c *conn, l lookup, moments []moment, window []int) (found []reading, complete bool, err error) {
	wanted := map[moment][]int{}
	var devices []string
	var times []int64
	for _, i := range window {
		m := moment{asText(moments[i].device), moments[i].time}
		wanted[m] = append(wanted[m], i)
		devices, times = append(devices, m.device), append(times, m.time)
	}
	slices.Sort(devices)
	var p parameters
	sql := fmt.Sprintf("select device_id, time, sensor, value, received from %s t where %s%s and (time = any(%s)) is true limit %d",
		l.source(), db.deviceCondition(&p, slices.Compact(devices), times[0]), gap{times[0], times[len(times)-1] + 1}.condition(&p),
		p.add(instants(slices.Compact(times))), windowRowsMax)
	ctx, cancel := db.bounded(ctx)
	defer cancel()
	var device, sensor string
	var at, received time.Time
	var value float64
	rows, _ := c.Query(ctx, sql, p.planned()...) // ForEachRow returns the error
	tag, err := pgx.ForEachRow(rows, []any{&device, &at, &sensor, &value, &received}, func() error {
		if !l.deleted[device].Covers(sensor, at.UnixMicro(), received.UnixMicro()) {
			for _, i := range wanted[moment{device, at.UnixMicro()}] {
				found = append(found, reading{i, sensor, math.Float64bits(value)})
			}
		}
		return nil
	})
	return found, tag.RowsAffected() < windowRowsMax, err
}
