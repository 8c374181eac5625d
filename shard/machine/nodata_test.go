package machine

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

func blindRule() rules.Spec {
	spec := actingRule("t > -15", 0)
	spec.NoData = 3 * time.Minute
	return spec
}

// during polls from one minute to another, under a leader that began at the first. send is called each minute, unless it is nil.
func (s *ruleSite) during(from, to int64, send func(minute int64)) {
	for minute := from; minute < to; minute++ {
		if send != nil {
			send(minute)
		}
		for _, offset := range []int64{second, 31 * second} {
			s.of(s.id).both(TimeEntry(epoch2026+minute*ruleMinute+offset, epoch2026+from*ruleMinute))
		}
	}
	s.failOver()
}

func (s *ruleSite) saying(pairs ...any) func(int64) {
	return func(minute int64) { s.of(s.id).send(s.at(minute, pairs...)) }
}

func (s *ruleSite) withClockOff(minutes int64) func(int64) {
	return func(minute int64) {
		m := s.at(minute, "t", -20)
		m.Time += minutes * ruleMinute
		s.of(s.id).send(m)
	}
}

func (r *rig) blindAlerts() []telemetry.Anomaly {
	list := r.listed(anomalies.Filter{To: atHour(1000), Limit: 100})
	slices.Reverse(list)
	return slices.DeleteFunc(list, func(a telemetry.Anomaly) bool { return a.Cause != anomalies.CauseNoData })
}

// expectBlind is expect for the alerts about lost inputs.
func (s *ruleSite) expectBlind(want ...string) {
	s.t.Helper()
	var got []string
	for _, a := range s.of(s.id).blindAlerts() {
		text := fmt.Sprintf("%d- %s", (a.Opened-epoch2026)/ruleMinute, a.Detail)
		if a.Closed != 0 {
			text = fmt.Sprintf("%d-%d%s", (a.Opened-epoch2026)/ruleMinute, (a.Closed-epoch2026)/ruleMinute, a.EndReason)
		}
		if a.Severity != 80 || a.Rule != "r" {
			s.t.Errorf("the alert is %+v, want the name and severity of its rule", a)
		}
		got = append(got, text)
	}
	if !slices.Equal(got, want) {
		s.t.Fatalf("alerts are %q, want %q", got, want)
	}
}

func TestEveryLossOfAnInputAlertsWithoutActions(t *testing.T) {
	t.Parallel()
	for cause, lose := range map[string]func(*ruleSite) func(int64){
		"the device is silent":             func(*ruleSite) func(int64) { return nil },
		"it reports null or an error code": func(s *ruleSite) func(int64) { return s.saying("t", -127) },

		"it reports invalid values":                               func(s *ruleSite) func(int64) { return s.saying("t", 999) },
		"it reports a text instead of a number":                   func(s *ruleSite) func(int64) { return s.saying("t", "ERR") },
		"the device sends readings for the future":                func(s *ruleSite) func(int64) { return s.withClockOff(60) },
		"the device sends only other sensors or earlier readings": func(s *ruleSite) func(int64) { return s.saying("door", true) },
	} {
		t.Run(cause, func(t *testing.T) {
			s := newRuleSite(t, blindRule())
			s.declare(`{"sensor":"t","max":100,"error_codes":[-127]}`)
			s.during(0, 5, s.saying("t", -20))
			s.during(5, 10, lose(s))
			s.expectBlind("7- no data from t for 3m: " + cause)
			s.during(10, 12, s.saying("t", -20))
			s.expectBlind("7-10")
			s.expectSent("", "")
		})
	}
}

