package anomalies

import (
	"fmt"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

const controlAcknowledge = 29

// Acknowledge records that a user is handling an anomaly. An empty user withdraws the acknowledgement.
func Acknowledge(id, user string) []byte {
	b := append(device.Request(Kind, feature.Analytics), controlAcknowledge)
	return wire.AppendString(wire.AppendString(b, id), user)
}

// acknowledge keeps an existing acknowledgement, so that a repeated request changes nothing. The store has no
// acknowledgements, so the anomaly is not flushed again.
func (s *State) acknowledge(at device.At, id, user string) error {
	var a *alert
	for listed := range s.all {
		if listed.ID == id {
			a = listed
			break
		}
	}
	switch {
	case a == nil:
		return fmt.Errorf("anomaly %q: %w", id, device.ErrNotFound)
	case (user == "") == (a.AckedBy == ""):
		return nil
	case user == "":
		a.AckedBy, a.Acked = "", 0
	default:
		a.AckedBy, a.Acked = user, at.Now
	}
	s.tell(at, &a.Anomaly, anomaly.Updated, Streams&^a.waits)
	if s.Observer != nil {
		s.Observer(at, &a.Anomaly, anomaly.Updated)
	}
	return nil
}

// all yields the anomalies of all three lists.
func (s *State) all(yield func(*alert) bool) {
	for i := range s.alerts.list {
		if a := &s.alerts.list[i]; a.ID != "" && !yield(a) {
			return
		}
	}
	for _, list := range [...]sorted{s.findings.list, s.ruled.list} {
		for _, a := range list {
			if !yield(a) {
				return
			}
		}
	}
}

// Announced yields the open anomalies whose opening was sent to receivers. They must not be changed.
func (s *State) Announced(yield func(*telemetry.Anomaly) bool) {
	for a := range s.all {
		if a.Closed == 0 && a.Wave == "" && !a.quiet && a.waits&Receivers == 0 && !yield(&a.Anomaly) {
			return
		}
	}
}

// Evicting reports whether anomalies have left the list of the detectors, the only one that drops open ones.
func (s *State) Evicting() bool { return s.alerts.base > 1 }

// encodeAcks returns the snapshot section of acknowledgements, which is empty if there are none.
func (s *State) encodeAcks() (b []byte) {
	for a := range s.all {
		if a.AckedBy != "" {
			b = wire.AppendInt(wire.AppendString(wire.AppendString(b, a.ID), a.AckedBy), a.Acked)
		}
	}
	return b
}

func (s *State) decodeAcks(r *wire.Reader) error {
	byID := map[string]*alert{}
	for a := range s.all {
		if byID[a.ID] == nil { // the first, as in acknowledge
			byID[a.ID] = a
		}
	}
	for r.Err() == nil && r.Len() > 0 {
		if a := byID[r.String()]; a != nil {
			a.AckedBy, a.Acked = r.String(), r.Int()
		} else {
			r.Fail()
		}
	}
	return r.Err()
}
