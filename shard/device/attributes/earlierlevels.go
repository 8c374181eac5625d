package attributes

import (
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// This file has the conditions for the behaviour which only levels below feature.Minimum reach.

func replaysWithoutHistory(level uint32) bool { return level < feature.Safeguards }

func replaysWithoutTimes(level uint32) bool { return level < feature.Times }

func replaysWithoutFullNames(level uint32) bool { return level < feature.Safeguards }

func replaysWithoutNameLimit(level uint32) bool { return level < feature.Safeguards }

func replaysWithoutChurn(level uint32) bool { return level < feature.Analytics }

func replaysWithoutUnitLimit(level uint32) bool { return level < feature.Units }

func replaysWithoutSeenOnPut(level uint32) bool { return level < feature.Operations }

// earlierVersion returns the snapshot version of a level without history.
func earlierVersion(level uint32) uint64 {
	if replaysWithoutChurn(level) {
		return 1
	}
	return versionChurn
}

// BeginHistory marks the time before now as unknown for all attributes. The shard calls it on reaching feature.Safeguards.
func (s *State) BeginHistory(now int64) {
	for dev := range s.lists.Len() {
		if s.Len(dev) == 0 {
			continue
		}
		l := s.lists.At(dev)
		if s.lists.Shared() {
			l.of = slices.Clone(l.of)
		}
		for i := range l.of {
			l.of[i].since, l.of[i].origin = now, originUnknown
		}
	}
}
