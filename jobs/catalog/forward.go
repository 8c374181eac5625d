// Package catalog keeps an import path of release 0e649e7 working.
//
// Deprecated: use [github.com/sluice-iot/sluice/device/jobs/catalog].
package catalog

import (
	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/device/jobs/catalog"
)

type (
	// Outcome is [catalog.Outcome].
	Outcome = catalog.Outcome
	// Put is [catalog.Put].
	Put = catalog.Put
	// Record is [catalog.Record].
	Record = catalog.Record
	// Selection is [catalog.Selection].
	Selection = catalog.Selection
	// State is [catalog.State].
	State = catalog.State
)

// Constants of the moved package.
const (
	BytesMax   = catalog.BytesMax
	Home       = catalog.Home
	Kind       = catalog.Kind
	RecordsMax = catalog.RecordsMax
)

// WakeQuestion calls [catalog.WakeQuestion].
func WakeQuestion(now int64) []byte { return catalog.WakeQuestion(now) }

// New calls [catalog.New].
func New(notify device.Notify) *State { return catalog.New(notify) }
