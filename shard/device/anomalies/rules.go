package anomalies

import (
	"fmt"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// CauseNoData is the cause of the alert of a rule that has lost an input.
const CauseNoData = "no data"

// RuleAlert identifies an alert of a rule. It stays valid when the device moves to another shard.
type RuleAlert struct {
	Opened int64
	ID     string
}

// ruleCount is the number of alerts that rules have opened in one entry. It is not needed between entries.
type ruleCount struct {
	index uint64
	count int
}

// RuleOf returns the name of the rule that has raised an anomaly, or "".
func RuleOf(a *telemetry.Anomaly) string { return a.Typed().Rule }

// IsRuleAlert reports whether Expected is the threshold of a rule.
func IsRuleAlert(a *telemetry.Anomaly) bool { return a.Typed().Compared }

// OpenRuleAlert opens an alert and assigns its ID, if there is room. The record is untyped, except that Backlog makes it
// a past alert. Receivers are not notified of a quiet one.
func (s *State) OpenRuleAlert(at device.At, a telemetry.Anomaly, quiet bool) (RuleAlert, bool) {
	if s.RoomFor(a.Device, RuleOf(&a), a.Severity) != HasRoom {
		return RuleAlert{}, false
	}
	if s.opened.index != at.Index {
		s.opened = ruleCount{index: at.Index}
	}
	a.ID = fmt.Sprintf("%d-%d-r%d", s.shard, at.Index, s.opened.count)
	if a.Backlog {
		a.ID += PastSuffix
	}
	s.opened.count++
	s.changed(at, s.open(alert{Anomaly: a, section: ruled, quiet: quiet}), anomaly.Opened)
	return RuleAlert{a.Opened, a.ID}, true
}

// IsOpen reports whether an alert is listed and open.
func (s *State) IsOpen(id RuleAlert) bool {
	a := s.alerts.get(namedKey(ruled, id.Opened, id.ID))
	return a != nil && a.Closed == 0
}

// CloseRuleAlert closes an alert, if it is open.
func (s *State) CloseRuleAlert(at device.At, id RuleAlert, time int64) {
	s.EndRuleAlert(at, id, time, "")
}

// EndRuleAlert is CloseRuleAlert with a reason.
func (s *State) EndRuleAlert(at device.At, id RuleAlert, time int64, reason telemetry.EndReason) {
	if a := s.alerts.get(namedKey(ruled, id.Opened, id.ID)); a != nil && a.Closed == 0 {
		a.EndReason = reason
		s.close(at, a, time)
	}
}

// RenameRules gives the open alerts of rules their new names. Receivers are not notified again.
func (s *State) RenameRules(at device.At, names map[string]string) {
	for a := range s.alerts.in(ruled) {
		if a.Closed != 0 || names[RuleOf(&a.Anomaly)] == "" {
			continue
		}
		s.alerts.count(a, false, false) // its quota depends on the name
		renameRule(&a.Anomaly, names)
		s.changedFor(at, a, anomaly.Updated, 0)
		if s.Observer != nil {
			s.Observer(at, &a.Anomaly, anomaly.Updated)
		}
	}
	for _, d := range s.Edge.devices {
		for i := range d.open {
			renameRule(&d.open[i].Anomaly, names)
		}
	}
}

func renameRule(a *telemetry.Anomaly, names map[string]string) {
	name := names[RuleOf(a)]
	if name == "" {
		return
	}
	if a.Cause != CauseNoData {
		a.Cause = RulePrefix + name
	}
	if a.Kind != "" {
		a.Rule = name
	}
}
