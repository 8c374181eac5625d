package query

import (
	"context"
	"errors"
	"slices"

	"github.com/sluice-iot/sluice/store"
)

// pageScanBytes bounds the scans for one page. It is less than for an export, because many pages are read at a time.
const pageScanBytes = 16 << 20

var errEnoughReadings = errors.New("the page has enough readings")

// scanReadings returns a page of the readings of many devices, beginning at the Device and After of the query. It returns
// errors.ErrUnsupported if each device must be queried instead.
func (s *routes) scanReadings(ctx context.Context, sel selection, sensors []string, q *store.Query, limit int) (parts []deviceRows[store.Point], more bool, err error) {
	if q.Desc || sel.ids != nil && len(sel.ids) <= devicesAtOnce {
		return nil, false, errors.ErrUnsupported
	}
	add := func(device string, _ map[string]string, points []store.Point) error {
		slices.SortFunc(points, func(a, b store.Point) int { return a.Compare(&b) }) // the order of cursors
		if device == q.Device {
			points = slices.DeleteFunc(points, func(p store.Point) bool { return !q.Matches(&p) })
		}
		if n := min(limit, len(points)); n > 0 {
			parts = append(parts, deviceRows[store.Point]{device, slices.Clone(points[:n])})
		}
		if limit -= len(points); limit < 0 {
			return errEnoughReadings
		}
		return nil
	}
	for next := s.walk(sel, q.Device); err == nil; {
		var ids []string
		if ids, err = next(ctx, devicesListed); len(ids) == 0 {
			break
		}
		reader := s.exportReader(selection{ids: ids}, sensors, q)
		reader.Memory = pageScanBytes
		if q.After != nil {
			reader.Start.Device, reader.Start.Time = q.Device, q.After.Time
		}
		err = reader.Read(ctx, add)
	}
	if errors.Is(err, errEnoughReadings) {
		return parts, true, nil
	}
	return parts, false, err
}
