package api

import (
	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// ReadingOf is the wire form of a stored point.
func ReadingOf(p *store.Point) Reading {
	return Reading{Time: Time(p.Time), Sensor: p.Sensor, Value: Float(p.Value), Score: p.Score, Quality: p.Quality}
}

// AnomalyOf is the wire form of an anomaly.
func AnomalyOf(a *telemetry.Anomaly) Anomaly {
	w := Anomaly{
		ID: a.ID, DeviceID: a.Device, Sensor: a.Sensor, Opened: Time(a.Opened),
		Severity: Float(a.Severity), Cause: a.Cause,
		Value: Float(a.Value), Expected: Float(a.Expected), Low: Float(a.Low), High: Float(a.High),
		Grade: anomaly.Grade(a.Severity), Shares: a.Shares, Normal: a.Normal, Source: a.Source(),
	}
	if a.Closed != 0 {
		closed := Time(a.Closed)
		w.Closed = &closed
	}
	return w
}
