package ingest

import (
	"slices"

	"github.com/sluice-iot/sluice/telemetry"
)

// readMetadata adds a reading for each numeric attribute with one of the names. The attribute stays.
func readMetadata(names []string, messages []telemetry.Message) {
	if len(names) == 0 {
		return
	}
	for i := range messages {
		m := &messages[i]
		for _, a := range m.Attributes {
			if !slices.Contains(names, a.Key) || !acceptsSensor(m, a.Key) {
				continue
			}
			value, ok := a.Number()
			if !ok {
				var unit string
				value, unit = telemetry.TextValue("", a.Value)
				ok = unit != ""
			}
			if ok {
				m.Readings = append(m.Readings, telemetry.Reading{Sensor: a.Key, Value: value})
			} else if value.Kind == telemetry.KindNull {
				m.Absent = append(m.Absent, a.Key)
			}
		}
	}
}

// acceptsSensor reports whether a message has room for a reading, and has no value of that sensor.
func acceptsSensor(m *telemetry.Message, sensor string) bool {
	isSensor := func(r telemetry.Reading) bool { return telemetry.SensorOf(r.Sensor) == sensor }
	return len(m.Readings)+len(m.Marked)+len(m.Absent) < telemetry.SensorsMax &&
		!slices.ContainsFunc(m.Readings, isSensor) && !slices.ContainsFunc(m.Marked, isSensor) && !slices.Contains(m.Absent, sensor)
}
