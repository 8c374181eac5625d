package jobspec

import (
	"time"
)

// Schedule is when devices get a job.
type Schedule struct {
	Start    time.Time `json:"start,omitzero" required:"false"`
	End      time.Time `json:"end,omitzero" required:"false"`
	AtEnd    string    `json:"at_end,omitempty" enum:"STOP_ROLLOUT,CANCEL,FORCE_CANCEL" doc:"default: STOP_ROLLOUT, which keeps queued executions"`
	Windows  []Window  `json:"windows,omitempty" doc:"maintenance windows; devices see the job only while one is open"`
	TimeZone string    `json:"time_zone,omitempty" doc:"time zone of the windows; default: UTC" example:"Europe/Berlin"`
}

// Window is a time for maintenance that comes again.
type Window struct {
	Start   string `json:"start" doc:"five-field crontab expression, or six-field AWS cron(...) expression" example:"0 3 * * MON-FRI"`
	Minutes int    `json:"minutes"`
}
