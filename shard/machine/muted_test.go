package machine

import (
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

func (s *ruleSite) markNormal(a telemetry.Anomaly, undo bool) {
	s.of(s.id).must(anomalies.NormalAll([]telemetry.Anomaly{a}, undo))
	s.failOver()
}

func (s *ruleSite) expectMuted(alerts ...telemetry.Anomaly) {
	s.t.Helper()
	var want []rules.MutedDevice
	for _, a := range alerts {
		want = append(want, rules.MutedDevice{Device: s.id, Alert: a.ID})
	}
	if status := s.of(s.id).ruleStatus()["r"]; status.Muted != len(want) || !slices.Equal(status.MutedFirst, want) {
		s.t.Fatalf("the status is %+v, want the muted devices %v", status, want)
	}
}

func TestMutedRuleIsShownAndAlertsAgainAfterUndo(t *testing.T) {
	s := newRuleSite(t, actingRule("t > -15", 0))
	s.say(0, "t", -9)
	first := s.of(s.id).ruleAlerts()[0]
	s.expectMuted()
	s.markNormal(first, false)
	s.say(1, "t", 12)
	s.resize(2, false)
	s.expectMuted(first)
	if list := s.of(s.id).ruleAlerts(); len(list) != 1 || list[0].EndReason != telemetry.EndNewNormal {
		t.Fatalf("got %+v, want one alert that has ended without a recovery", list)
	}
	s.markNormal(first, true)
	s.markNormal(first, true) // a retry
	s.expectMuted()
	open := slices.DeleteFunc(s.of(s.id).ruleAlerts(), func(a telemetry.Anomaly) bool { return a.Closed != 0 })
	if len(open) != 1 || open[0].ID == first.ID {
		t.Fatalf("after the undo, %+v are open; want one new alert", open)
	}
	s.markNormal(open[0], false)
	s.say(2, "t", -20)
	s.expectMuted()
	s.markNormal(open[0], true)
	if list := s.of(s.id).ruleAlerts(); len(list) != 2 || list[0].Closed == 0 || list[1].Closed == 0 {
		t.Errorf("an undo after the end of the condition gives %+v, want no further alert", list)
	}
}

func TestUndoReportsALostInputAgain(t *testing.T) {
	s := newRuleSite(t, blindRule())
	s.say(0, "t", -20)
	s.during(0, 5, nil)
	first := s.of(s.id).blindAlerts()[0]
	s.markNormal(first, false)
	s.during(5, 7, nil)
	s.expectMuted(first)
	s.markNormal(first, true)
	s.during(7, 9, nil)
	s.expectMuted()
	if list := s.of(s.id).blindAlerts(); len(list) != 2 || list[0].EndReason != telemetry.EndNewNormal || list[1].Closed != 0 {
		t.Errorf("got %+v, want the marked alert and an open one", list)
	}
}

func TestNormalAlertOfARuleHasAnEndReasonFromLevel22(t *testing.T) {
	for level, want := range map[uint32]telemetry.EndReason{feature.Version12: "", feature.Version13: telemetry.EndNewNormal} {
		r := newRigAt(t, level)
		r.request(rules.Request(map[string]string{"r": compileRule(t, "r", rules.Spec{Condition: "t > -15"}).Text}))
		r.block(ruleMessage("f", epoch2026, "t", -9))
		r.request(anomalies.Normal(r.ruleAlerts()[0].ID))
		if a := r.ruleAlerts()[0]; a.Closed == 0 || a.EndReason != want {
			t.Errorf("level %d: got %+v, want the end %q", level, a, want)
		}
	}
}
