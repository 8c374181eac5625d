package sensor

import (
	"context"
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Validity finds the invalid readings of some series and devices. The zero value finds none.
type Validity struct {
	matching map[string][]Declaration // by series, in order of precedence
	selected map[string][]string      // the ascending devices, by selector
}

// Validity calls selectDevices once for each selector that affects the valid values of the series.
func (r *Registry) Validity(series []string, selectDevices func(selector string) ([]string, error)) (Validity, error) {
	v := Validity{matching: map[string][]Declaration{}, selected: map[string][]string{}}
	declared := r.For(series)
	for _, name := range series {
		matching := slices.DeleteFunc(slices.Clone(declared), func(d Declaration) bool { return !d.Matches(name) })
		if !slices.ContainsFunc(matching, func(d Declaration) bool { return d.Restricts() }) {
			continue
		}
		v.matching[name] = matching
		for _, d := range matching {
			if _, done := v.selected[d.Devices]; done || d.Devices == "" {
				continue
			}
			ids, err := selectDevices(d.Devices)
			if err != nil {
				return Validity{}, fmt.Errorf("select the devices of sensor %q: %w", d.Sensor, err)
			}
			slices.Sort(ids)
			v.selected[d.Devices] = ids
		}
	}
	return v, nil
}

// Mark sets telemetry.QualityBad if a reading is invalid.
func (v Validity) Mark(device string, p *store.Point) {
	matching := v.matching[p.Sensor]
	for i := range matching {
		d := &matching[i]
		if _, found := slices.BinarySearch(v.selected[d.Devices], device); !found && d.Devices != "" {
			continue
		}
		if !d.Allows(p.Value) {
			p.Quality |= telemetry.QualityBad
		}
		return
	}
}

type reader = func(context.Context, store.Query) ([]store.Point, error)

// Reader applies Mark to the results of read. It omits no reading, so that a short page remains the last.
func (v Validity) Reader(read reader) reader {
	return func(ctx context.Context, q store.Query) ([]store.Point, error) {
		points, err := read(ctx, q)
		for i := range points {
			v.Mark(q.Device, &points[i])
		}
		return points, err
	}
}
