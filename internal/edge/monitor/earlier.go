package monitor

import (
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// This file selects the level below feature.Minimum at which the agent runs the components of a shard.

// level is the feature level of the components, except for rules and detectors, which use the latest. It fixes the format
// of the agent's snapshots. cluster_test.go compares this combination with a shard at the latest level.
const level = feature.Edge
