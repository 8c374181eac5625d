package machine

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/lifecycle"
	"github.com/sluice-iot/sluice/telemetry"
)

func tankRule() rules.Spec { return rules.Spec{Condition: "level <= 0", Within: time.Hour} }

// drain reports a tank that is empty at minute 100, every other minute in [from, to].
func (s *ruleSite) drain(from, to int64) {
	for minute := from; minute <= to; minute += 2 {
		s.say(minute, "level", int(100-minute))
	}
}

func (s *ruleSite) expectLearning(want int) {
	s.t.Helper()
	if status := s.of(s.id).ruleStatus()["r"]; status.Learning != want {
		s.t.Errorf("the status is %+v, want %d learning", status, want)
	}
}

// The shard continues from a snapshot after every reading.
func TestForecastRuleScenarios(t *testing.T) {
	t.Parallel()
	const soon = "level is 58, expected <= 0 in 58m"
	for name, run := range map[string]func(*ruleSite){
		"it opens ahead of time, and closes with a refill": func(s *ruleSite) {
			s.drain(20, 24)
			s.expectLearning(1)
			s.drain(26, 38)
			s.expectLearning(0)
			s.expect()
			s.drain(42, 44)
			s.say(46, "level", 66) // within the margin
			s.expect("42- " + soon)
			s.say(48, "level", 100)
			s.expect("42-48 " + soon)
		},
		"a threshold that is reached needs no history": func(s *ruleSite) {
			s.say(0, "level", 0)
			s.expect("0- level is 0 (<= 0)")
		},
		"the trend follows the device to another shard": func(s *ruleSite) {
			s.drain(20, 38)
			s.resize(2, false)
			s.drain(42, 42)
			s.expect("42- " + soon)
		},
		"the trend outlasts a new threshold": func(s *ruleSite) {
			s.drain(0, 20)
			s.set(rules.Spec{Condition: "level < 30", Within: time.Hour})
			s.drain(22, 22)
			s.expect("22- level is 78, expected < 30 in 48m")
		},
		"a deleted device leaves no trend": func(s *ruleSite) {
			s.drain(20, 38)
			s.of(s.id).must(Delete([]string{s.id}, false))
			s.deliver(ruleMessage("successor", epoch2026+42*ruleMinute, "level", 58)) // it gets the same number
			s.expect()
			s.expectLearning(1)
		},
		"stored history replaces the wait": func(s *ruleSite) {
			s.drain(38, 38)
			seed := rules.Seed{Device: s.id}
			for minute := int64(20); minute < 60; minute += 2 { // those after minute 38 are not in this shard's log
				seed.Samples = append(seed.Samples, rules.Sample{Time: epoch2026 + minute*ruleMinute, Value: float64(100 - minute)})
			}
			for range 2 {
				s.all(rules.SeedRequest(compileRule(s.t, "r", tankRule()), []rules.Seed{seed, {Device: "unknown"}}))
			}
			s.drain(42, 42)
			s.expect("42- " + soon)
		},
	} {
		t.Run(name, func(t *testing.T) { run(newRuleSite(t, tankRule())) })
	}
}

// One replica evaluates every rule for every entry, and both must keep the same trends.
func TestForecastRulesAgreeBetweenReplicas(t *testing.T) {
	t.Parallel()
	rnd, p, now := rand.New(rand.NewPCG(35, 1)), newPair(t, 0), epoch2026
	for step := range 3000 {
		now += rnd.Int64N(ruleMinute)
		id := fmt.Sprint("d", rnd.IntN(2))
		switch n := rnd.IntN(300); {
		case step < 4 || n == 0:
			spec := rules.Spec{Condition: fmt.Sprint("a < ", rnd.IntN(20)), Within: time.Duration(1+rnd.IntN(2)) * 20 * time.Minute, For: time.Duration(rnd.IntN(2)) * time.Minute}
			spec.Devices = []string{"", `attributes.site = "1"`}[rnd.IntN(2)]
			p.must(rules.Request(map[string]string{fmt.Sprint("r", rnd.IntN(4)): compileRule(t, "r", spec).Text}))
		case n < 10:
			p.both(TimeEntry(now, epoch2026))
		case n < 15:
			p.both(device.Stamp((&lifecycle.Change{To: []lifecycle.Stage{lifecycle.Active, lifecycle.Suspended}[n/14], Devices: []string{id}}).Request(), now))
		case n < 17:
			p.both(device.Stamp(DeleteRange(&telemetry.RangeDeletion{Device: id, Sensor: "a", From: now - 5*ruleMinute, To: now}, nil), now))
		case n < 21:
			p.restart()
		default:
			value := []any{100 - int(now/ruleMinute%70) + rnd.IntN(3), "unavailable"}[rnd.IntN(10)/9]
			m := ruleMessage(id, now-rnd.Int64N(ruleMinute), []string{"a", "b"}[rnd.IntN(4)/3], value)
			if m.Received = now; rnd.IntN(30) == 0 {
				m.Attributes = []telemetry.Attribute{{Key: "site", Value: fmt.Sprint(min(1, rnd.IntN(4)))}}
			}
			for dev := range p.twin.devices.Devices.Len() {
				p.twin.ruleState().Reset(dev)
			}
			p.send(m)
		}
	}
	if p.restart(); len(p.ruleAlerts()) < 30 {
		t.Errorf("only %d anomalies were compared", len(p.ruleAlerts()))
	}
}
