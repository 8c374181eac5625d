// Package guard keeps an import path of release 0e649e7 working.
//
// Deprecated: the code moved to internal/control/guard. Other programs should use
// [github.com/sluice-iot/sluice/api/client].
package guard

import (
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/control/guard"
	"github.com/sluice-iot/sluice/internal/control/rebalance"
)

type (
	// Change is [guard.Change].
	Change = guard.Change
	// Guard is [guard.Guard].
	Guard = guard.Guard
	// Kind is [guard.Kind].
	Kind = guard.Kind
	// Refusal is [guard.Refusal].
	Refusal = guard.Refusal
	// View is [guard.View].
	View = guard.View
)

// Constants of the moved package.
const (
	Backup  = guard.Backup
	Leave   = guard.Leave
	Move    = guard.Move
	Pause   = guard.Pause
	Reshard = guard.Reshard
	Restore = guard.Restore
	Upgrade = guard.Upgrade
)

// Announced calls [guard.Announced].
func Announced(st *meta.State, now time.Time) (out []Change) { return guard.Announced(st, now) }

// Hold calls [guard.Hold].
func Hold(st *meta.State, now time.Time) (h rebalance.Hold) { return guard.Hold(st, now) }
