// Package cohort keeps an import path of release 0e649e7 working.
//
// Deprecated: use [github.com/sluice-iot/sluice/device/firmware/cohort].
package cohort

import (
	"github.com/sluice-iot/sluice/device/firmware/cohort"
)

type (
	// Census is [cohort.Census].
	Census = cohort.Census
	// Cohort is [cohort.Cohort].
	Cohort = cohort.Cohort
	// Device is [cohort.Device].
	Device = cohort.Device
	// Outcome is [cohort.Outcome].
	Outcome = cohort.Outcome
	// Phase is [cohort.Phase].
	Phase = cohort.Phase
	// Rules is [cohort.Rules].
	Rules = cohort.Rules
	// Verdict is [cohort.Verdict].
	Verdict = cohort.Verdict
)

// Constants of the moved package.
const (
	Claimed    = cohort.Claimed
	Doubt      = cohort.Doubt
	Failed     = cohort.Failed
	Halt       = cohort.Halt
	Installing = cohort.Installing
	Pass       = cohort.Pass
	Queued     = cohort.Queued
	Updated    = cohort.Updated
	Wait       = cohort.Wait
	Waiting    = cohort.Waiting
)

// Judge calls [cohort.Judge].
func Judge(c *Census, r *Rules) Verdict { return cohort.Judge(c, r) }
