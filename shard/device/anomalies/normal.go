package anomalies

import (
	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// Muting is implemented by the rules. A rule whose alert is marked as normal is muted for that device until its condition ends.
type Muting interface {
	// Mutes reports whether a closed alert still keeps its rule silent. It changes nothing.
	Mutes(dev uint32, alert RuleAlert) bool
	// Unmute makes that rule alert again, and reports whether it could.
	Unmute(at device.At, dev uint32, alert RuleAlert) bool
}

// NormalAll is Normal for many alerts. With undo, it instead unmutes the rules of alerts that were marked. The response has
// FindingChanged or FindingUnknown for each.
func NormalAll(list []telemetry.Anomaly, undo bool) []byte {
	b := append(device.Request(Kind, feature.Version13), controlNormalAll)
	b = wire.AppendUint(wire.AppendBool(b, undo), uint64(len(list)))
	for i := range list {
		b = wire.AppendString(b, list[i].ID)
	}
	return b
}

func (s *State) normalAll(at device.At, ids []string, undo bool) []byte {
	found := make(map[string]*alert, len(ids))
	for _, id := range ids {
		found[id] = nil
	}
	for a := range s.alerts.all {
		if _, wanted := found[a.ID]; wanted {
			found[a.ID] = a
		}
	}
	response := make([]byte, len(ids))
	for i, id := range ids {
		response[i] = byte(FindingChanged)
		switch a := found[id]; {
		case a == nil, undo && !s.undoNormal(at, a):
			response[i] = byte(FindingUnknown)
		case !undo:
			s.markNormal(at, a)
		}
	}
	return response
}

// undoNormal also reports true for an alert whose mark it has withdrawn before, so that a retry has the same result.
func (s *State) undoNormal(at device.At, a *alert) bool {
	dev, known := s.devices.Find(a.Device)
	if !known || a.section != ruled || s.Muting == nil {
		return false
	}
	if !a.Normal {
		return a.EndReason == telemetry.EndNewNormal
	}
	if !s.Muting.Unmute(at, dev, RuleAlert{a.Opened, a.ID}) {
		return false
	}
	a.Normal = false
	s.changedFor(at, a, anomaly.Updated, Streams)
	return true
}

// mutes reports whether an alert must stay listed, so that its mark can be withdrawn.
func (s *State) mutes(a *alert) bool {
	if !a.Normal || a.section != ruled || replaysWithoutRuleMuting(s.level) || s.Muting == nil {
		return false
	}
	dev, known := s.devices.Find(a.Device)
	return known && s.Muting.Mutes(dev, RuleAlert{a.Opened, a.ID})
}

// IsNormal reports whether an alert is listed, and an operator has marked it as normal.
func (s *State) IsNormal(id RuleAlert) bool {
	a := s.alerts.get(namedKey(ruled, id.Opened, id.ID))
	return a != nil && a.Normal
}
