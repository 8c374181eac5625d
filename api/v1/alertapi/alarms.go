package alertapi

import (
	"slices"

	"github.com/sluice-iot/sluice/telemetry"
)

// GetsAlarms reports whether a receiver with this matcher gets cluster alarms: all of them if it names their kind, and the
// critical ones if it selects by severity at most.
func GetsAlarms(m AlertMatcher) bool {
	filters := len(slices.Concat(m.Devices, m.Groups, m.Sensors, m.Rules, m.Causes, m.Kinds)) + len(m.Attributes)
	return filters == 0 || slices.Contains(m.Kinds, string(telemetry.AlertCluster))
}
