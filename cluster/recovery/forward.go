// Package recovery keeps an import path of release 0e649e7 working.
//
// Deprecated: the code moved to internal/control/recovery. Other programs should use
// [github.com/sluice-iot/sluice/api/client].
package recovery

import (
	"log/slog"

	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/control/recovery"
	"github.com/sluice-iot/sluice/telemetry"
)

type (
	// Database is [recovery.Database].
	Database = recovery.Database
	// Files is [recovery.Files].
	Files = recovery.Files
	// Node is [recovery.Node].
	Node = recovery.Node
	// Plan is [recovery.Plan].
	Plan = recovery.Plan
	// Request is [recovery.Request].
	Request = recovery.Request
	// Survey is [recovery.Survey].
	Survey = recovery.Survey
	// SurveyedGroup is [recovery.SurveyedGroup].
	SurveyedGroup = recovery.SurveyedGroup
	// SurveyedNode is [recovery.SurveyedNode].
	SurveyedNode = recovery.SurveyedNode
	// SurveyedShard is [recovery.SurveyedShard].
	SurveyedShard = recovery.SurveyedShard
)

// Constants of the moved package.
const (
	PlanAlone    = recovery.PlanAlone
	PlanEmpty    = recovery.PlanEmpty
	PlanKeep     = recovery.PlanKeep
	PlanMissing  = recovery.PlanMissing
	PlanOther    = recovery.PlanOther
	PlanTogether = recovery.PlanTogether
)

// Variables of the moved package.
var (
	ErrNoNode = recovery.ErrNoNode
)

// OpenIdentity calls [recovery.OpenIdentity].
func OpenIdentity(dir string, node telemetry.NodeID, zone telemetry.Zone) (*cluster.Identity, error) {
	return recovery.OpenIdentity(dir, node, zone)
}

// ReadMeta calls [recovery.ReadMeta].
func ReadMeta(logger *slog.Logger, data string, log meta.Stores) (*meta.Stopped, error) {
	return recovery.ReadMeta(logger, data, log)
}
