package jobspec

import (
	"time"

	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
)

// Progress are the devices of a job by the status of their executions.
type Progress struct{ jobstate.Counts }

// Job is a job, and how far it is.
type Job struct {
	Spec
	Named         int       `json:"named,omitempty" doc:"number of devices targeted by id; the ids are omitted in lists and when there are more than 1000"`
	Status        string    `json:"status" enum:"SCHEDULED,IN_PROGRESS,PAUSED,COMPLETED,CANCELED,DELETION_IN_PROGRESS"`
	Reason        string    `json:"reason,omitempty" doc:"reason the job was paused or ended"`
	Stage         int       `json:"stage" doc:"zero-based stage index; equals the number of stages once the job is released to all devices"`
	StageOver     bool      `json:"stage_over,omitempty" doc:"all devices in the stage have finished"`
	StageReleased bool      `json:"stage_released,omitempty" doc:"the job has been released to all devices in the stage"`
	CreatedAt     time.Time `json:"created_at"`
	EndedAt       time.Time `json:"ended_at,omitzero" required:"false" doc:"time the last execution ended; a canceled job may still have executions in progress"`
	Progress      Progress  `json:"progress"`
	Holds         []string  `json:"holds,omitempty" doc:"human-readable reasons for waiting; lists include only reasons that block the rollout"`
}
