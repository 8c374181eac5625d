package v1

import (
	"github.com/sluice-iot/sluice/api/v1/auditlog"
	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/api/v1/manifest"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
	"github.com/sluice-iot/sluice/api/v1/targetspec"
	"github.com/sluice-iot/sluice/api/v1/transfer"
	"github.com/sluice-iot/sluice/telemetry"
)

// The types of requests and responses that shards or the edge agent also use. They are declared in small packages, so that those do
// not depend on the whole API.
type (
	// JobSpec describes a job to create.
	JobSpec = jobspec.Spec
	// Job is a job with its progress.
	Job = jobspec.Job
	// JobAfter selects the devices of another job.
	JobAfter = jobspec.After
	// JobConfirm makes success depend on an attribute.
	JobConfirm = jobspec.Confirm
	// JobRetries limits the retries of an execution.
	JobRetries = jobspec.Retries
	// JobRate limits the devices that are notified per minute.
	JobRate = jobspec.Rate
	// JobStage is a point at which a job waits.
	JobStage = jobspec.Stage
	// JobAbort cancels a job after too many failures.
	JobAbort = jobspec.Abort
	// JobSchedule limits the times at which devices get a job.
	JobSchedule = jobspec.Schedule
	// JobWindow is a recurring maintenance window.
	JobWindow = jobspec.Window

	// RolloutRequest starts a firmware rollout.
	RolloutRequest = rolloutspec.Request
	// RolloutPlan names the firmware and the stages of a rollout.
	RolloutPlan = rolloutspec.Plan
	// Rollout is a rollout with its progress.
	Rollout = rolloutspec.Rollout

	// Artefact describes a firmware file.
	Artefact = manifest.Artefact
	// Manifest is the signed part of an Artefact.
	Manifest = manifest.Manifest

	// Targets selects the devices of a command, a job or a rollout.
	Targets = targetspec.Set

	// Role is the role of a token or a user.
	Role = rbac.Role
	// Scope restricts a role.
	Scope = rbac.Scope
	// Permission is an action to which a token can be limited.
	Permission = rbac.Permission
	// Explanation is the decision of the MQTT policies, with its reason.
	Explanation = rbac.Explanation

	// AuditSelection filters the audit log.
	AuditSelection = auditlog.Selection
	// AuditPosition is the last record that was read of each audit log.
	AuditPosition = auditlog.Position

	// BackupSource names a shard to back up.
	BackupSource = transfer.Source
	// BackupDescription describes a cluster and its settings.
	BackupDescription = transfer.Description
	// BackupLogRequest selects a part of a shard's log.
	BackupLogRequest = transfer.LogRequest
	// BackupLog is a part of a shard's log.
	BackupLog = transfer.Log
	// BackupRange is a range of log indexes.
	BackupRange = transfer.Range
	// RestoreRequest begins a restore.
	RestoreRequest = transfer.Restore
	// RestorePlan lists the remaining steps of a restore.
	RestorePlan = transfer.Plan
	// RestoreFinish starts a restored cluster.
	RestoreFinish = transfer.Finish
	// RestoreStarted is the response to RestoreFinish.
	RestoreStarted = transfer.Started
	// RestoreTarget names a shard to restore.
	RestoreTarget = transfer.Target

	// NodeID names a node.
	NodeID = telemetry.NodeID
	// ShardID is the number of a shard.
	ShardID = telemetry.ShardID
	// Quality holds the flags of a reading.
	Quality = telemetry.Quality
)

// The kinds of readings that a query returns only on request.
const (
	QualityText = telemetry.QualityText
	QualityBad  = telemetry.QualityBad
)
