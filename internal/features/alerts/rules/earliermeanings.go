package rules

import (
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/meaning"
)

// This file has the meanings that a shard inherits from levels below feature.Minimum. See package meaning.

type earlierMeanings = meaning.Set

func (s *State) replaysWithoutExactActions() bool {
	return s.below(feature.Version11) || s.deps.Meanings != nil && s.deps.Meanings.ActOnEveryAlert
}

func (s *State) replaysWithoutCurrentValues() bool {
	return s.below(feature.Version11) || s.deps.Meanings != nil && s.deps.Meanings.EvaluateFutureReadings
}

func (s *State) replaysWithoutPlans() bool { return s.below(feature.Version12) || s.ignoresPlans() }

func (s *State) ignoresPlans() bool {
	return s.deps.Meanings != nil && s.deps.Meanings.IgnorePlannedValues
}

// MeaningsChanged must follow a change of Deps.Meanings. It removes the exact tracks of rules that now act on every alert,
// and the plans that rules now ignore.
func (s *State) MeaningsChanged() {
	for dev := range s.devices.Len() {
		d := s.devices.At(dev)
		d.cache.settled = false
		if d.plan != nil && s.ignoresPlans() {
			d.plan = nil
			s.Changed(dev)
		}
		if len(d.exact) > 0 {
			s.update(dev, func(*track) {})
		}
	}
}
