package machine

import (
	"encoding/json"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/telemetry"
)

const nullT = "t" + telemetry.AbsentSuffix

func (s *ruleSite) declare(text string) { s.all(sensor.Request(map[string]string{"s": text})) }

func (s *ruleSite) expectUnevaluated(minute int64, want rules.Reason) {
	s.t.Helper()
	answer, _ := s.of(s.id).Query(rules.Kind, (&rules.GapQuery{Limit: 1, Now: epoch2026 + minute*ruleMinute}).Encode())
	var gaps rules.Gaps
	if err := json.Unmarshal(answer, &gaps); err != nil || (want == "") != (len(gaps) == 0) || want != "" && gaps["r"][want] == nil {
		s.t.Fatalf("unevaluated in minute %d: %s, want the reason %q: %v", minute, answer, want, err)
	}
}

func actingRule(condition string, duration time.Duration) rules.Spec {
	spec := freezerRule()
	return rules.Spec{Version: rules.CurrentVersion, Condition: condition, For: duration, OnOpen: spec.OnOpen, OnClear: spec.OnClear}
}

func TestEachSeriesHasItsOwnAlertAndTheDeviceOneAction(t *testing.T) {
	s := newRuleSite(t, actingRule("t > 8", 2*time.Minute))
	s.say(0, "t{room=1}", 9, "t{room=2}", 4)
	s.say(1, "t{room=2}", 25)
	s.tick(3, -5)
	s.say(4, "t{room=1}", 4)
	s.tick(4, -5)
	s.expect("2-4 t{room=1} is 9 (> 8)", "3- t{room=2} is 25 (> 8)")
	s.expectSent("cool", "opened opened closed")
	s.say(5, "t{room=2}", 4)
	s.tick(5, -5)
	s.expectSent("cool rest", "opened opened closed closed")
}

func TestNoActionRunsWhenOneSeriesTakesOverFromAnother(t *testing.T) {
	s := newRuleSite(t, actingRule("door = false and t > 8", 0))
	s.say(0, "door", false, "t{room=1}", 9)
	s.say(1, "t{room=1}", 4, "t{room=2}", 9)
	s.tick(1, -5)
	s.expectSent("cool", "opened opened closed")
	if got := s.of(s.id).ruleAlerts(); got[0].Sensor != "t{room=1}" || got[1].Sensor != "t{room=2}" {
		t.Errorf("the alerts do not name their rooms: %+v", got)
	}
}

func TestInvalidValuesNeitherOpenNorCloseAlerts(t *testing.T) {
	for declaration, reason := range map[string]rules.Reason{`{"sensor":"t","min":-40}`: rules.BadQuality, `{"sensor":"t","error_codes":[-127]}`: rules.Stale} {
		for _, version := range []int{0, rules.CurrentVersion} {
			spec := actingRule("t > 8 or t < -30", 0)
			spec.Version = version
			s := newRuleSite(t, spec)
			s.declare(declaration)
			for minute, value := range []int{-127, 4, -127, 9, -127, -127} {
				s.say(int64(minute), "t", value)
			}
			s.expectUnevaluated(6, reason)
			s.say(7, "t", 4)
			s.tick(7, -5)
			s.expect("3-7 t is 9 (> 8)")
			s.expectSent("cool rest", "opened closed")
			s.expectUnevaluated(7, "")
		}
	}
}

func TestRulesNameStaleInputs(t *testing.T) {
	s := newRuleSite(t, actingRule("t > 8", 0))
	s.say(0, "t", 4)
	s.expectUnevaluated(1000, "") // it may report only changes
	s.say(1, nullT, 1)
	s.resize(2, false)
	s.expectUnevaluated(1, rules.Stale)
	s.declare(`{"sensor":"t","interval":"1m","ignore_null":true}`)
	s.say(2, "t", 4)
	s.say(3, nullT, 1)
	s.resize(1, false)
	s.expectUnevaluated(5, "")
	s.expectUnevaluated(6, rules.Stale)
}

func TestAgeOfASensor(t *testing.T) {
	s := newRuleSite(t, actingRule("age(t) > 10m", 0))
	s.say(0, "t", 4)
	s.say(9, nullT, 1, "volts", 12)
	s.tick(9, -5)
	s.expect()
	s.tick(11, -5)
	s.say(12, "t", 4)
	s.expect("11-12 age(t) is 661 (> 600)")
}

func TestAChangeBecomesZeroInSilence(t *testing.T) {
	s := newRuleSite(t, actingRule("change(parts, 5m) = 0", 0))
	s.say(0, "parts", 1)
	s.say(1, "parts", 2)
	s.tick(5, -5)
	s.expect()
	s.tick(6, -5)
	s.expect("6- change(parts, 5m) is 0")
}

func TestDetectorsFollowDeclarations(t *testing.T) {
	for declaration, want := range map[string]bool{
		`{"sensor":"other"}`:                                       true,
		`{"sensor":"t","error_codes":[-127]}`:                      false,
		`{"sensor":"t","error_codes":[-127],"devices":"id=\"x\""}`: true,
		`{"sensor":"t","min_change":500}`:                          false,
		`{"sensor":"t","min_change":500,"min":-40}`:                true,
		`{"sensor":"t*","type":"state"}`:                           false,
	} {
		s := newRuleSite(t, actingRule("unused > 0", 0))
		s.declare(declaration)
		var messages []telemetry.Message
		end := int64(1460)
		if strings.Contains(declaration, "state") { // it may also stay as it is
			end += 1440
		}
		for minute := range end {
			value := 20 + s.rnd.IntN(5)
			if minute >= 1440 {
				value = -127
			}
			messages = append(messages, s.at(minute, "t{room=1}", value))
		}
		for part := range slices.Chunk(messages, 500) {
			s.deliver(part...)
		}
		if got := s.of(s.id).listed(anomalies.Filter{To: math.MaxInt64, Limit: 10}); (len(got) > 0) != want {
			t.Errorf("%s: anomalies are %+v, want some: %v", declaration, got, want)
		}
	}
}

func TestTheReviewOfARuleSeesEverySeries(t *testing.T) {
	s := newRuleSite(t, actingRule("t > 80", 0))
	s.say(0, "t{room=1}", 4, "t{room=2}", 25)
	q := rules.ReviewQuery{Changes: []rules.Change{{Installed: "r", Name: "r", Text: compileRule(t, "r", actingRule("t > 8", 0)).Text}}}
	answer, _ := s.of(s.id).Query(rules.Kind, q.Encode())
	var review rules.Review
	if err := json.Unmarshal(answer, &review); err != nil || review.Outcomes[0].Opened.Count != 1 {
		t.Errorf("the review is %s, want one command: %v", answer, err)
	}
}
