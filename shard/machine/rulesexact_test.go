package machine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// earlierRule returns a rule as `sluice anomalies rule set` saves it.
func earlierRule(condition string, minutes time.Duration) rules.Spec {
	spec := current(condition, minutes)
	spec.Version = 0
	return spec
}

func (s *ruleSite) expectWithheld(want uint64) {
	s.t.Helper()
	got := s.of(s.id).ruleStatus()["r"]
	if got.ActionsFailed != want || strings.Contains(got.Error, "withheld") != (want > 0) {
		s.t.Errorf("the status is %+v, want %d withheld actions", got, want)
	}
}

func TestEarlierRuleActsOnlyOnItsExactInputs(t *testing.T) {
	runRuleScenarios(t, map[string]func(*ruleSite){
		"a tagged series": func(s *ruleSite) {
			s.set(earlierRule("t > 8", 0))
			s.say(0, "t", 1, "t{part=cpu}", 9)
			s.say(1, "t{part=cpu}", 1)
			s.tick(2, 0)
			s.expectSent("", "opened closed")
			s.expectWithheld(1)
		},
		"the named sensor beside a tagged one": func(s *ruleSite) {
			s.set(earlierRule("t > 8", 5))
			s.say(0, "t", 9, "t{part=cpu}", 1)
			s.tick(5, 0)
			s.say(6, "t", 1)
			s.tick(6, 0)
			s.expectSent("cool rest", "opened closed")
			s.expectWithheld(0)
		},
		"a clock that is ahead": func(s *ruleSite) {
			s.set(earlierRule("t > 8", 0))
			s.deliver(s.sent(60, 0, "t", 9))
			s.tick(1, 0)
			s.expectSent("", "opened")
			s.expectWithheld(1)
		},
		"a split during a duration": func(s *ruleSite) {
			s.set(earlierRule("t > 8", 5))
			s.say(0, "t{part=cpu}", 9)
			s.say(6, "t", 9)
			s.store()
			s.resize(2, false)
			s.tick(10, 0)
			if ids := s.of(s.id).commandIDs(s.id); len(ids) != 0 {
				s.t.Errorf("after four minutes, the commands are %v", ids)
			}
			s.tick(11, 0)
			if ids := s.of(s.id).commandIDs(s.id); len(ids) != 1 {
				s.t.Errorf("after five minutes, the commands are %v, want one", ids)
			}
		},
		"saving it with the current command": func(s *ruleSite) {
			s.set(earlierRule("t > 8", 0))
			s.say(0, "t{part=cpu}", 9)
			s.set(current("t > 8", 0))
			s.say(1, "t{part=cpu}", 10)
			s.tick(1, 0)
			s.expectSent("cool", "opened")
		},
	})
}

func (r *rig) commandNames(id string) (names []string) {
	answer, _ := r.Query(commandstate.Kind, (&commandstate.Selection{Device: id, Limit: 1000}).Question())
	list, err := commandstate.ReadCommands(answer)
	if err != nil {
		r.tb.Fatal(err)
	}
	for _, c := range list {
		names = append(names, c.Name)
	}
	return names
}

func (r *rig) runRuleTimers(now int64) {
	for r.ruleState().Due(now, epoch2026) {
		r.entry(TimeEntry(now, epoch2026))
	}
}

