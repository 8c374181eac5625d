package interpret

import (
	"context"

	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Validity finds the invalid readings of some series and devices. The zero value finds none. It is safe for concurrent use.
type Validity struct {
	declarations *Declarations
}

// NewValidity calls selectDevices once for each selector that affects the valid values of the series.
func NewValidity(r *sensor.Registry, series []string, selectDevices func(selector string) ([]string, error)) (Validity, error) {
	x, err := NewDeclarations(Restricting(r.For(series)), selectDevices)
	if err != nil {
		return Validity{}, err
	}
	for _, name := range series {
		x.matching[name] = x.match(name)
	}
	return Validity{x}, nil
}

// Allows reports whether a value of a series is valid.
func (v Validity) Allows(device, series string, value float64) bool {
	x := v.declarations
	return x == nil || x.first(device, x.matching[series]).Allows(value)
}

// Mark sets telemetry.QualityBad if a reading is invalid.
func (v Validity) Mark(device string, p *store.Point) {
	if !v.Allows(device, p.Sensor, p.Value) {
		p.Quality |= telemetry.QualityBad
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

// Label gives the invalid numbers of a device telemetry.StatusInvalid. Their values stay as they are stored.
func (x *Declarations) Label(device string, points []store.Point) {
	for i := 0; x != nil && len(x.list) > 0 && i < len(points); i++ {
		label(x.Of(device, telemetry.SensorOf(points[i].Sensor)), &points[i])
	}
}

// Label is Declarations.Label for the readings of one series.
func Label(d *sensor.Declaration, points []store.Point) {
	for i := range points {
		label(d, &points[i])
	}
}

func label(d *sensor.Declaration, p *store.Point) {
	if !d.Allows(p.Value) && !telemetry.IsMarked(p.Sensor) {
		p.Sensor = telemetry.Key{Sensor: p.Sensor, Status: telemetry.StatusInvalid}.String()
	}
}
