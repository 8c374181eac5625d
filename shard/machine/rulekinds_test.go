package machine

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	"github.com/sluice-iot/sluice/internal/features/components"
	shadowstate "github.com/sluice-iot/sluice/internal/features/shadows/state"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/telemetry"
)

// current returns a rule of the current version with the actions of freezerRule.
func current(condition string, minutes time.Duration) rules.Spec {
	spec := freezerRule()
	spec.Version, spec.Condition, spec.Clear, spec.For = rules.CurrentVersion, condition, "", minutes*time.Minute
	return spec
}

// sent returns a message that is dated at one minute and received at another.
func (s *ruleSite) sent(dated, received int64, pairs ...any) telemetry.Message {
	m := s.at(dated, pairs...)
	m.Received = epoch2026 + received*ruleMinute
	return m
}

func (s *ruleSite) attribute(key, value string) {
	s.of(s.id).must((&attributes.Put{Received: epoch2026, Device: s.id, Attributes: []telemetry.Attribute{{Key: key, Value: value}}}).Request())
}

func (s *ruleSite) desire(state string) {
	p := s.of(s.id)
	for _, m := range []*Machine{p.Machine, p.twin} {
		if err := m.features.(*components.State).Shadows.SetDesired(m.at(), s.id, &shadowstate.Desired{State: []byte(state), BytesMax: 1000}); err != nil {
			s.t.Fatal(err)
		}
	}
}

// erase deletes the readings of t in a range of minutes, at its end.
func (s *ruleSite) erase(from, to int64) {
	d := telemetry.RangeDeletion{Device: s.id, Sensor: "t", From: epoch2026 + from*ruleMinute, To: epoch2026 + to*ruleMinute}
	s.of(s.id).both(device.Stamp(DeleteRange(&d, nil), d.To))
}

func (r *rig) ruleGaps(q rules.GapQuery) (gaps rules.Gaps) {
	q.Now = cmp.Or(q.Now, r.now)
	answer, err := r.Query(rules.Kind, q.Encode())
	if err = cmp.Or(err, json.Unmarshal(answer, &gaps)); err != nil {
		r.tb.Fatal(err)
	}
	return gaps
}

func (s *ruleSite) expectGap(want rules.Reason) {
	s.t.Helper()
	var got rules.Gap
	for _, group := range s.of(s.id).ruleGaps(rules.GapQuery{Limit: 1})["r"] {
		got = group.First[0]
	}
	if got.Reason != want {
		s.t.Fatalf("the gap is %+v, want %q", got, want)
	}
}

func (r *rig) commandIDs(id string) (ids []string) {
	answer, _ := r.Query(commandstate.Kind, (&commandstate.Selection{Device: id, Limit: 1000}).Question())
	list, _ := commandstate.ReadCommands(answer)
	for _, c := range list {
		ids = append(ids, c.ID)
	}
	return ids
}

func runRuleScenarios(t *testing.T, scenarios map[string]func(*ruleSite)) {
	t.Parallel()
	for name, run := range scenarios {
		t.Run(name, func(t *testing.T) { run(newRuleSite(t, current("t > 8", 0))) })
	}
}

