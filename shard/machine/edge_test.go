package machine

import (
	"math"
	"testing"

	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

func (s *ruleSite) relay(minute int64, pairs ...any) {
	m := s.at(minute, pairs...)
	m.Relayed, m.Monitored = true, true
	s.deliver(m)
}

// report sends an agent's alert of the rule twice. closed is 0 while it is open.
func (s *ruleSite) report(opened, closed int64) telemetry.Anomaly {
	a := telemetry.Anomaly{ID: "0-1-r0", Device: s.id, Sensor: "t", Cause: "health: r", Shares: "agent", Opened: epoch2026 + opened*ruleMinute}
	if a.ID = anomalies.EdgeID(&a); closed != 0 {
		a.Closed = epoch2026 + closed*ruleMinute
	}
	for range 2 {
		s.of(s.id).must(anomalies.ReportEdge("site", &a, closed != 0))
		s.failOver()
	}
	return a
}

func TestEdgeRuleAlerts(t *testing.T) {
	t.Parallel()
	const warm = "t is -12 (> -15)"
	for name, run := range map[string]func(*ruleSite){
		"before the first reading, and replayed": func(s *ruleSite) {
			s.report(10, 0)
			s.relay(0, "t", -20)
			s.relay(1, "t", -12)
			s.relay(12, "t", -12)
			s.tick(15, 0)
			s.expect("10- agent")
			s.report(10, 20)
			s.report(10, 0)
			s.relay(19, "t", -12)
			s.tick(50, 0)
			s.expect("10-20 agent")
		},
		"a clone has another time": func(s *ruleSite) {
			s.report(10, 0)
			s.report(11, 0)
			s.report(11, 20)
			s.report(10, 21)
			s.expect("10-20 agent")
		},
		"the device connects directly": func(s *ruleSite) {
			s.relay(10, "t", -12)
			s.report(10, 0)
			s.say(11, "t", -12)
			s.say(30, "t", -12)
			s.expect("10- agent")
			s.say(31, "t", -20)
			s.expect("10-31 agent")
		},
		"a second source takes nothing over": func(s *ruleSite) {
			s.relay(0, "t", -20)
			s.report(10, 0)
			s.say(11, "other", 1)
			s.say(12, "other", 1)
			s.report(10, 20)
			s.expect("10-20 agent")
		},
		"the cluster was first": func(s *ruleSite) {
			s.say(0, "t", -12)
			s.say(10, "t", -12)
			s.relay(11, "t", -12)
			s.report(21, 0)
			s.report(21, 30)
			s.relay(30, "t", -20)
			s.expect("10-30 " + warm)
		},
		"marked as normal": func(s *ruleSite) {
			a := s.report(10, 0)
			s.of(s.id).must(anomalies.Normal(a.ID))
			if got := s.of(s.id).anomalies.Edge.Normal()[s.id]; len(got) != 1 || got[0] != a.ID {
				s.t.Errorf("the agent is told %q, want %s", got, a.ID)
			}
			s.report(10, 20)
		},
		"maintenance that the agent has missed": func(s *ruleSite) {
			s.relay(0, "t", -20)
			s.of(s.id).must(anomalies.Maintain(s.id, epoch2026+30*ruleMinute))
			s.report(5, 6)
			s.report(10, 0)
			s.expect()
			s.of(s.id).both(TimeEntry(epoch2026+31*ruleMinute, epoch2026))
			s.report(10, 40)
			s.expect("10-40 agent")
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newRuleSite(t, freezerRule())
			run(s)
			s.tick(55, 0)
			s.expectSent("cool rest", "opened closed")
		})
	}
}

func TestAlertOfTheClusterDoesNotHideTheNextOneOfAnAgent(t *testing.T) {
	s := newRuleSite(t, freezerRule())
	s.say(0, "t", -12)
	s.say(10, "t", -12)
	s.tick(21, 0)
	s.report(21, 0)
	s.report(21, 22)
	s.report(33, 0) // ahead of the readings
	s.relay(22, "t", -20)
	s.relay(23, "t", -12)
	s.relay(34, "t", -12)
	s.tick(35, 0)
	s.expect("10-22 t is -12 (> -15)", "33- agent")
	s.expectSent("cool rest cool", "opened closed opened")
}

func TestEdgeAlertLostInARestoreIsNotAnnouncedAgain(t *testing.T) {
	s := newRuleSite(t, freezerRule())
	a := telemetry.Anomaly{ID: "0-1-r0", Device: s.id, Sensor: "t", Cause: "health: r", Shares: "agent", Opened: epoch2026 + 10*ruleMinute}
	a.ID = anomalies.EdgeID(&a)
	a.Closed = epoch2026 + 20*ruleMinute
	s.of(s.id).must(anomalies.ResumeEdge("site", &a, true))
	s.expect("10-20 agent")
	s.tick(55, 0)
	s.expectSent("rest", "closed")
}

func TestEdgeAlertsFollowAResize(t *testing.T) {
	s := newRuleSite(t, freezerRule())
	s.report(1, 2)
	s.report(10, 0)
	s.store()
	s.resize(2, false)
	s.report(1, 0)
	s.report(10, 0)
	s.report(10, 20)
	s.expect("1-2 agent", "10-20 agent")
	s.tick(55, 0)
	s.expectSent("cool rest cool rest", "closed")
}

func TestDetectorsLeaveMonitoredDevicesToTheAgent(t *testing.T) {
	r, now := newRig(t), epoch2026
	send := func(n int, level float64, monitored bool) {
		for range n {
			now += 10 * second
			m := message("d", now, level+math.Sin(float64(now)))
			m.Relayed, m.Monitored = monitored, monitored
			r.block(m)
		}
	}
	report := func(cause string) {
		a := telemetry.Anomaly{Device: "d", Opened: now, Cause: cause, Value: 60}
		a.ID = anomalies.EdgeID(&a)
		r.request(anomalies.ReportEdge("site", &a, false))
	}
	expect := func(open int, silent bool) {
		t.Helper()
		if got, due := r.device("d").Open, r.silentDue(now+60*ruleMinute, 1); len(got) != open || due != silent {
			t.Fatalf("open: %+v, silent: %t; want %d, %t", got, due, open, silent)
		}
	}
	send(600, 0, false)
	send(1, 500, true)
	expect(0, false)
	if score := r.device("d").Latest[0].Score; score < 0.5 {
		t.Errorf("the monitored reading has the score %v", score)
	}
	report("spike")
	send(600, 0, true)
	expect(1, false)
	send(40, 0, false)
	report("missing data") // the agent misses a device that has left it
	expect(0, true)
	send(3, 1e5, false)
	expect(1, true)
}
