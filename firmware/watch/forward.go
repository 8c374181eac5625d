// Package watch keeps an import path of release 0e649e7 working.
//
// Deprecated: use [github.com/sluice-iot/sluice/device/firmware/watch].
package watch

import (
	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/device/firmware/watch"
	"github.com/sluice-iot/sluice/device/targets"
)

type (
	// Executions is [watch.Executions].
	Executions = watch.Executions
	// Question is [watch.Question].
	Question = watch.Question
	// Report is [watch.Report].
	Report = watch.Report
	// State is [watch.State].
	State = watch.State
	// Suspect is [watch.Suspect].
	Suspect = watch.Suspect
)

// Constants of the moved package.
const (
	Kind   = watch.Kind
	Others = watch.Others
)

// New calls [watch.New].
func New(devices *device.Registry, fleet *targets.Fleet, jobs Executions) *State {
	return watch.New(devices, fleet, jobs)
}

// Begin calls [watch.Begin].
func Begin(job string, ignored []string) []byte { return watch.Begin(job, ignored) }

// End calls [watch.End].
func End(job string) []byte { return watch.End(job) }