func TestRuleForms(t *testing.T) {
	runRuleScenarios(t, map[string]func(*ruleSite){
		"a threshold follows its attribute": func(s *ruleSite) {
			s.set(current("t > coalesce(attributes.limit, 8)", 0))
			s.say(0, "t", 6)
			s.attribute("limit", "5")
			s.tick(1, 0)
			s.attribute("limit", "warm")
			s.tick(2, 0)
			s.expect("1-2 t is 6 (> 5)")
			s.expectSent("cool rest", "opened closed")
			s.expectGap(rules.WrongType)
		},
		"a threshold follows its shadow": func(s *ruleSite) {
			s.set(current("shadow.desired.room.limit + 2 < t", 0))
			s.say(0, "t", 6)
			s.expectGap(rules.NoShadowValue)
			s.desire(`{"room":{"limit":3}}`)
			s.tick(1, 0)
			s.expect("1- t is 6 (> 5)")
			s.expectGap("")
		},
		"a new rule applies to silent devices": func(s *ruleSite) {
			s.say(0, "battery_level", 5)
			s.of(s.id).both(TimeEntry(epoch2026+ruleMinute, epoch2026))
			s.set(current("battery < 20", 2))
			s.tick(3, 0)
			s.expect("3- battery_level is 5 (< 20)")
		},
		"a battery in an attribute": func(s *ruleSite) {
			s.set(current("battery < 20", 0))
			s.say(0, "t", 1)
			s.expectGap(rules.NoSensor)
			s.attribute("batt", "7%")
			s.tick(1, 0)
			s.expect("1- battery is 7 (< 20)")
		},
		"silence with a sensor and a duration": func(s *ruleSite) {
			s.set(current("last_seen < -1h and t > 0", 5))
			s.say(0, "t", 1)
			s.tick(60, 60) // a new leader waits for devices to reconnect
			s.tick(61, 60)
			s.tick(66, 60)
			s.say(70, "other", 1)
			s.tick(70, 60)
			s.expect("66-70 last seen 1h6m ago")
			s.expectSent("cool rest", "opened closed")
		},
		"a change over time": func(s *ruleSite) {
			s.set(current("change(t, 10m) > 5", 0))
			s.say(0, "t", 1)
			s.expectGap(rules.Learning)
			s.deliver(s.at(5, "t", 4), s.at(15, "t", 8), s.at(16, "t", 10), s.at(25, "t", 10))
			s.expect("16-25 change(t, 10m) is 6 (> 5)")
		},
		"tagged series are paired by their tags": func(s *ruleSite) {
			s.set(current("in1 - out > 8", 0))
			s.say(0, "in1{loop=a}", 50, "out{loop=a}", 45, "in1{loop=b}", 20, "out{loop=b}", 15)
			s.say(1, "in1{loop=b}", 25)
			s.say(2, "in1{loop=a}", 51)
			s.say(3, "in1{loop=a}", 60, "in1{loop=b}", 20)
			s.say(4, "in1{loop=a}", 50, "in1{loop=c}", 1)
			s.expect("1-3 in1 - out is 10 (> 8)", "3-4 in1 - out is 15 (> 8)")
			s.expectGap(rules.SeveralSeries)
		},
		"a schedule opens and closes without readings": func(s *ruleSite) {
			spec, clock := current("t > 8", 0), time.UnixMicro(epoch2026).UTC()
			spec.Schedule = "01:00-02:00"
			spec.Offsets = []rules.Offset{{0, -int64(clock.Sub(clock.Truncate(24*time.Hour)) / time.Second)}}
			s.set(spec)
			s.say(0, "t", 9)
			s.tick(59, 0)
			s.expect()
			for _, minute := range []int64{60, 120, 1500} {
				s.tick(minute, 0)
			}
			s.expect("60-120 t is 9 (> 8)", "1500- t is 9 (> 8)")
			s.expectSent("cool rest cool", "opened closed opened")
		},
		"the alert has the reading of its opening": func(s *ruleSite) {
			s.set(current("t > 8", 10))
			s.deliver(s.at(0, "t", 9), s.at(5, "t", 10), s.at(15, "t", 99))
			s.expect("10- t is 10 (> 8)")
		},
	})
}

func TestRulesEvaluateOrNameEveryDevice(t *testing.T) {
	runRuleScenarios(t, map[string]func(*ruleSite){
		"a clock that is ahead": func(s *ruleSite) {
			s.deliver(s.sent(60, 0, "t", 9), s.sent(61, 1, "t", 1), s.sent(62, 2, "t", 9))
			s.say(3, "t", 1)
			s.expect("0-1 t is 9 (> 8)", "2-3 t is 9 (> 8)")
		},
		"a clock that jumps ahead once": func(s *ruleSite) {
			s.deliver(s.sent(9, 0, "t", 1), s.at(1, "t", 9), s.at(2, "t", 1))
			s.tick(2, 0)
			s.expect("1-2 t is 9 (> 8)")
			s.expectSent("cool rest", "opened closed")
		},
		"a clock that is set back": func(s *ruleSite) {
			s.say(200, "t", 1)
			for minute := range int64(3) {
				s.deliver(s.sent(minute, 201+minute, "t", 8+int(minute)))
			}
			s.tick(204, 0)
			s.expect("1- t is 9 (> 8)")
			s.expectSent("cool", "opened")
		},
		"a clock that stops in the past": func(s *ruleSite) {
			s.deliver(s.at(200, "t", 1), s.sent(0, 201, "t", 2), s.sent(0, 202, "t", 3))
			s.expectGap(rules.ClockBehind)
		},
		"a text beyond the limit": func(s *ruleSite) {
			s.set(current(`status = "FAULT"`, 0))
			for i := range telemetry.StatesMax {
				s.of(s.id).send(s.at(0, "status", fmt.Sprint("job ", i)))
			}
			s.say(1, "status", "FAULT")
			s.say(2, "status", "job 1")
			s.expect(`1-2 status is "FAULT"`)
		},
		"a series beyond the limit": func(s *ruleSite) {
			for i := range device.SeriesMax {
				s.of(s.id).send(s.at(0, fmt.Sprint("s", i), 1))
			}
			s.say(1, "t", 9)
			s.expect("1- t is 9 (> 8)")
		},
		"reasons": func(s *ruleSite) {
			s.set(current("t / attributes.n > 8", 0))
			s.say(0, "other", 1)
			s.expectGap(rules.NoSensor)
			s.say(1, telemetry.Key{Sensor: "t", Status: telemetry.StatusBad}.String(), 1)
			s.expectGap(rules.BadQuality)
			s.say(2, "t", "unavailable")
			s.expectGap(rules.WrongType)
			s.say(3, "t", 1)
			s.expectGap(rules.NoAttribute)
			s.attribute("n", "0")
			s.expectGap(rules.Undefined)
		},
		"an agent that is too old for the rule": func(s *ruleSite) {
			s.set(current("t * 2 > 8", 0))
			s.relay(1, "t", 9)
			s.expect("1- t * 2 is 18 (> 8)")
		},
	})
}

