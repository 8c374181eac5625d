package rollout

import "github.com/sluice-iot/sluice/firmware/rolloutspec"

// These types are declared in firmware/rolloutspec, so that API clients need not import this package.

type (
	// Plan is [rolloutspec.Plan].
	Plan = rolloutspec.Plan
	// Record is [rolloutspec.Record].
	Record = rolloutspec.Record
	// Request is [rolloutspec.Request].
	Request = rolloutspec.Request
	// Rollout is [rolloutspec.Rollout].
	Rollout = rolloutspec.Rollout
	// Way is [rolloutspec.Way].
	Way = rolloutspec.Way
)

// Constants declared in firmware/rolloutspec, so that API clients need not import this package.
const (
	Canceled       = rolloutspec.Canceled
	Completed      = rolloutspec.Completed
	Halted         = rolloutspec.Halted
	Halting        = rolloutspec.Halting
	Held           = rolloutspec.Held
	Kind           = rolloutspec.Kind
	Paused         = rolloutspec.Paused
	RecordBytesMax = rolloutspec.RecordBytesMax
	RecordsMax     = rolloutspec.RecordsMax
	RolledBack     = rolloutspec.RolledBack
	RollingBack    = rolloutspec.RollingBack
	Running        = rolloutspec.Running
)
