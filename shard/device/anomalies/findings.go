package anomalies

import (
	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// FindingsMax is the number of findings that stay listed when they are closed and stored. In a replay without types, it
	// bounds all findings of a shard.
	FindingsMax = 5000
	// FindingsOpenMax bounds the open findings of a shard in a replay without types.
	FindingsOpenMax = 4000
)

// Outcome is what became of a finding that was posted.
type Outcome byte

// The outcomes, by their numbers in a response.
const (
	FindingOpened     Outcome = iota // it is new, and may be over already
	FindingChanged                   // it is worse than it was
	FindingClosed                    // it was open
	FindingRepeated                  // it says nothing new
	FindingNormal                    // an operator has called it normal, and it stays as it is
	FindingSuppressed                // its device is under maintenance or out of service
	FindingUnknown                   // its device is
	FindingTooOld                    // whether it is a repeat is not remembered
	FindingTooMany                   // are open
	FindingUnstored                  // none can leave the list until the store has it
)

// Post reports findings of a shard's devices, whose ids are those of telemetry.FindingID. The response has an Outcome for each.
func Post(list []telemetry.Anomaly) []byte {
	return AppendList(append(device.Request(Kind, feature.Operations), controlPost), list)
}

// PostQuiet is Post for findings in imported history. Receivers are never notified of the findings that it opens.
func PostQuiet(list []telemetry.Anomaly) []byte {
	return AppendList(append(device.Request(Kind, feature.Derived), controlPostQuiet), list)
}

func (s *State) post(at device.At, list []telemetry.Anomaly, quiet bool) []byte {
	response := make([]byte, len(list))
	for i := range list {
		if a := s.alerts.get(namedKey(posted, list[i].Opened, list[i].ID)); a != nil {
			response[i] = byte(s.updateFinding(at, a, &list[i]))
		} else {
			response[i] = byte(s.openFinding(at, &list[i], quiet))
		}
	}
	return response
}

func (s *State) openFinding(at device.At, f *telemetry.Anomaly, quiet bool) Outcome {
	dev, known := s.devices.Find(f.Device)
	switch {
	case !known:
		return FindingUnknown
	case at.Now < s.watches.Peek(dev).until || s.Muted(f.Device):
		return FindingSuppressed
	case f.Opened <= max(s.alerts.horizon, s.alerts.horizons[f.Device]):
		return FindingTooOld
	}
	if outcome := s.admitFinding(f); outcome != FindingOpened {
		return outcome
	}
	a := s.open(alert{Anomaly: *f, section: posted, quiet: quiet})
	a.Closed = 0
	s.changed(at, a, anomaly.Opened)
	if f.Closed != 0 {
		s.close(at, a, f.Closed)
	}
	return FindingOpened
}

// updateFinding only lets a finding get worse and end, so that repeats are harmless in any order.
func (s *State) updateFinding(at device.At, a *alert, f *telemetry.Anomaly) Outcome {
	switch {
	case a.Normal:
		return FindingNormal
	case a.Closed != 0 || f.Closed == 0 && f.Severity <= a.Severity:
		return FindingRepeated
	}
	if f.Kind != "" && f.Severity > a.Severity && !s.replaysEarlierDetectors() {
		a.Detail = f.Detail
	}
	severity := a.Severity
	a.worsen(f)
	if f.Closed != 0 {
		a.EndReason = f.EndReason
		s.close(at, a, f.Closed)
		return FindingClosed
	}
	a.escalated(at, severity)
	s.changed(at, a, anomaly.Updated)
	return FindingChanged
}

func (s *State) admitFinding(f *telemetry.Anomaly) Outcome {
	switch {
	case s.replaysWithoutTypes():
		return s.alerts.admitUntypedFinding(f)
	case s.roomForAlert(f) == HasRoom:
		return FindingOpened
	case f.Closed == 0:
		return FindingTooMany
	}
	return FindingUnstored
}
