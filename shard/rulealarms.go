package shard

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/internal/alerting/rules"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
)

// actionAlarmFor is how long a failed action is an alarm. It outlasts the delay of the Prometheus alert SluiceStatusAlarm.
const actionAlarmFor = time.Hour

// RuleAlarms names the rules whose actions have failed recently in the shards that this node leads.
func (h *Host) RuleAlarms() (list []alarm.Alarm) {
	latest := map[string]rules.Counters{}
	for _, s := range h.all() {
		if s.raft.State() != raft.Leader {
			continue
		}
		for name, c := range s.machine.FailedActions(s.clock.Micros(time.Now()) - actionAlarmFor.Microseconds()) {
			if c.ErrorTime > latest[name].ErrorTime {
				latest[name] = c
			}
		}
	}
	for name, c := range latest {
		list = append(list, alarm.Newf(alarm.RuleActionFailed, "rule/"+name, "an action of the rule %s failed at %s for %.300s",
			name, time.UnixMicro(c.ErrorTime).UTC().Format(time.RFC3339), c.Error))
	}
	alarm.Sort(list)
	return list
}
