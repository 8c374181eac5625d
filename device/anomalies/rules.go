package anomalies

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// Rules on readings (package internal/alerting/rules) have their own list, of the same type as that of findings. An anomaly leaves it only
// when it is closed and stored, so a fleet that fires at once loses none, and displaces none of the detectors'.

// RuleAlertsMax bounds that list, to about 20 MB. Anomalies that are closed and stored make room.
const RuleAlertsMax = 50_000

// RuleAlert identifies an anomaly in that list. It stays valid when the device moves to another shard.
type RuleAlert struct {
	Opened int64
	ID     string
}

// ruleAlerts are the anomalies of rules on readings.
type ruleAlerts struct {
	findings
	done int // how many are closed and stored

	// The number of anomalies that the entry with this index has opened. It is not needed between entries.
	index uint64
	count int
}

// RuleOf returns the name of the rule that has raised an anomaly, or "".
func RuleOf(a *telemetry.Anomaly) string {
	if name, ok := strings.CutPrefix(a.Cause, RulePrefix); ok && a.Source() == "" {
		return name
	}
	return ""
}

// IsRuleAlert reports whether a rule on readings has raised an anomaly. Then Expected is the rule's threshold, and Shares describes
// the reading in words.
func IsRuleAlert(a *telemetry.Anomaly) bool { return RuleOf(a) != "" && strings.Contains(a.ID, "-r") }

// RuleAlertsFull reports whether OpenRuleAlert would fail.
func (s *State) RuleAlertsFull() bool { return len(s.ruled.list)-s.ruled.done >= RuleAlertsMax }

// OpenRuleAlert opens an anomaly and assigns its ID, unless the list is full. Receivers do not hear of a quiet one.
func (s *State) OpenRuleAlert(at device.At, a telemetry.Anomaly, quiet bool) (RuleAlert, bool) {
	r := &s.ruled
	if s.RuleAlertsFull() {
		return RuleAlert{}, false
	}
	if r.index != at.Index {
		r.index, r.count = at.Index, 0
	}
	a.ID = fmt.Sprintf("%d-%d-r%d", s.shard, at.Index, r.count)
	r.count++
	opened := &alert{Anomaly: a, quiet: quiet}
	r.add(opened)
	s.changed(at, opened, anomaly.Opened)
	return RuleAlert{a.Opened, a.ID}, true
}

// CloseRuleAlert closes an anomaly, if it is open.
func (s *State) CloseRuleAlert(at device.At, id RuleAlert, time int64) {
	i, ok := s.ruled.list.search(&telemetry.Anomaly{ID: id.ID, Opened: id.Opened})
	if !ok || s.ruled.list[i].Closed != 0 {
		return
	}
	a := s.ruled.list[i]
	if s.ruled.close(a, time); a.Closed == 0 { // history from 1970, but 0 means open
		a.Closed = 1
	}
	s.changed(at, a, anomaly.Closed)
}

// normalRuleAlert marks an anomaly as normal, and reports whether it is in the list.
func (s *State) normalRuleAlert(at device.At, id string) bool {
	i := slices.IndexFunc(s.ruled.list, func(a *alert) bool { return a.ID == id })
	if i < 0 || s.ruled.list[i].Normal {
		return i >= 0
	}
	a := s.ruled.list[i]
	if a.Normal = true; a.Closed == 0 {
		s.CloseRuleAlert(at, RuleAlert{a.Opened, a.ID}, at.Now)
	} else {
		s.changed(at, a, anomaly.Updated)
		s.ruled.recount()
	}
	return true
}

func (a *alert) done() bool { return a.Closed != 0 && a.changed == 0 }

func (r *ruleAlerts) recount() {
	r.done = 0
	for _, a := range r.list {
		if a.done() {
			r.done++
		}
	}
}

// prune keeps the newest FindingsMax of those that are closed and stored.
func (r *ruleAlerts) prune() {
	r.recount()
	r.list = slices.DeleteFunc(r.list, func(a *alert) bool {
		drop := r.done > FindingsMax && a.done()
		if drop {
			r.done--
		}
		return drop
	})
}

func (r *ruleAlerts) take(from *ruleAlerts, m *device.Move) {
	for _, a := range from.list {
		if m.Has(a.Device) {
			r.add(&alert{Anomaly: a.Anomaly, changed: m.Changed(a.changed), quiet: a.quiet})
		}
	}
	r.prune()
}

// append appends nothing for an empty list. Otherwise it begins with 0, which ends the numbers of quiet anomalies before it.
func (r *ruleAlerts) append(b []byte) []byte {
	if len(r.list) == 0 {
		return b
	}
	b = wire.AppendUint(append(b, 0), uint64(len(r.list)))
	for _, a := range r.list {
		b = appendAnomaly(wire.AppendBool(wire.AppendUint(b, a.changed), a.quiet), &a.Anomaly)
	}
	return b
}

func (r *ruleAlerts) decode(in *wire.Reader) {
	if in.Len() == 0 {
		return
	}
	in.Byte()
	for range in.Count(51) {
		r.add(&alert{changed: in.Uint(), quiet: in.Bool(), Anomaly: decodeAnomaly(in)})
	}
	r.recount()
}

// outboxLimit has room for both events of every anomaly in the list, so that a failover during a flood loses none.
func (r *ruleAlerts) outboxLimit() int {
	if len(r.list) == 0 {
		return outboxMax
	}
	return outboxMax + 2*RuleAlertsMax
}
