package jobspec

import (
	"encoding/json"
	"math"

	"github.com/sluice-iot/sluice/api/v1/targetspec"
)

// Limits of a job. That of the document is AWS IoT Core's, which devices have their buffers for.
const (
	DocumentBytesMax = 32 << 10
	TextBytesMax     = 2048 // of a description or a reason

	TimeoutMax = 366 * 24 * 3600
	RateMax    = 100_000_000
)

// Spec is what an operator says of a job.
type Spec struct {
	ID             string          `json:"id" doc:"1 to 64 characters from A-Z a-z 0-9 _ -"`
	Description    string          `json:"description,omitempty"`
	Targets        targetspec.Set  `json:"targets,omitzero" required:"false"`
	After          *After          `json:"after,omitempty" doc:"target the devices of another job, instead of targets"`
	Continuous     bool            `json:"continuous,omitempty" doc:"also run on devices that match later; the job never completes automatically"`
	Document       json.RawMessage `json:"document,omitempty" doc:"JSON object sent to devices, at most 32 KiB; omitted in lists"`
	Namespace      string          `json:"namespace,omitempty" doc:"separate queue on each device, for one agent"`
	Rate           Rate            `json:"rate,omitzero" required:"false"`
	Stages         []Stage         `json:"stages,omitempty" doc:"the rollout waits at each stage until it is advanced"`
	Schedule       Schedule        `json:"schedule,omitzero" required:"false"`
	Abort          []Abort         `json:"abort,omitempty"`
	Retries        Retries         `json:"retries,omitzero" required:"false"`
	TimeoutSeconds int64           `json:"timeout_seconds,omitempty" doc:"timeout from the start of an execution; 0: 24 hours after the device's last update; -1: no timeout"`
	Confirm        *Confirm        `json:"confirm,omitempty" doc:"an execution succeeds only once the device reports this attribute with this value"`
	Owner          string          `json:"owner,omitempty" doc:"feature or program that manages the job"`
}

// Rate is how many devices get the job in a minute. The zero value is all at once.
type Rate struct {
	PerMinute int `json:"per_minute,omitempty" doc:"0: no limit"`
	// It begins at Base, and is multiplied by Factor whenever as many more devices have been notified, or have succeeded.
	Base           int     `json:"base,omitempty" doc:"initial rate of an exponential rollout"`
	Factor         float64 `json:"factor,omitempty"`
	EveryNotified  int     `json:"every_notified,omitempty"`
	EverySucceeded int     `json:"every_succeeded,omitempty"`
}

// Now is the rate after so many devices, 0 for no limit.
func (r *Rate) Now(notified, succeeded int) float64 {
	if r.Base == 0 {
		return float64(r.PerMinute)
	}
	steps := 0
	if r.EveryNotified > 0 {
		steps = notified / r.EveryNotified
	}
	if r.EverySucceeded > 0 {
		steps = max(steps, succeeded/r.EverySucceeded)
	}
	most := float64(RateMax)
	if r.PerMinute > 0 {
		most = float64(r.PerMinute)
	}
	return min(most, float64(r.Base)*math.Pow(r.Factor, float64(steps)))
}

// Stage is how many devices have got the job when the rollout holds, counted from its beginning.
type Stage struct {
	Devices int     `json:"devices,omitempty"`
	Percent float64 `json:"percent,omitempty" doc:"percentage of the targets, rounded up"`
}

// Of returns the size of the stage for a job with the given number of targets.
func (s Stage) Of(targets int) int {
	return max(s.Devices, int(math.Ceil(s.Percent*float64(targets)/100-1e-9))) // 7 % of 100 are not 7.000000000000001
}

// Abort cancels a job when too many executions have gone wrong.
type Abort struct {
	Failure  string  `json:"failure" enum:"FAILED,REJECTED,TIMED_OUT,ALL"`
	Percent  float64 `json:"percent" doc:"percentage of finished executions, after retries"`
	Executed int     `json:"executed" doc:"minimum number of finished executions before the criterion applies"`
}

// After selects devices by what they did with another job: those that have begun it, or show its effect, unless it has failed
// without any, or they have moved on to something else since.
type After struct {
	Job    string  `json:"job"`
	Failed bool    `json:"failed,omitempty" doc:"target the devices on which that job failed or timed out, instead of all that started it"`
	Before *string `json:"before,omitempty" doc:"target only devices whose confirming attribute had this value when that job was queued"`
}

// Confirm makes success depend on what a device reports of itself, and not on what it says of the job.
type Confirm struct {
	Attribute string `json:"attribute"`
	Value     string `json:"value"`
}

// Retries is how often an execution is queued again after it has FAILED or TIMED_OUT.
type Retries struct {
	Failed   int `json:"failed,omitempty"`
	TimedOut int `json:"timed_out,omitempty"`
	All      int `json:"all,omitempty" doc:"combined retry limit for failures and timeouts, instead of the separate limits"`
}
