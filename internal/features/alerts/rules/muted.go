package rules

import (
	"cmp"
	"slices"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
)

// mutedListedMax bounds Status.MutedFirst.
const mutedListedMax = 10

// MutedDevice is a device for which a rule stays silent, because an operator has marked its alert as normal.
type MutedDevice struct{ Device, Alert string }

// addMuted counts devices, and lists those that are first by ID.
func (s *Status) addMuted(count int, first ...MutedDevice) {
	s.Muted += count
	s.MutedFirst = append(s.MutedFirst, first...)
	slices.SortFunc(s.MutedFirst, func(a, b MutedDevice) int { return cmp.Compare(a.Device, b.Device) })
	s.MutedFirst = s.MutedFirst[:min(len(s.MutedFirst), mutedListedMax)]
}

// alertsOf yields the alerts that the rules hold for a device, open or not.
func (s *State) alertsOf(dev uint32, visit func(*installed, anomalies.RuleAlert)) {
	if dev < s.devices.Len() {
		for _, t := range s.devices.Peek(dev).tracks {
			if t.phase >= firing && t.alert.ID != "" {
				visit(t.rule, t.alert)
			}
		}
	}
	if s.noData == nil || dev >= s.noData.devices.Len() {
		return
	}
	for _, c := range *s.noData.devices.Peek(dev) {
		if r := s.reportedRule(c.rule); r != nil && c.alert.ID != "" {
			visit(r, c.alert)
		}
	}
}

// countMuted adds a device to the status of the rules that are muted for it.
func (s *State) countMuted(dev uint32, out map[string]*Status) {
	var counted []*Status
	s.alertsOf(dev, func(r *installed, alert anomalies.RuleAlert) {
		if status := out[r.Name]; status != nil && !slices.Contains(counted, status) && s.deps.Anomalies.IsNormal(alert) {
			counted = append(counted, status)
			status.addMuted(1, MutedDevice{s.id(dev), alert.ID})
		}
	})
}

// Mutes implements anomalies.Muting.
func (s *State) Mutes(dev uint32, alert anomalies.RuleAlert) (mutes bool) {
	s.alertsOf(dev, func(_ *installed, held anomalies.RuleAlert) { mutes = mutes || held == alert })
	return mutes
}

// Unmute implements anomalies.Muting. A condition gets a new alert with the opening of the old one, and no further action. The next
// poll reports lost inputs again. An edge agent knows only the old alert, so its rules cannot be unmuted.
func (s *State) Unmute(at device.At, dev uint32, alert anomalies.RuleAlert) (unmuted bool) {
	if !s.Mutes(dev, alert) || s.deps.Anomalies.Edge.Owns(dev, alert.ID) {
		return false
	}
	s.of(dev)
	s.update(dev, func(t *track) {
		if t.phase < firing || t.exact || t.alert != alert {
			return
		}
		if opened, ok := s.deps.Anomalies.OpenRuleAlert(at, t.rule.record(s.id(dev), alert.Opened, &t.cause), t.quiet); ok {
			t.alert = opened
			unmuted = true
		}
	})
	if s.noData == nil || dev >= s.noData.devices.Len() {
		return unmuted
	}
	list := *s.noData.of(dev)
	if i := slices.IndexFunc(list, func(c coverage) bool { return c.alert == alert }); i >= 0 {
		list[i].alert = anomalies.RuleAlert{}
		list[i].lost = 0
		return true
	}
	return unmuted
}
