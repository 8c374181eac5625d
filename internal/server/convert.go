package server

import (
	"math"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/alerts"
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

// pointOf is the inverse of ReadingOf.
func pointOf(r *v1.Reading) store.Point {
	key, value := telemetry.Key{Sensor: r.Sensor, Status: r.Status}, float64(r.Value)
	if r.Text != nil {
		key.IsText, key.Text, value = true, *r.Text, 1
	}
	return store.Point{Time: int64(r.Time), Sensor: key.String(), Value: value, Score: r.Score, Quality: r.Quality}
}

// AnomalyOf is the wire form of an anomaly.
func AnomalyOf(a *telemetry.Anomaly) v1.Anomaly { return alerts.AnomalyOf(a) }
