package v1

import (
	"github.com/sluice-iot/sluice/telemetry"
)

// SensorRange is what a sensor can measure.
type SensorRange struct {
	Sensor string `json:"sensor"`
	Min    Float  `json:"min"`
	Max    Float  `json:"max"`
}

// WatchSettings are the settings of the detectors, cluster-wide.
type WatchSettings struct {
	AlarmsPerDeviceMonth Float              `json:"alarms_per_device_month"`
	Ranges               []SensorRange      `json:"ranges"` // by sensor
	MinChanges           map[string]float64 `json:"min_changes,omitempty" doc:"smallest change that may raise an anomaly, by sensor"`
	Behind               []ShardBehind      `json:"behind,omitempty" doc:"shards that have not applied the latest change yet"`
}

// ShardBehind is a shard with earlier settings.
type ShardBehind struct {
	ID     telemetry.ShardID `json:"id"`
	Reason string            `json:"reason"`
}
