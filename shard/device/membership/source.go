package membership

import (
	"context"
	"slices"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
)

// Source is a scan.Source that returns only the readings within the periods of each device.
type Source struct {
	All scan.Source
	// Of returns the periods of those devices that have any, by their positions.
	Of func(ids []string) map[int]Periods
}

// Scan implements scan.Source. A device whose periods divide the range gets scans of its own, because a store may summarize
// readings across their ends.
func (s Source) Scan(ctx context.Context, r *scan.Request, visit func(*scan.Slice) error) error {
	dated := s.Of(r.Devices)
	if len(dated) == 0 {
		return s.All.Scan(ctx, r, visit)
	}
	whole := Period{r.From, r.To}
	var together []int
	read := func(positions []int, period Period) error {
		if len(positions) == 0 {
			return nil
		}
		part := *r
		part.From = period.From
		part.To = period.To
		part.Devices = make([]string, len(positions))
		for i, position := range positions {
			part.Devices[i] = r.Devices[position]
		}
		return s.All.Scan(ctx, &part, func(slice *scan.Slice) error {
			own := scan.Slice{Device: positions[slice.Device], Series: slice.Series}
			if periods := dated[own.Device]; periods != nil {
				own.Series = withinPeriods(own.Series, periods)
			}
			if len(own.Series) == 0 {
				return nil
			}
			return visit(&own)
		})
	}
	for i := range r.Devices {
		parts := dated[i].Within(r.From, r.To)
		if len(parts) == 1 && parts[0] == whole {
			together = append(together, i)
			continue
		}
		for _, part := range parts {
			if err := read(together, whole); err != nil {
				return err
			}
			together = nil
			if err := read([]int{i}, part); err != nil {
				return err
			}
		}
	}
	return read(together, whole)
}

// withinPeriods omits the rollups of the hours in which a period begins or ends, unless all their readings are within it.
func withinPeriods(list []scan.Series, periods Periods) (out []scan.Series) {
	outside := func(x scan.Summary) bool {
		first := x.FirstTime
		if x.NoFirst && x.Rollup {
			first = store.HourOf(first)
		}
		parts := periods.Within(first, x.LastTime+1)
		return len(parts) != 1 || parts[0] != Period{first, x.LastTime + 1}
	}
	for _, s := range list {
		if slices.ContainsFunc(s.Summaries, outside) {
			s.Summaries = slices.DeleteFunc(slices.Clone(s.Summaries), outside)
		}
		if len(s.Times)+len(s.Summaries) > 0 {
			out = append(out, s)
		}
	}
	return out
}

// Readings answers a query with one for each period.
func Readings(ctx context.Context, q store.Query, periods Periods, read func(context.Context, store.Query) ([]store.Point, error)) (all []store.Point, _ error) {
	if periods == nil {
		return read(ctx, q)
	}
	parts := periods.Within(q.From, q.To)
	if q.Desc {
		slices.Reverse(parts)
	}
	for i := 0; i < len(parts) && q.Limit > 0; i++ {
		q.From = parts[i].From
		q.To = parts[i].To
		points, err := read(ctx, q)
		if err != nil {
			return nil, err
		}
		all = append(all, points...)
		q.Limit -= len(points)
	}
	return all, nil
}
