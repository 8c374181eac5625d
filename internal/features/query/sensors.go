package query

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/internal/features/fleet"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/store"
)

func sensorsParam() *huma.Param {
	p := httpapi.QueryParam("sensor", "Return only this sensor. May be repeated.",
		&huma.Schema{Type: huma.TypeArray, Items: httpapi.StringSchema(), MaxItems: new(httpapi.SensorsMax)})
	p.Explode = new(true)
	return p
}

// declarationOf returns the declaration of a series, which is empty if there is none.
func (s *routes) declarationOf(ctx context.Context, device, series string) (sensor.Declaration, error) {
	return s.Sensors.Of(series, func(selector string) (bool, error) {
		found, err := s.Fleet.Devices(ctx, fleet.DeviceQuery{IDs: []string{device}, Limit: 1, Where: selector})
		return len(found) > 0, err
	})
}

// mergeSensors reads a page for each sensor and returns the first limit rows of their union. One
// cursor resumes all sensors, because the row order includes the sensor.
func mergeSensors[T any](sensors []string, limit int, compare func(a, b *T) int, read func(sensor string) ([]T, error)) ([]T, error) {
	if len(sensors) == 0 {
		return read("")
	}
	rows, err := read(sensors[0])
	if err != nil {
		return nil, err
	}
	for _, sensor := range sensors[1:] {
		more, err := read(sensor)
		if err != nil {
			return nil, err
		}
		merged := make([]T, min(limit, len(rows)+len(more)))
		for i := range merged {
			if len(more) == 0 || len(rows) > 0 && compare(&rows[0], &more[0]) < 0 {
				merged[i], rows = rows[0], rows[1:]
			} else {
				merged[i], more = more[0], more[1:]
			}
		}
		rows = merged
	}
	return rows, nil
}

func (s *routes) sensorReadings(ctx context.Context, q store.Query, sensors []string) ([]store.Point, error) {
	return mergeSensors(sensors, q.Limit, q.Compare, func(sensor string) ([]store.Point, error) {
		q.Sensor = sensor
		return s.Shards.Readings(ctx, q)
	})
}
