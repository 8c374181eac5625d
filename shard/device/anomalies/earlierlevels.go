package anomalies

import (
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// This file has the conditions for the behaviour which only levels below feature.Minimum reach.

// replaysEarlierDetectors is true until Convert.
func (s *State) replaysEarlierDetectors() bool { return s.series.current == nil }

func (s *State) replaysWithoutTrends() bool { return !s.trends.on() }

func (s *State) replaysWithoutTypes() bool { return s.level < feature.Alerting }

func (s *State) replaysWithoutSummaries() bool { return s.level < feature.Version11 }

func (s *State) replaysWithoutGrading() bool {
	return s.level < feature.Edge || s.replaysEarlierDetectors() || s.level < feature.Version12 && !s.Unreplicated
}

func (s *State) replaysWithoutFaultKeys() bool {
	return s.replaysEarlierDetectors() || s.level < feature.Version13 && !s.Unreplicated
}

func replaysWithoutReescalation(level uint32) bool { return level < feature.Version11 }

func replaysWithoutPausedBacklogs(level uint32) bool { return level < feature.Edge }

func replaysWithoutRelayedFlag(level uint32) bool { return level < feature.Version12 }

func replaysWithoutEndReasons(level uint32) bool { return level < feature.Version11 }

func replaysWithoutChangeIndex(level uint32) bool { return level < feature.Operations }

func replaysWithoutFlatSnapshots(level uint32) bool { return level < feature.Efficiency }

func replaysWithoutBatchGaps(level uint32) bool { return level < feature.Management }

func replaysWithoutDeclaredSilence(level uint32) bool { return level < feature.Version13 }

func replaysWithoutListening(level uint32) bool { return level < feature.Version12 }

func replaysWithoutRuleMuting(level uint32) bool { return level < feature.Version13 }

func replaysWithoutNormalEndReason(level uint32) bool { return level < feature.Version13 }