func TestNoDataScenarios(t *testing.T) {
	t.Parallel()
	const silent = "no data from t for 3m: the device is silent"
	for name, run := range map[string]func(*ruleSite){
		"the default watches a declared interval": func(s *ruleSite) {
			s.set(actingRule("t > -15", 0))
			s.declare(`{"sensor":"t","interval":"2m"}`)
			s.say(0, "t", -20)
			s.during(0, 10, nil)
			s.expectBlind("6- no data from t for 6m: the device is silent")
		},
		"the default watches a failed probe": func(s *ruleSite) {
			s.set(actingRule("t > -15", 0))
			s.during(0, 2, s.saying("t", -20))
			s.during(2, 20, s.saying(nullT, 1))
			s.expectBlind("17- no data from t for 15m: it reports null or an error code")
			s.during(20, 60, s.saying("t", -20))
			s.expectBlind("17-20")
			s.expectSent("", "")
		},
		"never": func(s *ruleSite) {
			spec := actingRule("t > -15", 0)
			spec.IgnoresNoData = true
			s.set(spec)
			s.declare(`{"sensor":"t","interval":"2m"}`)
			s.say(0, "t", -20)
			s.during(0, 20, s.saying(nullT, 1))
			s.expectBlind()
		},
		"the default ignores other silence": func(s *ruleSite) {
			s.set(actingRule("t > -15", 0))
			s.say(0, "t", -20)
			s.during(0, 10, nil)
			s.expectBlind()
		},
		"a device without the sensor": func(s *ruleSite) {
			s.say(0, "door", true)
			s.during(0, 10, nil)
			s.expectBlind()
		},
		"a clock that is steadily behind": func(s *ruleSite) {
			s.during(0, 10, s.withClockOff(-600))
			s.expectBlind()
		},
		"a probe that has never worked": func(s *ruleSite) {
			s.declare(`{"sensor":"t","max":100,"error_codes":[-127]}`)
			s.during(0, 5, s.saying("t", 999))
			s.expectBlind("3- no data from t for 3m: it reports invalid values")
		},
		"a state that reports only changes": func(s *ruleSite) {
			s.declare(`{"sensor":"t","type":"state"}`)
			s.say(0, "t", -20)
			s.during(0, 10, nil)
			s.expectBlind()
			s.during(10, 15, s.saying(nullT, 1))
			s.expectBlind("12- no data from t for 3m: it reports null or an error code")
		},
		"a longer declared interval": func(s *ruleSite) {
			s.declare(`{"sensor":"t","interval":"2m"}`)
			s.say(0, "t", -20)
			s.during(0, 10, nil)
			s.expectBlind("6- no data from t for 6m: the device is silent")
		},
		"an outage extends the wait": func(s *ruleSite) {
			s.during(0, 1, s.saying("t", -20))
			s.during(600, 602, nil)
			s.expectBlind()
			s.during(602, 604, nil)
			s.expectBlind("603- no data from t for 3m30s: the device is silent")
		},
		"new leaders and shards do not": func(s *ruleSite) {
			s.during(0, 1, s.saying("t", -20))
			s.during(1, 2, nil)
			s.resize(2, false)
			s.during(2, 4, nil)
			s.resize(1, false)
			s.expectBlind("3- " + silent)
			s.during(4, 5, s.saying("t", -20))
			s.expectBlind("3-4")
		},
		"a dismissed series hides no other": func(s *ruleSite) {
			s.say(0, "t{room=1}", -20)
			s.during(0, 5, s.saying("t", -20))
			s.of(s.id).must(anomalies.Normal(s.of(s.id).blindAlerts()[0].ID))
			s.during(5, 10, s.saying("t", -20))
			s.during(10, 15, nil)
			if list := s.of(s.id).blindAlerts(); len(list) != 2 || list[1].Sensor != "t" || list[1].Closed != 0 {
				s.t.Errorf("alerts are %+v, want a second, open one for t", list)
			}
		},
		"a deleted rule": func(s *ruleSite) {
			s.say(0, "t", -20)
			s.during(0, 5, nil)
			s.all(rules.Request(map[string]string{"r": ""}))
			s.during(5, 6, nil)
			s.expectBlind("3-5" + string(telemetry.EndRuleDeleted))
		},
		"a deleted device": func(s *ruleSite) {
			s.during(0, 1, s.saying("t", -20))
			s.of(s.id).must(Delete([]string{s.id}, false))
			s.during(1, 6, s.saying("door", true))
			s.expectBlind()
		},
		"behind a gateway": func(s *ruleSite) {
			m := s.at(0, "t", -20)
			m.Relayed = true
			s.deliver(m)
			s.during(0, 10, nil)
			if waiting, err := s.of(s.id).Query(rules.NoDataKind, nil); err != nil || string(waiting) != `["`+s.id+`"]` {
				s.t.Fatalf("%s wait for their gateway: %v", waiting, err)
			}
			for _, period := range [][2]int64{{-60, 1}, {8, 9}, {5, 9}} { // a dead link, a reconnect, a connected gateway
				s.expectBlind()
				contact := rules.Contact{Device: s.id, From: epoch2026 + period[0]*ruleMinute, To: epoch2026 + period[1]*ruleMinute}
				s.of(s.id).must(rules.ContactRequest([]rules.Contact{contact}))
			}
			s.expectBlind("9- no data from t for 9m30s: the device is silent")
		},
	} {
		t.Run(name, func(t *testing.T) { run(newRuleSite(t, blindRule())) })
	}
}

func TestOnlyAnOutageRestartsTheWaitForMissingData(t *testing.T) {
	for outage, want := range map[float64]float64{0: 42, 2: 45} {
		r := newRig(t)
		for minute := int64(0); minute < 50*60; minute++ {
			now := epoch2026 + minute*ruleMinute
			if minute%60 == 0 && now < atHour(40) {
				r.block(message("hourly", now, 1))
			}
			leader := now - (minute+30)%60*ruleMinute // a new one every hour
			if now >= atHour(40) && outage > 0 {
				leader = atHour(40 + outage)
			}
			if now >= leader && r.Due(now, leader) {
				r.entry(TimeEntry(now, leader))
			}
		}
		if list := r.since(0); len(list) != 1 || list[0].Opened < atHour(want) || list[0].Opened > atHour(want)+ruleMinute {
			t.Errorf("with an outage of %v hours: %+v, want missing data from hour %v", outage, list, want)
		}
	}
}

// BenchmarkNoDataPoll is one poll of 100,000 devices.
func BenchmarkNoDataPoll(b *testing.B) {
	r := newRig(b)
	spec := blindRule()
	spec.NoData = rules.DurationMax
	r.entry(device.Stamp(rules.Request(map[string]string{"r": compileRule(b, "r", spec).Text}), epoch2026))
	var fleet []telemetry.Message
	for i := range 100_000 {
		fleet = append(fleet, ruleMessage(fmt.Sprint("f", i), epoch2026, "t", -20))
	}
	r.send(fleet)
	for now := epoch2026; b.Loop(); now += ruleMinute {
		r.entry(TimeEntry(now, epoch2026))
	}
}
