package fleet

import (
	"math"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// ReadingOf is the wire form of a stored point.
func ReadingOf(p *store.Point) v1.Reading {
	key := telemetry.ParseKey(p.Sensor)
	r := v1.Reading{Time: v1.Time(p.Time), Sensor: key.Sensor, Value: v1.Float(p.Value), Score: p.Score, Quality: p.Quality | key.Quality(), Status: key.Status}
	if key.IsText {
		r.Value, r.Text = v1.Float(math.NaN()), new(key.Text)
	}
	return r
}
