package rolloutspec

import (
	"time"

	"github.com/sluice-iot/sluice/api/v1/jobspec"
	"github.com/sluice-iot/sluice/api/v1/targetspec"
)

// The records among the settings of the cluster.
const (
	Kind           = "firmware-rollouts"
	RecordsMax     = 200 // then the oldest one that has ended makes room
	RecordBytesMax = 128 << 10
)

// The states of a record.
const (
	Running   = "running"
	Halting   = "halting" // its job is being canceled, and those for the way back are being made
	Halted    = "halted"
	Completed = "completed"
	Canceled  = "canceled"
)

// What is shown in place of them, by how the jobs are.
const (
	Paused      = "paused"       // running, and its job is paused
	Held        = "held"         // running, and an operator has to decide
	RollingBack = "rolling_back" // halted, and devices are on their way back
	RolledBack  = "rolled_back"  // halted, and all are back
)

// Record is what the cluster remembers of a rollout.
type Record struct {
	Plan
	Targets    string         `json:"targets" doc:"description of the targets; the job holds the exact selection"`
	From       map[string]int `json:"from,omitempty" doc:"device count by initial version"`
	State      string         `json:"state" enum:"running,paused,held,halting,halted,rolling_back,rolled_back,completed,canceled"`
	Reason     string         `json:"reason,omitempty" doc:"reason the rollout ended or is waiting"`
	Stage      int            `json:"stage" doc:"zero-based index of the current stage"`
	StageBegan time.Time      `json:"stage_began"`
	Created    time.Time      `json:"created"`
	Ended      time.Time      `json:"ended,omitzero" required:"false"`

	Census   Census    `json:"census" doc:"current device counts, or the final counts of a finished rollout"`
	Suspects []Suspect `json:"suspects,omitempty" doc:"up to ten devices that indicate a problem with the firmware"`
	Back     []Way     `json:"back,omitempty"`
	// Settled says that nothing is left to do for it.
	Settled bool `json:"settled,omitempty"`
}

// Way is how the devices that ran a version before get back.
type Way struct {
	From    string `json:"from" doc:"version the devices ran before the rollout"`
	To      string `json:"to,omitempty" doc:"version to roll back to; absent if no suitable firmware is available"`
	Job     string `json:"job,omitempty"`
	Devices int    `json:"devices"`
	Done    int    `json:"done" doc:"devices that report the rollback version"`
	Failed  int    `json:"failed"`
}

// Active reports whether the rollout is running or halting.
func (r *Record) Active() bool { return r.State == Running || r.State == Halting }

// Request asks for a rollout.
type Request struct {
	Plan
	Targets targetspec.Set `json:"targets,omitzero" required:"false" doc:"default: all devices of the model"`
	Beside  bool           `json:"beside,omitempty" doc:"allow running alongside another rollout for other devices of the same model"`
}

// Plan says what is rolled out, and how. Only model and version are needed.
type Plan struct {
	ID      string   `json:"id,omitempty" doc:"rollout and job id: up to 48 characters from A-Z a-z 0-9 _ -; default: derived from model and version"`
	Model   string   `json:"model"`
	Version string   `json:"version"`
	Stages  []string `json:"stages,omitempty" doc:"cumulative devices per stage: a number, a percentage, or all; default 10, 10%, all"`
	Manual  bool     `json:"manual,omitempty" doc:"wait for operator approval after each stage passes"`

	PerMinute      int   `json:"per_minute,omitempty" doc:"devices notified per minute; 0 notifies a whole stage at once"`
	WatchSeconds   int64 `json:"watch_seconds,omitempty" doc:"how long a device must stay healthy after its update; default 1800"`
	SilenceSeconds int64 `json:"silence_seconds,omitempty" doc:"minimum gap for a device to count as silent; should exceed its restart time; default 300, or the watch period if shorter"`
	TimeoutSeconds int64 `json:"timeout_seconds,omitempty" doc:"time from the start of an update until the device must report the new version; default 3600"`

	TolerancePercent *float64 `json:"tolerance_percent,omitempty" doc:"percentage of updated devices that may be anomalous or silent, above the rate among other devices; default 5"`
	FailuresPercent  *float64 `json:"failures_percent,omitempty" doc:"percentage of updates that may fail; default 10"`
	Ignore           []string `json:"ignore,omitzero" required:"false" doc:"sensors whose anomalies are ignored; * is a wildcard; default *uptime*, *boot*"`

	Attribute string `json:"attribute,omitempty" doc:"attribute in which devices report their version; default firmware_version"`
	Fallback  string `json:"fallback,omitempty" doc:"rollback version for devices whose previous version is unknown or not uploaded"`
	NoBack    bool   `json:"no_rollback,omitempty" doc:"do not roll back automatically after a halt"`
}

// Name returns the firmware as MODEL/VERSION.
func (p *Plan) Name() string { return p.Model + "/" + p.Version }

// Rollout is one as it is now.
type Rollout struct {
	Record
	Node     string           `json:"node,omitempty" doc:"node that currently controls the rollout"`
	Devices  int              `json:"devices"`
	Running  int              `json:"running" doc:"devices that currently report the new version"`
	Progress jobspec.Progress `json:"progress" doc:"progress of the rollout's job"`
	Notes    []string         `json:"notes,omitempty" doc:"reasons for waiting, and limits on monitoring or rollback"`
}

// WaitsForOperator reports whether the next stage requires manual approval.
func (r *Record) WaitsForOperator() bool { return r.Manual && r.Stage < len(r.Stages)-1 }
