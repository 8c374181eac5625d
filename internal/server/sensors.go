package server

import (
	"context"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// sensorsMax bounds the sensors of one request, each of which costs a store query per device.
const sensorsMax = 64

func sensorsParam() *huma.Param {
	p := queryParam("sensor", "Return only this sensor. May be repeated.",
		&huma.Schema{Type: huma.TypeArray, Items: stringSchema(), MaxItems: new(sensorsMax)})
	p.Explode = new(true)
	return p
}

// sensors returns the distinct, non-empty values of the sensor parameter. None means all sensors.
func (p *params) sensors() []string {
	names := slices.Compact(slices.Sorted(slices.Values(p.query["sensor"])))
	names = slices.DeleteFunc(names, func(name string) bool { return name == "" })
	if len(names) > sensorsMax {
		p.problem("too many sensors: %d, the maximum is %d", len(names), sensorsMax)
	}
	return names
}

// oneSensor returns the sensor of a route that requires exactly one.
func (p *params) oneSensor() string {
	name := p.query.Get("sensor")
	switch {
	case name == "":
		p.problem("sensor is required: GET /api/v1/devices/{id} lists the sensors of a device")
	case len(name) > telemetry.NameBytesMax || !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return r < ' ' }):
		p.problem("invalid sensor %.140q: a name has up to %d bytes of UTF-8 without control characters", name, telemetry.NameBytesMax)
	}
	return name
}

// declarationOf returns the declaration of a series, which is empty if there is none.
func (s *Server) declarationOf(ctx context.Context, device, series string) (sensor.Declaration, error) {
	return s.backend.Sensors.Of(series, func(selector string) (bool, error) {
		found, err := s.backend.Reader.Devices(ctx, DeviceQuery{IDs: []string{device}, Limit: 1, Where: selector})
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

func (s *Server) sensorReadings(ctx context.Context, q store.Query, sensors []string) ([]store.Point, error) {
	return mergeSensors(sensors, q.Limit, q.Compare, func(sensor string) ([]store.Point, error) {
		q.Sensor = sensor
		return s.backend.Reader.Readings(ctx, q)
	})
}
