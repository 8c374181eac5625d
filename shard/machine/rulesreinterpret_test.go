package machine

import (
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/lib/meaning"
)

// convert ends all meanings in the order of package conversion.
func (s *ruleSite) convert(spec rules.Spec, change rules.Reinterpretation) {
	spec.Predates = []rules.Reinterpretation{change}
	s.set(spec)
	s.all(MeaningsRequest(meaning.Set{}))
}

func TestRuleWithholdsTheActionsThatAnUpgradeWouldChange(t *testing.T) {
	spec := current("t > 8", 0)
	runRuleScenarios(t, map[string]func(*ruleSite){
		"a plan alerts, but acts only after the rule is saved": func(s *ruleSite) {
			s.all(MeaningsRequest(meaning.Set{IgnorePlannedValues: true}))
			s.declare(plannedSensor)
			s.set(spec)
			s.convert(spec, rules.PlannedValues)
			s.resize(2, false)
			s.plan(9, 1, 9)
			s.tick(60, 0)
			s.tick(120, 0)
			s.expectSent("", "opened closed")
			s.expectWithheld(2)
			before := len(s.of(s.id).ruleState().WithheldActions())
			s.set(spec)
			if after := len(s.of(s.id).ruleState().WithheldActions()); before != 1 || after != 0 {
				s.t.Errorf("%d alarms before the rule is saved and %d afterwards, want 1 and 0", before, after)
			}
			s.tick(180, 0)
			s.expectSent("cool", "opened closed opened")
		},
		"a device without a plan keeps its actions": func(s *ruleSite) {
			s.declare(plannedSensor)
			s.convert(spec, rules.PlannedValues)
			s.say(0, "t", 9)
			s.tick(0, 0)
			s.expectSent("cool", "opened")
		},
		"an action that ceases with readings from the future is reported": func(s *ruleSite) {
			s.all(MeaningsRequest(meaning.Set{EvaluateFutureReadings: true}))
			s.set(spec)
			s.convert(spec, rules.FutureReadings)
			s.say(0, "t", 1)
			s.deliver(s.sent(600, 1, "t", 9))
			s.tick(1, 0)
			s.expectSent("", "")
			if got := s.of(s.id).ruleState().WithheldActions()["r"].Error; !strings.Contains(got, "from the future") {
				s.t.Errorf("the error is %q, want one about readings from the future", got)
			}
		},
		"a device with a right clock keeps its actions, and the conversion repeats none": func(s *ruleSite) {
			s.all(MeaningsRequest(meaning.Set{EvaluateFutureReadings: true}))
			s.set(spec)
			s.say(0, "t", 9)
			s.tick(0, 0)
			s.convert(spec, rules.FutureReadings)
			s.tick(1, 0)
			s.say(2, "t", 1)
			s.tick(2, 0)
			s.expectSent("cool rest", "opened closed")
			s.expectWithheld(0)
		},
	})
}
