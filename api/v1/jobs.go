package v1

import (
	"github.com/sluice-iot/sluice/api/v1/jobspec"
)

const (
	// JobsLimitMax bounds a page of jobs.
	JobsLimitMax = 10_000
	// JobExecutionsLimitMax bounds one of executions, which may have 10 KB of details each.
	JobExecutionsLimitMax = 10_000
)

// JobList answers GET /api/v1/jobs.
type JobList struct {
	Jobs []jobspec.Job `json:"jobs"`
	Next string        `json:"next,omitempty"`
}

// CreatedJob answers POST /api/v1/jobs.
type CreatedJob struct {
	jobspec.Job
	Notes []string `json:"notes,omitempty" doc:"AWS job fields that were ignored"`
}

// JobExecution is what one device has to do with one job.
type JobExecution struct {
	Job        string            `json:"job"`
	Device     string            `json:"device"`
	Status     string            `json:"status" enum:"WAITING,HELD,QUEUED,IN_PROGRESS,CONFIRMING,SUCCEEDED,FAILED,REJECTED,TIMED_OUT,CANCELED,REMOVED"`
	Attempt    int               `json:"attempt" doc:"attempt number, starting at 1; executionNumber in AWS"`
	Version    int64             `json:"version"`
	QueuedAt   Time              `json:"queued_at,omitempty"`
	StartedAt  Time              `json:"started_at,omitempty"`
	UpdatedAt  Time              `json:"updated_at"`
	TimesOutAt Time              `json:"times_out_at,omitempty"`
	Behind     string            `json:"behind,omitempty" doc:"job at the head of the device's queue"`
	Reason     string            `json:"reason,omitempty" doc:"reason the execution ended, unless the device ended it"`
	Details    map[string]string `json:"details,omitempty" doc:"statusDetails reported by the device"`
	Earlier    *JobExecution     `json:"earlier,omitempty" doc:"previous attempt"`
}

// JobExecutionList answers GET /api/v1/jobs/{job}/executions and /api/v1/devices/{id}/jobs.
type JobExecutionList struct {
	Executions []JobExecution `json:"executions"`
	Next       string         `json:"next,omitempty"`
}