func TestRuleEventsActOnce(t *testing.T) {
	runRuleScenarios(t, map[string]func(*ruleSite){
		"a deleted reading ends its duration": func(s *ruleSite) {
			s.set(current("t > 8", 5))
			s.say(0, "t", 99)
			s.erase(0, 1)
			s.tick(9, 0)
			s.expectSent("", "")
			s.expectGap(rules.Deleted)
		},
		"a correction that moves an event, while another is open": func(s *ruleSite) {
			s.deliver(s.at(0, "t", 9), s.at(1, "t", 9), s.at(2, "t", 1), s.at(3, "t", 9))
			s.tick(3, 0)
			s.erase(0, 4)
			s.deliver(s.sent(0, 5, "t", 1), s.sent(1, 5, "t", 9), s.sent(2, 5, "t", 1), s.sent(3, 5, "t", 10))
			s.tick(6, 0)
			s.expectSent("cool rest cool", "opened closed opened")
		},
		"another log and an agent give the same IDs": func(s *ruleSite) {
			s.deliver(s.at(1, "t", 9), s.at(2, "t", 1))
			s.tick(2, 0)
			other := newRuleSite(s.t, current("t > 8", 0))
			other.report(1, 2)
			other.tick(5, 0)
			if a, b := s.of(s.id).commandIDs(s.id), other.of(s.id).commandIDs(s.id); len(a) != 2 || !slices.Equal(a, b) {
				s.t.Errorf("the commands are %v and %v", a, b)
			}
		},
		"events with one timestamp are distinct": func(s *ruleSite) {
			s.deliver(s.at(1, "t", 9), s.at(1, "t", 1), s.at(1, "t", 10))
			s.tick(1, 0)
			s.expectSent("cool rest cool", "opened closed opened")
		},
		"the readings follow the alert of an agent": func(s *ruleSite) {
			s.set(current("t * 2 > 8", 0))
			s.report(1, 2)
			s.relay(1, "t", 9)
			s.relay(2, "t", 1)
			s.tick(3, 0)
			s.expectSent("cool rest", "opened closed")
		},
		"an agent's clock is slightly behind": func(s *ruleSite) {
			s.set(current("t * 2 > 8", 0))
			s.relay(2, "t", 9)
			s.report(1, 0)
			s.tick(3, 0)
			s.expectSent("cool", "opened")
		},
		"a backlog in order acts only on the present": func(s *ruleSite) {
			s.deliver(s.sent(0, 30, "t", 9), s.sent(5, 30, "t", 1), s.sent(10, 30, "t", 9))
			s.tick(31, 0)
			s.expectSent("", "opened closed opened")
			s.say(32, "t", 9)
			s.tick(32, 0)
			s.expectSent("cool", "opened closed opened")
		},
		"an older rule acts on an open alert of the last hour": func(s *ruleSite) {
			s.set(freezerRule())
			s.deliver(s.sent(0, 50, "t", 9), s.sent(11, 50, "t", -20), s.sent(12, 50, "t", 9), s.sent(30, 50, "t", 9))
			s.tick(51, 0)
			s.expectSent("cool", "opened closed opened")
		},
		"a backlog that ends and resumes a condition": func(s *ruleSite) {
			s.deliver(s.at(0, "t", 9), s.sent(1, 30, "t", 1), s.sent(2, 30, "t", 9))
			s.tick(31, 0)
			s.expectSent("cool", "opened closed opened")
			s.deliver(s.sent(3, 32, "t", 1))
			s.tick(33, 0)
			s.expectSent("cool rest", "opened closed opened closed")
		},
		"an old value with a new threshold acts neither way": func(s *ruleSite) {
			s.set(current("t > attributes.limit", 0))
			s.say(0, "t", 9)
			s.attribute("limit", "8")
			s.tick(100, 0)
			s.say(101, "t", 1)
			s.tick(102, 0)
			s.expectSent("", "opened closed")
		},
		"a released rule acts when a current reading ends an old alert": func(s *ruleSite) {
			s.set(freezerRule())
			s.deliver(s.sent(0, 200, "t", 9), s.sent(10, 200, "t", 9), s.at(200, "t", -20))
			s.tick(201, 0)
			s.expectSent("rest", "opened closed")
		},
		"a lost threshold does not clear": func(s *ruleSite) {
			s.set(current("t > attributes.limit", 0))
			s.attribute("limit", "8")
			s.say(0, "t", 9)
			s.attribute("limit", "n/a")
			s.tick(1, 0)
			s.say(2, "t", 10)
			s.expectSent("cool", "opened")
		},
		"every series that has fired must clear": func(s *ruleSite) {
			s.set(rules.Spec{Condition: "h > 90", Clear: "h < 60"})
			s.say(0, "h{r=1}", 95, "h{r=2}", 95, "h{r=3}", 70)
			s.deliver(s.at(1, "h{r=1}", 85), s.at(2, "h{r=2}", 10), s.at(3, "h{r=1}", 10))
			s.expect("0-3 h{r=1} is 95 (> 90)")
		},
		"an excursion between many known alerts": func(s *ruleSite) {
			for i := range int64(200) {
				s.of(s.id).send(s.at(10*i, "t", 9-int(i%2)))
			}
			s.deliver(s.sent(13, 2000, "t", 9), s.sent(14, 2000, "t", 1))
			if s.tick(2001, 0); len(s.of(s.id).ruleAlerts()) != 101 {
				s.t.Errorf("there are %d alerts, want 101", len(s.of(s.id).ruleAlerts()))
			}
		},
		"resent samples between live ones make no duration": func(s *ruleSite) {
			s.set(current("t > 8", 10))
			for i := range int64(30) {
				s.of(s.id).send(s.at(2*i, "t", 4))
			}
			s.deliver(s.sent(11, 60, "t", 9), s.sent(41, 60, "t", 9))
			s.tick(62, 0)
			s.expect()
		},
		"stray late readings make no duration": func(s *ruleSite) {
			s.set(current("t > 8", 10))
			s.deliver(s.at(1, "t", 1), s.sent(0, 1, "t", 9), s.at(31, "t", 1), s.sent(30, 31, "t", 9))
			s.tick(40, 0)
			s.expect()
		},
	})
}

