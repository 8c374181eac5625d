package console

import (
	"math"
	"net/url"
	"slices"
	"strconv"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// expiredPeriod is shown for a sensor that has no readings left, if the plot has no period.
const expiredPeriod = 366 * 24 * time.Hour

// hourly widens a window to the whole hours that rollups can answer.
func (w window) hourly() window {
	w = w.withStep(max(w.step, time.Hour))
	w.to = w.to.Add(time.Hour - 1).Truncate(time.Hour)
	return w
}

// plottedWindow returns the period of a request for a device's readings. It is empty if the plot counts readings instead.
func plottedWindow(query url.Values, hasReadings bool) window {
	w := window{to: time.Now()}
	if to, _ := timeOf(query, "to"); to != nil { // the API has accepted both times
		w.to = to.Time()
	}
	switch from, _ := timeOf(query, "from"); {
	case query.Get("cursor") != "", hasReadings && (from == nil || query.Has("before")):
		return window{}
	case from == nil:
		w.from = w.to.Add(-expiredPeriod)
	default:
		w.from = from.Time()
	}
	w.step = stepOf(w.to.Sub(w.from))
	return w
}

// prependRollups adds the lowest and highest values of the hours before the first reading that has not expired.
func (s *series) prependRollups(v *visit, id string, query url.Values) error {
	shown := plottedWindow(query, len(s.Rows) > 0)
	if !shown.from.Before(shown.to) || len(s.Rows) > 0 && int64(s.Rows[0][0]) < shown.from.Truncate(time.Hour).Add(time.Hour).UnixMilli() {
		return nil
	}
	buckets, step, err := expiredBuckets(v, id, query.Get("sensor"), shown)
	var rows [][6]v1.Float
	none := v1.Float(math.NaN())
	for _, b := range buckets {
		from := max(b.Time.Time().UnixMilli(), shown.from.UnixMilli())
		to := min(b.Time.Time().Add(step).UnixMilli(), shown.to.UnixMilli())
		if len(s.Rows) > 0 {
			to = min(to, int64(s.Rows[0][0]))
		}
		for i, value := range []*v1.Float{b.Min, b.Max} {
			if value != nil {
				rows = append(rows, [...]v1.Float{v1.Float(from + int64(i)*(to-from)/2), *value, none, none, none, 0})
			}
		}
	}
	s.Rows, s.Rollups = append(append([][6]v1.Float{}, rows...), s.Rows...), len(rows) > 0
	return err
}

// expiredBuckets returns the buckets that precede all readings of a window, and therefore come from rollups.
func expiredBuckets(v *visit, id, sensor string, w window) (_ []v1.Bucket, step time.Duration, _ error) {
	path, from := "/api/v1/devices/"+url.PathEscape(id)+"/readings", w.from.Truncate(time.Hour)
	w = w.hourly()
	query := url.Values{"sensor": {sensor}, "from": {from.Format(time.RFC3339)}, "to": {w.to.Format(time.RFC3339)}, "limit": {"1"}}
	first, err := get[v1.ReadingList](v, path, query)
	if len(first.Readings) > 0 {
		w.to = first.Readings[0].Time.Time().Truncate(time.Hour)
	}
	if err != nil || !from.Before(w.to) {
		return nil, 0, err
	}
	query.Set("to", w.to.Format(time.RFC3339))
	query.Set("step", w.step.String())
	query.Set("agg", "min,max")
	query.Set("limit", strconv.Itoa(2*pointsPerRow))
	list, err := get[v1.BucketList](v, path, query)
	list.Buckets = slices.DeleteFunc(list.Buckets, func(b v1.Bucket) bool { return b.Sensor != query.Get("sensor") }) // its tagged series
	return list.Buckets, w.step, err
}
