package feed

import (
	"math"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// WireRecord returns the wire form of a record.
func WireRecord(r *store.Record) v1.FeedRecord {
	key := telemetry.ParseKey(r.Sensor)
	out := v1.FeedRecord{
		ID: r.ID(), Device: r.Device, Time: v1.Time(r.Time), Sensor: key.Sensor, Value: v1.Float(r.Value), Status: key.Status,
		Score: r.Score, Quality: r.Quality | key.Quality(), Received: v1.Time(r.Received),
	}
	if key.IsText {
		out.Value, out.Text = v1.Float(math.NaN()), new(key.Text)
	}
	return out
}
