package query

import (
	"context"
	"slices"

	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/store/window"
	"github.com/sluice-iot/sluice/telemetry"
)

// A batch window holds too many rows to search their blocks, so queries read those from its sorted runs.

// runsAfter returns the runs that a database with some watermarks lacks.
func (r *Reader) runsAfter(have telemetry.Watermarks) window.Runs {
	return r.Window.Runs().After(have.To[telemetry.LaneLive])
}

// withRuns returns watermarks by which the live rows of a block count as stored if the runs have them.
func withRuns(have telemetry.Watermarks, runs window.Runs, p *machine.Block) telemetry.Watermarks {
	if runs.Covers(p.Index()) {
		have.To[telemetry.LaneLive] = p.Index()
	}
	return have
}

// readRun passes the readings of some ascending devices in [from, to) to visit, with the position of their device.
func readRun(run *window.Run, devices []string, from, to int64, visit func(device int, p store.Point, again bool)) error {
	var reader window.Reader
	for _, page := range run.Pages(devices, from, to) {
		err := reader.Read(run, page, devices, func(device int, rows []telemetry.Row) {
			for _, r := range rows {
				if from <= r.Time && r.Time < to {
					p := store.Point{Time: r.Time, Received: r.Received, Sensor: run.Sensors()[r.Sensor], Value: r.Value, Score: r.Score, Quality: r.Quality}
					visit(device, p, r.Again)
				}
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// pendingInRuns is pending for the runs, without a particular order.
func pendingInRuns(runs window.Runs, q *store.Query, gone uint64) (out []store.Point, doubtful bool, err error) {
	for _, run := range runs {
		if (window.Deletion{Index: gone}).Includes(run) {
			continue
		}
		err := readRun(run, []string{q.Device}, q.From, q.To, func(_ int, p store.Point, again bool) {
			if q.Matches(&p) {
				out = append(out, p)
				doubtful = doubtful || again
			}
		})
		if err != nil {
			return nil, false, err
		}
	}
	return out, doubtful, nil
}

// addRuns adds the readings of the runs.
func (f *freshPoints) addRuns(runs window.Runs) error {
	if len(runs) == 0 {
		return nil
	}
	devices := slices.Sorted(slices.Values(f.query.Devices))
	for _, run := range runs {
		err := readRun(run, devices, f.query.From, f.query.To, func(device int, p store.Point, again bool) {
			f.add(f.positions[devices[device]], p, again)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// appendRunPages adds the pages of the runs to a plan.
func (u *unflushedReader) appendRunPages(pages []scan.Page, runs window.Runs) []scan.Page {
	request := u.scan.request
	for _, run := range runs {
		for _, page := range run.Pages(request.Devices, request.From, request.To) {
			first, end := page.Positions(request.Devices)
			pages = append(pages, scan.Page{
				First: first, Last: end - 1, MinTime: page.MinTime, Size: page.Rows,
				Load: func(_ context.Context, rows *scan.Rows) error { return u.loadRunPage(run, page, rows) },
			})
		}
	}
	return pages
}

func (u *unflushedReader) loadRunPage(run *window.Run, page *window.Page, out *scan.Rows) error {
	request := u.scan.request
	return u.pages.Read(run, page, request.Devices[out.First:out.Last+1], func(device int, rows []telemetry.Row) {
		device += out.First
		if (window.Deletion{Index: u.scan.deletedAt[device]}).Includes(run) {
			return
		}
		deleted := u.scan.deleted[device]
		for i := range rows {
			r := &rows[i]
			sensor := run.Sensors()[r.Sensor]
			if r.Time < request.From || r.Time >= request.To || deleted != nil && deleted.Ranges.Covers(sensor, r.Time, r.Received) {
				continue
			}
			if request.Rollups && r.Again {
				u.resent[moment{device, r.Time}] = true
			}
			if name := out.Name(sensor); name != scan.Unselected {
				out.Add(device, name, r)
			}
		}
	})
}
