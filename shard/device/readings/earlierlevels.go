package readings

import (
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// This file has the conditions for the behaviour which only levels below feature.Minimum reach.

func replaysWithoutHints(level uint32) bool { return level < feature.Version14 }

func replaysWithoutAbsences(level uint32) bool { return level < feature.Version11 }

func replaysWithoutLateAbsences(level uint32) bool { return level < feature.Version12 }

func replaysWithoutRetryHorizon(level uint32) bool { return level < feature.Version13 }

func replaysWithoutPlaceholders(level uint32) bool { return level < feature.Safeguards }

func replaysWithoutBridgedRepeats(level uint32) bool { return level < feature.Version12 }

func replaysWithoutFullNames(level uint32) bool { return level < feature.Safeguards }

func replaysWithoutImportFlag(level uint32) bool { return level < feature.Derived }

func replaysWithoutArrivalOrder(level uint32) bool { return level < feature.Safeguards }

func replaysWithoutFingerprints(level uint32) bool { return level < feature.Fingerprints }

func replaysWithoutDropNotes(level uint32) bool { return level < feature.FairQuarantine }

func replaysWithoutCoarseWindows(level uint32) bool { return level < feature.Packed }

func replaysWithoutTimes(level uint32) bool { return level < feature.Times }

// convertEarlierWindows follows the rise to feature.Times.
func (s *State) convertEarlierWindows() {
	for i := range s.windows.Len() {
		s.windows.At(i).assume(&s.codec, s.devices.Devices.Peek(i).LastSeen)
	}
}
