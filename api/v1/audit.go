package v1

import (
	"github.com/sluice-iot/sluice/api/v1/auditlog"
	"github.com/sluice-iot/sluice/telemetry"
)

// AuditCheck answers GET /api/v1/audit/check.
type AuditCheck struct {
	Logs     []auditlog.Extent `json:"logs" nullable:"false" doc:"state of each log on the leader"`
	Replicas []AuditReplica    `json:"replicas" nullable:"false"`
}

// AuditReplica is one copy of the audit log.
type AuditReplica struct {
	Node  telemetry.NodeID `json:"node"`
	Wrong []string         `json:"wrong,omitempty" doc:"records that were altered or differ from other replicas"`
	Error string           `json:"error,omitempty" doc:"reason the node did not respond"`
}

// AuditLimits are the body of PUT /api/v1/audit/limits.
type AuditLimits struct {
	MiB int64  `json:"mib" example:"64" doc:"total size of all records, 1 to 1024: half for the acts log, a quarter each for devices and refusals. Records are held in memory, compressed to about a tenth of this size"`
	Age string `json:"age" example:"90d" doc:"retention period, 7d to 3660d"`
}
