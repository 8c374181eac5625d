// Package health keeps an import path of release 0e649e7 working.
//
// Deprecated: the code moved to internal/control/health. Other programs should use
// [github.com/sluice-iot/sluice/api/client].
package health

import (
	"github.com/sluice-iot/sluice/internal/control/health"
	"github.com/sluice-iot/sluice/telemetry"
)

type (
	// Alarms is [health.Alarms].
	Alarms = health.Alarms
	// Cluster is [health.Cluster].
	Cluster = health.Cluster
	// Collector is [health.Collector].
	Collector = health.Collector
	// Findings is [health.Findings].
	Findings = health.Findings
	// Node is [health.Node].
	Node = health.Node
	// Refusals is [health.Refusals].
	Refusals = health.Refusals
	// Replica is [health.Replica].
	Replica = health.Replica
	// Shard is [health.Shard].
	Shard = health.Shard
)

// NewAlarms calls [health.NewAlarms].
func NewAlarms(node telemetry.NodeID) *Alarms { return health.NewAlarms(node) }

// Examine calls [health.Examine].
func Examine(c *Cluster) (f Findings) { return health.Examine(c) }
