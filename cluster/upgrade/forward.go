// Package upgrade keeps an import path of release 0e649e7 working.
//
// Deprecated: use [github.com/sluice-iot/sluice/api/upgrade].
package upgrade

import (
	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/upgrade"
)

type (
	// Roll is [upgrade.Roll].
	Roll = upgrade.Roll
)

// Variables of the moved package.
var (
	ErrDenied = upgrade.ErrDenied
)

// Examine calls [upgrade.Examine].
func Examine(st *api.Status) *api.Upgrade { return upgrade.Examine(st) }

// Describe calls [upgrade.Describe].
func Describe(st *api.Status) string { return upgrade.Describe(st) }

// Alarms calls [upgrade.Alarms].
func Alarms(st *api.Status) (out []string) { return upgrade.Alarms(st) }
