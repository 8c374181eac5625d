package anomalies

import (
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// SensorSetting applies to a sensor name on all devices.
type SensorSetting struct {
	MinChange float64 // see anomaly.Sensor
	Compared  bool    // new anomalies wait for a comparison with peers, see Settle
}

// SetSensorSettings replaces the settings of all sensors.
func SetSensorSettings(settings map[string]SensorSetting) []byte {
	return appendSensorSettings(append(device.Request(Kind, feature.Detection), controlSensors), settings)
}

// SensorSettings returns them by sensor name. The map is never changed.
func (s *State) SensorSettings() map[string]SensorSetting { return s.sensorSettings }

func (s *State) minChange(series uint32) float64 {
	if len(s.sensorSettings) == 0 {
		return 0
	}
	return s.sensorSettings[s.sensorName(series)].MinChange
}

func appendSensorSettings(b []byte, settings map[string]SensorSetting) []byte {
	b = wire.AppendUint(b, uint64(len(settings)))
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		b = wire.AppendBool(wire.AppendFloat(wire.AppendString(b, name), settings[name].MinChange), settings[name].Compared)
	}
	return b
}

func readSensorSettings(r *wire.Reader) map[string]SensorSetting {
	settings := map[string]SensorSetting{}
	for range r.Count(10) {
		name := r.String()
		settings[name] = SensorSetting{MinChange: r.Float(), Compared: r.Bool()}
	}
	return settings
}