func TestRuleBacklogRaisesOnePastAlertInAnyOrder(t *testing.T) {
	t.Parallel()
	for _, order := range []string{"oldest first", "newest first", "shuffled"} {
		t.Run(order, func(t *testing.T) {
			s := newRuleSite(t, current("t > 8", 10))
			s.say(180, "t", 1)
			var ms []telemetry.Message
			for minute := range int64(180) {
				ms = append(ms, s.at(minute, "t", map[bool]int{true: 9}[30 <= minute && minute < 150]))
			}
			piece := 50
			if order == "newest first" {
				slices.Reverse(ms)
			} else if order == "shuffled" {
				s.rnd.Shuffle(len(ms), func(i, k int) { ms[i], ms[k] = ms[k], ms[i] })
				piece = len(ms)
			}
			for _, minute := range []int64{181, 400} { // the second time it is resent
				now := epoch2026 + minute*ruleMinute
				for part := range slices.Chunk(ms, piece) {
					for i := range part {
						part[i].Received = now
					}
					s.deliver(part...)
					now += 10 * second
					s.of(s.id).both(TimeEntry(now, epoch2026))
				}
				s.tick(minute+100, 0)
				s.say(minute+101, "t", 1)
			}
			s.expect("40-150 t is 9 (> 8)")
			if s.expectSent("", "opened closed"); !s.of(s.id).ruleAlerts()[0].Backlog {
				t.Error("the alert is not marked as one of a backlog")
			}
		})
	}
}

