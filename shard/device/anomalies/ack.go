package anomalies

import (
	"fmt"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	controlAcknowledge    = 29
	controlAcknowledgeAll = 30
)

// Acknowledge records that a user is handling an anomaly. An empty user withdraws the acknowledgement.
func Acknowledge(id, user string) []byte {
	b := append(device.Request(Kind, feature.Analytics), controlAcknowledge)
	return wire.AppendString(wire.AppendString(b, id), user)
}

// AcknowledgeAll is Acknowledge for many alerts. The response has FindingChanged or FindingUnknown for each.
func AcknowledgeAll(list []telemetry.Anomaly, user string) []byte {
	b := append(device.Request(Kind, feature.Alerting), controlAcknowledgeAll)
	b = wire.AppendUint(wire.AppendString(b, user), uint64(len(list)))
	for i := range list {
		b = wire.AppendString(b, list[i].ID)
	}
	return b
}

func (s *State) acknowledgeAll(at device.At, ids []string, user string) []byte {
	outcomes := make(map[string]Outcome, len(ids))
	for _, id := range ids {
		outcomes[id] = FindingUnknown
	}
	for a := range s.alerts.all {
		if outcomes[a.ID] == FindingUnknown {
			outcomes[a.ID] = FindingChanged
			s.setAcknowledged(at, a, user)
		}
	}
	response := make([]byte, len(ids))
	for i, id := range ids {
		response[i] = byte(outcomes[id])
	}
	return response
}

func (s *State) acknowledge(at device.At, id, user string) error {
	a := s.alerts.find(id)
	if a == nil {
		return fmt.Errorf("anomaly %q: %w", id, device.ErrNotFound)
	}
	s.setAcknowledged(at, a, user)
	return nil
}

// setAcknowledged keeps an existing acknowledgement, so that a repeated request changes nothing.
func (s *State) setAcknowledged(at device.At, a *alert, user string) {
	switch {
	case (user == "") == (a.AckedBy == ""):
		return
	case user == "":
		a.AckedBy, a.Acked = "", 0
	default:
		a.AckedBy, a.Acked = user, at.Now
	}
	if !s.replaysWithoutTypes() && a.hasRow() {
		s.changedFor(at, a, anomaly.Updated, Streams)
	} else {
		s.tell(at, &a.Anomaly, anomaly.Updated, Streams&^a.waits)
	}
	if s.Observer != nil {
		s.Observer(at, &a.Anomaly, anomaly.Updated)
	}
}

// escalated withdraws the acknowledgement of an alert that has left the grade of an earlier severity, so that it is notified again.
func (a *alert) escalated(at device.At, earlier float64) {
	if !replaysWithoutReescalation(at.Level) && a.Severity > earlier && anomaly.Grade(a.Severity) != anomaly.Grade(earlier) {
		a.AckedBy, a.Acked = "", 0
	}
}

// Announced yields the open anomalies whose opening was sent to receivers. They must not be changed.
func (s *State) Announced(yield func(*telemetry.Anomaly) bool) {
	for a := range s.alerts.all {
		if a.Closed == 0 && a.Wave == "" && !a.quiet && a.waits&Receivers == 0 && !yield(&a.Anomaly) {
			return
		}
	}
}
