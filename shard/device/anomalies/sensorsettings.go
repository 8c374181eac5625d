package anomalies

import (
	"maps"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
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

// Declarations describe the sensors of a shard. They take precedence over ranges and SensorSetting.
type Declarations interface {
	// Empty reports whether nothing is declared.
	Empty() bool
	// MinChange returns 0 if none is declared.
	MinChange(series *device.Series) float64
	// Range returns the valid values. An open side is infinite.
	Range(series *device.Series) (low, high float64, declared bool)
	// ShortestHold returns three times the shortest declared interval among the sensors of a device, in microseconds, or 0.
	ShortestHold(dev uint32) int64
}

func (s *State) declares() bool { return s.Declarations != nil && !s.Declarations.Empty() }

func (s *State) minChange(series uint32) float64 {
	if s.declares() {
		if change := s.Declarations.MinChange(s.devices.Series.Peek(series)); change > 0 {
			return change
		}
	}
	if len(s.sensorSettings) == 0 {
		return 0
	}
	return s.sensorSettings[s.sensorName(series)].MinChange
}

// outside reports whether x is out of the range of a series, and that range. Alerts need finite bounds, so an open side
// takes the other one.
func (s *State) outside(series *device.Series, x float64) (bounds, bool) {
	if !s.declares() {
		return s.ranges.outside(series.Sensor, x)
	}
	switch low, high, declared := s.Declarations.Range(series); {
	case !declared:
		return s.ranges.outside(series.Sensor, x)
	case math.IsInf(low, -1):
		return bounds{min: high, max: high}, x > high
	case math.IsInf(high, 1):
		return bounds{min: low, max: low}, x < low
	default:
		return bounds{min: low, max: high}, x < low || x > high
	}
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
