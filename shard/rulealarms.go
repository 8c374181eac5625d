package shard

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
)

// actionAlarmFor is how long a failed action is an alarm. It outlasts the delay of the Prometheus alert SluiceStatusAlarm.
const actionAlarmFor = time.Hour

// RuleAlarms names the rules whose actions are withheld, or have failed recently, in the shards that this node leads.
func (h *Host) RuleAlarms() (list []alarm.Alarm) {
	failed := map[string]rules.Counters{}
	withheld := map[string]rules.Counters{}
	for _, s := range h.all() {
		if s.raft.State() == raft.Leader {
			keepLatest(failed, s.machine.FailedActions(s.clock.Micros(time.Now())-actionAlarmFor.Microseconds()))
			keepLatest(withheld, s.machine.WithheldActions())
		}
	}
	for name, c := range withheld {
		delete(failed, name)
		list = append(list, actionAlarm(alarm.RuleActionWithheld, name, c))
	}
	for name, c := range failed {
		list = append(list, actionAlarm(alarm.RuleActionFailed, name, c))
	}
	alarm.Sort(list)
	return list
}

func keepLatest(latest, ofShard map[string]rules.Counters) {
	for name, c := range ofShard {
		if c.ErrorTime > latest[name].ErrorTime {
			latest[name] = c
		}
	}
}

func actionAlarm(code alarm.Code, rule string, c rules.Counters) alarm.Alarm {
	return alarm.Newf(code, "rule/"+rule, "an action of the rule %s failed at %s for %.300s",
		rule, time.UnixMicro(c.ErrorTime).UTC().Format(time.RFC3339), c.Error)
}
