package alerts

import (
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/fleet"
	"github.com/sluice-iot/sluice/shard/device/sensor"
)

// Service manages rules and the settings of the detectors.
type Service struct {
	*coordinator.Coordinator
	Fleet          *fleet.Service
	Sensors        *sensor.Registry
	ShadowBytesMax int // for the actions of rules
}
