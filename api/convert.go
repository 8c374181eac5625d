package api

import (
	"math"

	"github.com/sluice-iot/sluice/anomaly"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/device/anomalies"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// ReadingOf is the wire form of a stored point.
func ReadingOf(p *store.Point) Reading {
	key := telemetry.ParseKey(p.Sensor)
	r := Reading{Time: Time(p.Time), Sensor: key.Sensor, Value: Float(p.Value), Score: p.Score, Quality: p.Quality | key.Quality(), Status: key.Status}
	if key.IsText {
		r.Value, r.Text = Float(math.NaN()), new(key.Text)
	}
	return r
}

// pointOf is the inverse of ReadingOf.
func pointOf(r *Reading) store.Point {
	key, value := telemetry.Key{Sensor: r.Sensor, Status: r.Status}, float64(r.Value)
	if r.Text != nil {
		key.IsText, key.Text, value = true, *r.Text, 1
	}
	return store.Point{Time: int64(r.Time), Sensor: key.String(), Value: value, Score: r.Score, Quality: r.Quality}
}

// AnomalyOf is the wire form of an anomaly.
func AnomalyOf(a *telemetry.Anomaly) Anomaly {
	shares, detail, threshold := anomalies.Explain(a)
	w := Anomaly{
		ID: a.ID, DeviceID: a.Device, Sensor: a.Sensor, Opened: Time(a.Opened),
		Severity: Float(a.Severity), Cause: a.Cause,
		Value: Float(a.Value), Expected: Float(a.Expected), Low: Float(a.Low), High: Float(a.High),
		Grade: anomaly.Grade(a.Severity), Shares: shares, Normal: a.Normal, Source: a.Source(),
		Detail: detail, Past: a.Past(), Rule: anomalies.RuleOf(a),
	}
	if threshold {
		w.Threshold = new(w.Expected)
	}
	if a.AckedBy != "" {
		w.Acknowledged = &v1.Acknowledgement{By: a.AckedBy, Time: Time(a.Acked)}
	}
	if a.Closed != 0 {
		closed := Time(a.Closed)
		w.Closed = &closed
	}
	return w
}