func TestRuleBacklogBeyondItsLimitIsOneAlert(t *testing.T) {
	t.Parallel()
	const n = 60_000
	s := newRuleSite(t, current("t > 8", 10))
	s.say(n/60, "t", 1)
	ms := make([]telemetry.Message, n)
	for i := range ms {
		ms[i] = ruleMessage(s.id, epoch2026+int64(i)*second, "t", 9)
		ms[i].Received = epoch2026 + n*second
	}
	for part := range slices.Chunk(ms, 500) {
		s.of(s.id).send(part...)
	}
	s.tick(n/60+1, 0)
	s.expectSent("", "opened closed")
}

func TestRuleLimitsApplyToTheDeviceAndSeverityGoesFirst(t *testing.T) {
	t.Parallel()
	r, minor := newFleetRig(t), current("door > 0", 0)
	minor.Severity = 10
	r.request(rules.Request(map[string]string{"minor": compileRule(t, "minor", minor).Text, "r": compileRule(t, "r", current("t > 8", 0)).Text}))
	var ms []telemetry.Message
	for i := range 20_010 {
		ms = append(ms, ruleMessage("flapping", epoch2026+int64(i), "door", i%2))
	}
	for i := range 3000 {
		ms = append(ms, ruleMessage(fmt.Sprint("d", i), epoch2026, "door", 1))
	}
	for part := range slices.Chunk(append(ms, ruleMessage("tank", epoch2026, "t", 9), ruleMessage("flapping", epoch2026, "t", 9)), 500) {
		r.block(part...)
	}
	now := epoch2026 + ruleMinute
	if r.entry(TimeEntry(now, epoch2026)); r.ruleStatus()["r"].Actions != 2 {
		t.Errorf("after one tick the critical rule has %+v, want both actions", r.ruleStatus()["r"])
	}
	for ticks := 0; r.ruleState().Due(now, epoch2026); ticks++ {
		if r.entry(TimeEntry(now, epoch2026)); ticks > 100 {
			t.Fatal("the timer of the refused device stays due")
		}
	}
	gaps := r.ruleGaps(rules.GapQuery{After: "d997", Limit: 1})
	if g := gaps["minor"][rules.DeviceLimit]; g == nil || g.First[0].Device != "flapping" {
		t.Errorf("the limited devices are %+v, want flapping", g)
	}
	if g := gaps["r"][rules.NoSensor]; g == nil || g.Count != 2 || len(g.First) != 1 || g.First[0].Device != "d998" {
		t.Errorf("the page is %+v, want d998 of two devices", g)
	}
}

// newWatchRig returns a shard at the last level at which a health.Watch evaluates rules.
func newWatchRig(t *testing.T) *rig {
	r := newRigAt(t, feature.Alerting-1)
	return r
}

const lowBattery = `{"where":"battery < 20 and last_seen > -1d","severity":70}`

func TestHealthRuleKeepsItsAlertsAndLosesItsLimitInAnUpgrade(t *testing.T) {
	const devices = health.RaisedMax + 50
	r := newWatchRig(t)
	report := func(at int64, x float64) {
		for i := range devices {
			r.block(reading(fmt.Sprint("d", i), at, "battery_level", x))
		}
	}
	report(epoch2026, 5)
	r.look(&health.Watch{}, &health.Rules{{Name: "low", Where: "battery < 20", Severity: 70}}, epoch2026)
	r.entry(FeatureEntry(FeatureLevel))
	r.request(rules.Request(map[string]string{"low": lowBattery}))
	r.entry(TimeEntry(epoch2026+ruleMinute, epoch2026))
	r.Machine = restoreMachine(t, r.snapshotBytes())
	if open, added := r.anomalies.CountOpen(), r.ruleAlerts(); open != devices || len(added) != 50 || added[0].Sensor != "battery_level" {
		t.Fatalf("%d alerts are open and %d are new, want %d and 50", open, len(added), devices)
	}
	report(epoch2026+2*ruleMinute, 90)
	if r.entry(TimeEntry(epoch2026+2*ruleMinute, epoch2026)); r.anomalies.CountOpen() != 0 {
		t.Errorf("%d alerts stay open", r.anomalies.CountOpen())
	}
}

