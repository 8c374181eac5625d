package machine

import (
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// This file has the conditions for the behaviour which only levels below feature.Minimum reach.

func replaysWithoutQuotas(level uint32) bool { return level < feature.Version13 }

func replaysWithoutBudget(level uint32) bool { return level < feature.Safeguards }

func replaysWithoutAttributeHistory(level uint32) bool { return level < feature.Safeguards }

func replaysWithoutFingerprints(level uint32) bool { return level < feature.Fingerprints }

func replaysWithoutDepartedDevices(level uint32) bool { return level < feature.Version12 }

func replaysWithoutTimes(level uint32) bool { return level < feature.Times }

func replaysWithoutMutedWhenDisabled(level uint32) bool { return level < feature.Management }

func replaysWithoutHealthRules(level uint32) bool { return level < feature.Alerting }

func replaysWithoutIdleRelease(level uint32) bool { return level < feature.Version13 }

func replaysWithoutNameReclaim(level uint32) bool { return level < feature.Safeguards }

func replaysWithoutForgetting(level uint32) bool { return level < feature.Version13 }

func replaysWithoutCheckpoints(level uint32) bool { return level < feature.FastSnapshots }

func replaysWithoutAttributeDeletion(level uint32) bool { return level < feature.Version14 }

// convertEarlierState precedes a rise of the level.
func (m *Machine) convertEarlierState(next uint32) {
	if replaysWithoutAttributeHistory(m.level) && !replaysWithoutAttributeHistory(next) {
		m.attributes.BeginHistory(m.at().Now)
	}
	m.inheritMeanings(next)
}

// raiseForResize raises a shard to the lowest level that has resizes.
func (s *state) raiseForResize() { s.raise(feature.Operations) }

func replaysWithoutSpareSeries(level uint32) bool { return level < feature.Version14 }

// replaysWithoutMemberships: changes of groups have no dates.
func replaysWithoutMemberships(level uint32) bool { return level < feature.Version14 }
