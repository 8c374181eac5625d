package apitest

import (
	"context"
	"fmt"
	"math"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Bad is a number of bad quality in InsertSeries.
type Bad float64

// InsertSeries adds one reading per second, starting at a time in microseconds. Each value is a string, bool, float64 or Bad.
func (c *Cluster) InsertSeries(device, sensor string, start int64, values ...any) {
	for i, value := range values {
		key, p := telemetry.Key{Sensor: sensor}, store.Point{Time: start + int64(i)*1e6, Received: start}
		switch v := value.(type) {
		case string:
			key.IsText, key.Text, p.Value = true, v, 1
		case bool:
			if p.Quality = telemetry.QualityBool; v {
				p.Value = 1
			}
		case Bad:
			key.Status, p.Value = telemetry.StatusBad, float64(v)
		default:
			p.Value = v.(float64)
		}
		p.Sensor, p.Quality = key.String(), p.Quality|key.Quality()
		c.Insert(device, p)
	}
}

// DeleteReadings implements api.Corrections.
func (c *Cluster) DeleteReadings(_ context.Context, d telemetry.RangeDeletion) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	points, ok := c.points[d.Device]
	if !ok {
		return fmt.Errorf("device %q: %w", d.Device, v1.ErrNotFound)
	}
	d.Received = math.MaxInt64
	c.points[d.Device] = slices.DeleteFunc(points, func(p store.Point) bool { return d.Covers(p.Sensor, p.Time, p.Received) })
	return nil
}
