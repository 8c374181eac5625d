// Package backlog keeps an import path of release 4e0a2cd working.
//
// Deprecated: use [github.com/sluice-iot/sluice/ingest/backlog].
package backlog

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/ingest/backlog"
	"github.com/sluice-iot/sluice/internal/lib/obs"
)

type (
	// Config is [backlog.Config].
	Config = backlog.Config
	// Level is [backlog.Level].
	Level = backlog.Level
	// Meter is [backlog.Meter].
	Meter = backlog.Meter
	// Sample is [backlog.Sample].
	Sample = backlog.Sample
	// State is [backlog.State].
	State = backlog.State
)

// Constants of ingest/backlog.
const (
	Alarm  = backlog.Alarm
	OK     = backlog.OK
	Refuse = backlog.Refuse
)

// Free calls [backlog.Free].
func Free(dir string) int64 { return backlog.Free(dir) }

// Hours formats a number of hours as minutes, hours or days.
func Hours(h float64) string { return obs.Hours(h) }

// New calls [backlog.New].
func New(reg prometheus.Registerer, cfg Config) (*Meter, error) { return backlog.New(reg, cfg) }

// Size calls [backlog.Size].
func Size(dir string) int64 { return backlog.Size(dir) }
