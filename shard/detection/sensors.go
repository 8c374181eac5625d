package detection

import (
	"context"
	"fmt"
	"math"
	"unicode/utf8"

	"github.com/sluice-iot/sluice/anomaly/peers"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	comparisonsMax = 64
	sensorBytesMax = 128
)

// SensorSettings returns the part of MinChanges and Peers that shards need.
func (s *Settings) SensorSettings() map[string]anomalies.SensorSetting {
	settings := map[string]anomalies.SensorSetting{}
	for sensor, change := range s.MinChanges {
		settings[sensor] = anomalies.SensorSetting{MinChange: change}
	}
	for _, c := range s.Peers {
		for _, sensor := range c.Sensors {
			settings[sensor] = anomalies.SensorSetting{MinChange: s.MinChanges[sensor], Compared: true}
		}
	}
	return settings
}

func (s *Settings) validateSensors() error {
	if len(s.MinChanges) > rangesMax || len(s.Peers) > comparisonsMax {
		return fmt.Errorf("the limits are %d minimum changes and %d comparisons: remove one first", rangesMax, comparisonsMax)
	}
	for name, c := range s.Peers {
		if !telemetry.ValidSource(name) || !telemetry.ValidSource(peers.SourcePrefix+name) {
			return fmt.Errorf("invalid name %.80q: use up to 58 letters, digits, dots, hyphens and underscores", name)
		}
		if err := c.Validate(); err != nil {
			return fmt.Errorf("comparison %s: %w", name, err)
		}
	}
	for sensor, setting := range s.SensorSettings() {
		if sensor == "" || len(sensor) > sensorBytesMax || !utf8.ValidString(sensor) {
			return fmt.Errorf("invalid sensor name %.140q: use 1 to %d bytes of UTF-8", sensor, sensorBytesMax)
		}
		if !(setting.MinChange >= 0 && setting.MinChange <= math.MaxFloat32) {
			return fmt.Errorf("invalid minimum change %v for %s: use a positive number", setting.MinChange, sensor)
		}
	}
	return nil
}

// SetMinChange sets the smallest deviation of a sensor that may alert; 0 removes it.
func (c *Control) SetMinChange(ctx context.Context, sensor string, change float64) error {
	return c.change(ctx, func(s *Settings) {
		if s.MinChanges == nil {
			s.MinChanges = map[string]float64{}
		}
		if s.MinChanges[sensor] = change; change == 0 {
			delete(s.MinChanges, sensor)
		}
	})
}

// SetComparison defines a comparison; nil removes it.
func (c *Control) SetComparison(ctx context.Context, name string, comparison *peers.Comparison) error {
	return c.change(ctx, func(s *Settings) {
		if s.Peers == nil {
			s.Peers = map[string]peers.Comparison{}
		}
		s.identifyComparison(name, comparison != nil)
		if delete(s.Peers, name); comparison != nil {
			s.Peers[name] = *comparison
		}
	})
}
