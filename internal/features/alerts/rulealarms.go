package alerts

import (
	"time"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/features/components"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/shard"
)

// actionAlarmFor is how long a failed action is an alarm. It outlasts the delay of the Prometheus alert SluiceStatusAlarm.
const actionAlarmFor = time.Hour

// RuleAlarms names the rules whose actions are withheld, or have failed recently, in the shards that this node leads.
func RuleAlarms(host *shard.Host) (list []alarm.Alarm) {
	failed := map[string]rules.Counters{}
	withheld := map[string]rules.Counters{}
	for m, now := range host.Led() {
		state, lock := components.Of(m)
		lock.Lock()
		keepLatest(failed, state.Rules.FailedActions(now-actionAlarmFor.Microseconds()))
		keepLatest(withheld, state.Rules.WithheldActions())
		lock.Unlock()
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
