package machine

import (
	"github.com/sluice-iot/sluice/device/filter"
	"github.com/sluice-iot/sluice/internal/query/sensor"
	"github.com/sluice-iot/sluice/internal/storage/scan"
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
	sensors := m.sensors
	m.mu.Unlock()
	return sensors.Valid(&m.mu, source)
}
