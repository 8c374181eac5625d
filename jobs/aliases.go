package jobs

import "github.com/sluice-iot/sluice/jobs/jobspec"

// These types are declared in jobs/jobspec, so that API clients need not import this package.

type (
	// Abort is [jobspec.Abort].
	Abort = jobspec.Abort
	// After is [jobspec.After].
	After = jobspec.After
	// Confirm is [jobspec.Confirm].
	Confirm = jobspec.Confirm
	// Job is [jobspec.Job].
	Job = jobspec.Job
	// Progress is [jobspec.Progress].
	Progress = jobspec.Progress
	// Rate is [jobspec.Rate].
	Rate = jobspec.Rate
	// Retries is [jobspec.Retries].
	Retries = jobspec.Retries
	// Schedule is [jobspec.Schedule].
	Schedule = jobspec.Schedule
	// Spec is [jobspec.Spec].
	Spec = jobspec.Spec
	// Stage is [jobspec.Stage].
	Stage = jobspec.Stage
	// Window is [jobspec.Window].
	Window = jobspec.Window
)

// Constants declared in jobs/jobspec, so that API clients need not import this package.
const (
	DocumentBytesMax = jobspec.DocumentBytesMax
)
