package machine

import (
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/query/interpret"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// newSensors makes the component with the declarations of sensors.
func (s *state) newSensors() {
	x := &subject{s: s}
	s.sensors = sensor.NewState(s.devices, s.readings.States, func(dev uint32) filter.Device {
		x.id = s.devices.Devices.Peek(dev).ID
		x.dev = dev
		return x
	})
	s.sensors.Meanings = &s.meanings
	s.readings.Declarations = s.sensors
	s.anomalies.Declarations = s.sensors
}

// SensorDocuments returns the declarations that the shard has. The caller must not change the map.
func (m *Machine) SensorDocuments() map[string]string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.sensors.Documents()
}

// ValidReadings returns a source without the readings that are declared invalid.
func (m *Machine) ValidReadings(source scan.Source) scan.Source {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.sensors.Empty() {
		return source
	}
	return interpret.Source{Stored: source, Declare: m.appendDeclarations}
}

func (m *Machine) appendDeclarations(list []*sensor.Declaration, id string, series []scan.Series) []*sensor.Declaration {
	m.mu.Lock()
	defer m.mu.Unlock()
	dev, known := m.devices.Find(id)
	if !known {
		dev = device.None
	}
	for i := range series {
		name := telemetry.SensorOf(series[i].Name)
		if !known && m.departed.Of(id) != nil {
			list = append(list, m.sensors.OfAbsent(m.departed.Of(id), name))
		} else {
			list = append(list, m.sensors.Of(dev, name))
		}
	}
	return list
}