// naiveState is a device at one minute.
type naiveState struct {
	a, b, limit float64
	change      float64 // of a, at its latest reading
}

var naiveConditions = map[string]func(naiveState) bool{
	"a > coalesce(attributes.limit, 4)": func(s naiveState) bool { return s.a > cmp.Or(s.limit, 4) },
	"not a >= attributes.limit - 1":     func(s naiveState) bool { return s.limit != 0 && s.a < s.limit-1 },
	"abs(a - b) > 2":                    func(s naiveState) bool { return math.Abs(s.a-s.b) > 2 },
	"(a + b) / 2 <= 3 or b = 7":         func(s naiveState) bool { return s.a+s.b <= 6 || s.b == 7 },
	"bit(b, 1) and a != b":              func(s naiveState) bool { return int(s.b)&2 != 0 && s.a != s.b },
	"change(a, 7m) > 1":                 func(s naiveState) bool { return s.change > 1 },
}

// naiveAlerts lists the runs of minutes in which a condition holds for longer than a duration.
func naiveAlerts(minutes, duration int, holds func(minute int) bool) (alerts []string) {
	for start := 0; start < minutes; start++ {
		end := start
		for end < minutes && holds(end) {
			end++
		}
		if end-start > duration {
			alerts = append(alerts, fmt.Sprint(start+duration, end))
		}
		start = end
	}
	return alerts
}

// randomHistory sends readings and thresholds, with failovers and shard moves in between.
func (s *ruleSite) randomHistory(minutes int) (states []naiveState) {
	var now naiveState
	var latest int64 // reading of a
	for minute := range int64(minutes) {
		if minute >= latest+7 {
			now.change = 0
		}
		switch x, n := s.rnd.IntN(8), s.rnd.IntN(8); {
		case minute == 0:
			s.of(s.id).send(s.at(0, "a", 0, "b", 0))
		case n < 2:
			latest = minute
			now.a, now.change = float64(x), float64(x)-states[max(0, minute-7)].a
			s.of(s.id).send(s.at(minute, "a", x))
		case n < 4:
			now.b = float64(x)
			s.of(s.id).send(s.at(minute, "b", x))
		case n == 4:
			now.limit = float64(x + 1)
			s.attribute("limit", fmt.Sprint(now.limit))
		case n == 5 && x == 0:
			s.failOver()
		}
		s.of(s.id).both(TimeEntry(epoch2026+minute*ruleMinute+second/2, epoch2026-hour))
		if states = append(states, now); minute%100 == 50 {
			s.resize(3-s.count, false)
		}
	}
	return states
}

func TestRulesAgreeWithANaiveEvaluator(t *testing.T) {
	t.Parallel()
	const minutes = 400
	s, specs := newRuleSite(t, current("t > 8", 0)), map[string]rules.Spec{}
	midnight := []rules.Offset{{0, -(epoch2026 / second % 86400)}}
	for condition := range naiveConditions {
		for variant := range 4 {
			spec := rules.Spec{Version: rules.CurrentVersion, Condition: condition, For: time.Duration(variant%2) * 2 * time.Minute}
			if variant >= 2 {
				spec.Schedule, spec.Offsets = "23:00-01:00, 02:00-05:00", midnight
			}
			name := fmt.Sprintf("%x-%d", condition, variant)
			specs[name] = spec
			s.all(rules.Request(map[string]string{name: compileRule(t, name, spec).Text}))
		}
	}
	states, raised := s.randomHistory(minutes), map[string][]string{}
	for _, a := range s.of(s.id).ruleAlerts() {
		closed := cmp.Or(a.Closed, epoch2026+minutes*ruleMinute)
		raised[a.Rule] = append(raised[a.Rule], fmt.Sprint((a.Opened-epoch2026)/ruleMinute, (closed-epoch2026)/ruleMinute))
	}
	for name, spec := range specs {
		want := naiveAlerts(minutes, int(spec.For/time.Minute), func(m int) bool {
			return naiveConditions[spec.Condition](states[m]) && (spec.Schedule == "" || m < 60 || 120 <= m && m < 300)
		})
		if len(want) == 0 || !slices.Equal(raised[name], want) {
			t.Errorf("%s for %v in %q raises\n%s, want\n%s", spec.Condition, spec.For, spec.Schedule, strings.Join(raised[name], ","), strings.Join(want, ","))
		}
	}
}
