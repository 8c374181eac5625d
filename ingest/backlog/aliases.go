package backlog

import "github.com/sluice-iot/sluice/ingest/backlog/fill"

// These types are declared in ingest/backlog/fill, so that API clients need not import this package.

type (
	// Level is [fill.Level].
	Level = fill.Level
	// State is [fill.State].
	State = fill.State
)

// Constants declared in ingest/backlog/fill, so that API clients need not import this package.
const (
	Alarm  = fill.Alarm
	OK     = fill.OK
	Refuse = fill.Refuse
)
