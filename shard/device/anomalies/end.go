package anomalies

import (
	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/telemetry"
)

// EndReasonOf converts the reason that a detector gives.
func EndReasonOf(end anomaly.End) telemetry.EndReason {
	switch end {
	case anomaly.EndRecovered:
		return telemetry.EndRecovered
	case anomaly.EndAccepted:
		return telemetry.EndNewNormal
	case anomaly.EndReplaced:
		return telemetry.EndReplaced
	}
	return ""
}

// explainEnd records the reason for an alert that is about to close. The alert may be nil.
func (s *State) explainEnd(a *alert, end anomaly.End) {
	if a != nil && a.Closed == 0 && end != anomaly.EndUnknown && !replaysWithoutEndReasons(s.level) {
		a.EndReason = EndReasonOf(end)
	}
}