func TestEarlierRuleHasTheActionsOfLevel14AndTheAlertsOfLevel19(t *testing.T) {
	sensors := []string{"t", "t", "u", "t{part=cpu}", "u{part=cpu}", "t{part=fan}"}
	alerts := func(r *rig) (list []string) {
		for _, a := range r.ruleAlerts() {
			list = append(list, fmt.Sprint(a.Opened, a.Closed, a.Detail))
		}
		return list
	}
	for seed := range uint64(48) {
		rnd := rand.New(rand.NewPCG(seed, 62))
		spec := earlierRule([]string{"t > 5", "t > 5 and u > 3", "t > 6 or u > 7"}[seed%3], time.Duration(rnd.IntN(3)))
		spec.Clear = []string{"", "t < 3"}[rnd.IntN(2)]
		spec.ClearAfter = time.Duration(rnd.IntN(2)) * time.Minute
		acting, alerting := newRigAt(t, feature.Edge), newRigAt(t, feature.Detection)
		latest := newRig(t)
		rigs := []*rig{acting, alerting, latest}
		for _, r := range rigs {
			r.request(rules.Request(map[string]string{"r": compileRule(t, "r", spec).Text}))
		}
		for minute := range int64(40) {
			m := ruleMessage("d", epoch2026+minute*ruleMinute, sensors[rnd.IntN(len(sensors))], rnd.IntN(10))
			for _, r := range rigs {
				r.block(m)
				r.runRuleTimers(m.Received + second)
			}
			if rnd.IntN(10) == 0 {
				latest.Machine = restoreMachine(t, latest.snapshotBytes())
			}
			if got, want := latest.commandNames("d"), acting.commandNames("d"); !slices.Equal(got, want) {
				t.Fatalf("seed %d, minute %d: the commands are %v, want %v", seed, minute, got, want)
			}
		}
		if got, want := alerts(latest), alerts(alerting); !slices.Equal(got, want) {
			t.Fatalf("seed %d: the alerts are %q, want %q", seed, got, want)
		}
	}
}

func TestUpgradeCompletesOnlyTheActionsThatHaveBegun(t *testing.T) {
	r := newRigAt(t, feature.Detection)
	r.request(rules.Request(map[string]string{"r": compileRule(t, "r", earlierRule("t > 8", 5)).Text}))
	at := func(minute int64) int64 { return epoch2026 + minute*ruleMinute }
	r.block(ruleMessage("firing", at(0), "t{part=cpu}", 9), ruleMessage("pending", at(4), "t{part=cpu}", 9))
	r.runRuleTimers(at(6))
	r.entry(FeatureEntry(feature.Version11))
	r.runRuleTimers(at(10))
	r.block(ruleMessage("firing", at(11), "t{part=cpu}", 1), ruleMessage("pending", at(11), "t{part=cpu}", 1))
	r.runRuleTimers(at(12))
	if got := fmt.Sprint(r.commandNames("firing"), r.commandNames("pending")); got != "[cool rest] []" {
		t.Errorf("the commands are %s, want both for the open alert, and none for the pending one", got)
	}
}

func TestPlannedValuesAreNotThePresent(t *testing.T) {
	const day = 24 * 60
	runRuleScenarios(t, map[string]func(*ruleSite){
		"they open and close nothing": func(s *ruleSite) {
			s.deliver(s.at(0, "t", 1), s.sent(day, 0, "t", 9))
			s.expectGap(rules.Future)
			s.deliver(s.at(1, "t", 10), s.sent(day+1, 1, "t", 1))
			s.tick(2, 0)
			s.expect("1- t is 10 (> 8)")
			s.expectSent("cool", "opened")
		},
		"a rolling forecast beside hourly values of another sensor": func(s *ruleSite) {
			for minute := int64(0); minute < 200; minute += 5 {
				if minute%60 == 0 {
					s.say(minute, "other", 1)
				}
				s.deliver(s.sent(day+minute, minute, "t", 9))
			}
			s.expect()
		},
		"daily values and daily plans": func(s *ruleSite) {
			for midnight := int64(0); midnight < 3*day; midnight += day {
				s.say(midnight, "t", 1)
				s.deliver(s.sent(midnight+day, midnight+800, "t", 9))
			}
			s.expect()
		},
		"the first message is a plan": func(s *ruleSite) {
			s.set(current("t > 8", 5))
			s.deliver(s.sent(day, 0, "t", 9), s.at(1, "other", 1))
			s.tick(9, 0)
			s.expect()
		},
		"a clock that jumps ahead for good": func(s *ruleSite) {
			s.say(0, "t", 1)
			for minute := int64(10); minute <= 120; minute += 10 {
				s.deliver(s.sent(60+minute, minute, "t", 9))
			}
			s.expect("100- t is 9 (> 8)")
		},
	})
}
