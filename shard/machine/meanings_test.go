package machine

import (
	"math/rand/v2"
	"testing"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/meaning"
	"github.com/sluice-iot/sluice/shard/device/sensor"
)

func TestUpgradeKeepsTheActionsOfEachRelease(t *testing.T) {
	sensors := []string{"t", "t{probe=a}", "t{probe=b}"}
	for _, level := range []uint32{feature.Edge, feature.Detection, feature.Version11} {
		for seed := range uint64(8) {
			rnd := rand.New(rand.NewPCG(seed, 1))
			stays := newRigAt(t, level)
			upgraded := newRigAt(t, level)
			for _, r := range []*rig{stays, upgraded} {
				r.request(rules.Request(map[string]string{"r": compileRule(t, "r", earlierRule("t > 5", 0)).Text}))
			}
			for minute := range int64(40) {
				if minute == 10 {
					upgraded.entry(FeatureEntry(FeatureLevel))
					upgraded.Machine = restoreMachine(t, upgraded.snapshotBytes())
				}
				m := ruleMessage("d", epoch2026+minute*ruleMinute, sensors[rnd.IntN(len(sensors))], rnd.IntN(10))
				if rnd.IntN(5) == 0 {
					m.Time += 600 * ruleMinute
				}
				for _, r := range []*rig{stays, upgraded} {
					r.block(m)
					r.runRuleTimers(m.Received + second)
				}
				if got, want := upgraded.commandNames("d"), stays.commandNames("d"); len(got) != len(want) {
					t.Fatalf("from level %d, seed %d, minute %d: the commands are %v, want %v", level, seed, minute, got, want)
				}
			}
		}
	}
}

func TestShardFrom11KeepsItsMeaningsUnlessItHasRun12(t *testing.T) {
	for _, levels := range [][]uint32{{feature.Version13}, {feature.Version12, feature.Version13}} {
		r := newRigAt(t, feature.Version11)
		for _, level := range levels {
			r.entry(FeatureEntry(level))
		}
		after := restoreMachine(t, r.snapshotBytes()).Meanings()
		if after.IgnorePlannedValues != (len(levels) == 1) {
			t.Errorf("through the levels %v: the meanings are %+v", levels, after)
		}
	}
}

func TestMeaningsOfAShard(t *testing.T) {
	runRuleScenarios(t, map[string]func(*ruleSite){
		"null is ignored across a resize, until the sensor is declared": func(s *ruleSite) {
			s.all(MeaningsRequest(meaning.Set{IgnoreNull: true}))
			s.say(0, "t", 4)
			s.resize(2, false)
			s.say(1, nullT, 1)
			s.expectUnevaluated(1, "")
			s.declare(`{"sensor":"t"}`)
			s.say(2, nullT, 1)
			s.expectUnevaluated(2, rules.Stale)
		},
		"the default of a mapping does not declare null": func(s *ruleSite) {
			s.all(MeaningsRequest(meaning.Set{IgnoreNull: true}))
			s.all(sensor.Request(map[string]string{"mapping tasmota t": `{"sensor":"t"}`}))
			s.say(0, "t", 4)
			s.say(1, nullT, 1)
			s.expectUnevaluated(1, "")
		},
		"a plan is dropped and ignored until the meaning is": func(s *ruleSite) {
			s.declare(plannedSensor)
			s.set(current("t > 8", 0))
			s.plan(9)
			s.all(MeaningsRequest(meaning.Set{IgnorePlannedValues: true}))
			s.plan(10, 10)
			s.tick(120, 0)
			s.expect()
			s.all(MeaningsRequest(meaning.Set{}))
			s.deliver(s.sent(180, 121, "t", 11))
			s.tick(180, 0)
			s.expect("180- t is 11 (> 8)")
		},
		"a withheld action follows the next reading": func(s *ruleSite) {
			s.set(earlierRule("t > 8", 0))
			s.say(0, "t{probe=a}", 9)
			s.all(MeaningsRequest(meaning.Set{ActOnEveryAlert: true}))
			s.say(1, "t{probe=a}", 10)
			s.tick(1, 0)
			s.expectSent("cool", "opened")
		},
		"an opening action gets its clearing action after the meaning is dropped": func(s *ruleSite) {
			s.all(MeaningsRequest(meaning.Set{ActOnEveryAlert: true}))
			s.set(earlierRule("t > 8", 0))
			s.say(0, "t{probe=a}", 9)
			s.tick(0, 0)
			s.all(MeaningsRequest(meaning.Set{}))
			s.say(1, "t{probe=a}", 1)
			s.say(2, "t{probe=a}", 9)
			s.tick(2, 0)
			s.expectSent("cool rest", "opened closed opened")
		},
	})
}
