package jobspec

import (
	"time"
)

// Progress are the devices of a job by the status of their executions.
type Progress struct{ Counts }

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

// Counts are the devices of a job by the status of their latest attempt.
type Counts struct {
	Waiting    int `json:"waiting" doc:"executions waiting for their turn in the rollout"`
	Held       int `json:"held" doc:"queued executions hidden from devices while the job is paused or its window is closed"`
	Queued     int `json:"queued"`
	InProgress int `json:"in_progress"`
	Confirming int `json:"confirming" doc:"executions whose device reported SUCCEEDED but not yet the confirming attribute"`
	Succeeded  int `json:"succeeded"`
	Failed     int `json:"failed"`
	Rejected   int `json:"rejected"`
	TimedOut   int `json:"timed_out"`
	Canceled   int `json:"canceled"`
	Removed    int `json:"removed"`
}

// Fields returns the counts in the order of their declaration.
func (c *Counts) Fields() [11]*int {
	return [...]*int{&c.Waiting, &c.Held, &c.Queued, &c.InProgress, &c.Confirming, &c.Succeeded, &c.Failed, &c.Rejected, &c.TimedOut, &c.Canceled, &c.Removed}
}

// Add adds those of another shard.
func (c *Counts) Add(other *Counts) {
	sums := c.Fields()
	for i, n := range other.Fields() {
		*sums[i] += *n
	}
}

// Open are those that have not ended.
func (c Counts) Open() int { return c.Waiting + c.Held + c.Queued + c.InProgress + c.Confirming }

// Executed are those that their device has brought to an end, or has let time out.
func (c Counts) Executed() int { return c.Succeeded + c.Failed + c.Rejected + c.TimedOut }

// Total are all.
func (c Counts) Total() int { return c.Open() + c.Executed() + c.Canceled + c.Removed }
