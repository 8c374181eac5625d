package machine

import (
	"testing"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

const plannedSensor = `{"sensor":"t","type":"planned","max":100}`

// plan sends, at minute 0, one value for each hour from the first on.
func (s *ruleSite) plan(values ...int) {
	for i, value := range values {
		s.deliver(s.sent(int64(60*(i+1)), 0, "t", value))
	}
}

func TestADeclaredPlanAppliesAtItsTime(t *testing.T) {
	scenarios := map[string]func(*ruleSite){
		"it opens, closes and acts": func(s *ruleSite) {
			s.plan(9, 1)
			s.tick(59, 0)
			s.expect()
			s.tick(60, 0)
			s.expect("60- t is 9 (> 8)")
			s.expectSent("cool", "opened")
			s.tick(120, 0)
			s.expect("60-120 t is 9 (> 8)")
		},
		"it moves with its device": func(s *ruleSite) {
			s.plan(9, 1)
			s.resize(2, false)
			s.tick(60, 0)
			s.resize(1, false)
			s.tick(120, 0)
			s.expect("60-120 t is 9 (> 8)")
		},
		"a revised plan replaces it": func(s *ruleSite) {
			s.plan(9, 1)
			s.plan(2, 10)
			s.tick(60, 0)
			s.tick(120, 0)
			s.expect("120- t is 10 (> 8)")
		},
		"a newer reading replaces it, even with the previous value": func(s *ruleSite) {
			s.say(0, "t", 1)
			s.plan(9)
			s.tick(60, 0)
			s.of(s.id).send(s.at(65, "other", 1))
			s.say(70, "t", 1)
			s.expect("60-70 t is 9 (> 8)")
		},
		"an older reading does not": func(s *ruleSite) {
			s.plan(9)
			s.tick(60, 0)
			s.deliver(s.sent(55, 61, "t", 1))
			s.tick(62, 0)
			s.expect("60- t is 9 (> 8)")
		},
		"an invalid value is skipped": func(s *ruleSite) {
			s.plan(9, 999)
			s.tick(120, 0)
			s.expect("120- t is 9 (> 8)")
		},
		"an outage skips the values that have ended": func(s *ruleSite) {
			s.plan(9, 1)
			s.tick(121, 121)
			s.expect()
		},
		"a duration counts from the time of the value": func(s *ruleSite) {
			s.set(current("t > 8", 30))
			s.plan(9)
			s.tick(60, 0)
			s.tick(89, 0)
			s.expect()
			s.tick(90, 0)
			s.expect("90- t is 9 (> 8)")
		},
		"a rule that is saved later follows it": func(s *ruleSite) {
			s.all(rules.Request(map[string]string{"r": ""}))
			s.plan(9, 1)
			s.tick(61, 0)
			s.set(current("t > 8", 0))
			s.tick(62, 0)
			s.tick(120, 0)
			s.expect("61-120 t is 9 (> 8)")
		},
		"deleted values do not apply": func(s *ruleSite) {
			s.plan(9)
			d := telemetry.RangeDeletion{Device: s.id, Sensor: "t", From: epoch2026, To: epoch2026 + 600*ruleMinute}
			s.of(s.id).both(device.Stamp(DeleteRange(&d, nil), epoch2026+ruleMinute))
			s.tick(60, 0)
			s.expect()
		},
		"a corrected declaration ends it": func(s *ruleSite) {
			s.plan(9)
			s.declare(`{"sensor":"t"}`)
			s.tick(60, 0)
			s.expect()
		},
		"a plan that has not begun is named": func(s *ruleSite) {
			s.plan(1)
			s.tick(1, 0)
			s.expectGap(rules.Future)
			s.tick(60, 0)
			s.expectGap("")
		},
		"a plan beyond the limit is named": func(s *ruleSite) {
			var messages []telemetry.Message
			for minute := range int64(5000) {
				messages = append(messages, s.sent(60+minute, 0, "t", 1))
			}
			s.deliver(messages...)
			s.expectGap(rules.Future)
		},
	}
	for name, run := range scenarios {
		scenarios[name] = func(s *ruleSite) {
			s.declare(plannedSensor)
			run(s)
		}
	}
	runRuleScenarios(t, scenarios)
}
