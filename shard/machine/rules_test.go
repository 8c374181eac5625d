package machine

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/lifecycle"
	"github.com/sluice-iot/sluice/shard/query/devicescan"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const ruleMinute = 60 * second

func compileRule(tb tester, name string, spec rules.Spec) *rules.Rule {
	tb.Helper()
	spec.Severity = cmp.Or(spec.Severity, 80)
	r, err := rules.Compile(name, spec)
	if err != nil {
		tb.Fatal(err)
	}
	return r
}

// ruleMessage has readings by sensor name: numbers, Booleans, and strings as texts.
func ruleMessage(id string, at int64, pairs ...any) telemetry.Message {
	m := message(id, at)
	for pair := range slices.Chunk(pairs, 2) {
		r := telemetry.Reading{Sensor: pair[0].(string), Value: telemetry.FloatValue(1)}
		switch v := pair[1].(type) {
		case int:
			r.Value = telemetry.FloatValue(float64(v))
		case bool:
			if r.Value = (telemetry.Value{Kind: telemetry.KindBool}); v {
				r.Value.Mantissa = 1
			}
		case string:
			r.Sensor = telemetry.Key{Sensor: r.Sensor, IsText: true, Text: v}.String()
		}
		m.Readings = append(m.Readings, r)
	}
	return m
}

// ruleSite is one device and one rule. After each step, the shard continues from a snapshot.
type ruleSite struct {
	*world
	id string
}

func newRuleSite(t *testing.T, spec rules.Spec) *ruleSite {
	s := &ruleSite{&world{t: t, rnd: rand.New(rand.NewPCG(1, 34)), count: 1, shards: []*pair{newPair(t, 0)}}, moving()}
	s.set(spec)
	return s
}

func (s *ruleSite) set(spec rules.Spec) {
	s.all(rules.Request(map[string]string{"r": compileRule(s.t, "r", spec).Text}))
}

func (s *ruleSite) failOver() {
	p := s.of(s.id)
	p.restart()
	p.Machine, p.twin = p.twin, p.Machine
}

func (s *ruleSite) deliver(ms ...telemetry.Message) {
	s.of(s.id).send(ms...)
	s.failOver()
}

func (s *ruleSite) at(minute int64, pairs ...any) telemetry.Message {
	return ruleMessage(s.id, epoch2026+minute*ruleMinute, pairs...)
}

func (s *ruleSite) say(minute int64, pairs ...any) { s.deliver(s.at(minute, pairs...)) }

// tick is the leader's clock, one second after a minute. The leader has listened since another minute.
func (s *ruleSite) tick(minute, since int64) {
	now, p := epoch2026+minute*ruleMinute+second, s.of(s.id)
	for p.ruleState().Due(now, epoch2026+since*ruleMinute) {
		p.both(TimeEntry(now, epoch2026+since*ruleMinute))
		s.failOver()
	}
}

func (s *ruleSite) group(name string) {
	s.of(s.id).must((&attributes.Put{Received: epoch2026, Device: s.id, Attributes: []telemetry.Attribute{{Key: telemetry.FleetGroup, Value: name}}}).Request())
}

func (r *rig) ruleAlerts() []telemetry.Anomaly {
	list := r.listed(anomalies.Filter{To: math.MaxInt64, Limit: math.MaxInt32})
	slices.Reverse(list)
	return slices.DeleteFunc(list, func(a telemetry.Anomaly) bool { return !anomalies.IsRuleAlert(&a) })
}

// expect checks the anomalies, each as "OPENED-CLOSED DETAIL" in minutes.
func (s *ruleSite) expect(want ...string) {
	s.t.Helper()
	var got []string
	for _, a := range s.of(s.id).ruleAlerts() {
		closed := ""
		if a.Closed != 0 {
			closed = fmt.Sprint((a.Closed - epoch2026) / ruleMinute)
		}
		got = append(got, fmt.Sprintf("%d-%s %s", (a.Opened-epoch2026)/ruleMinute, closed, a.Detail))
	}
	if !slices.Equal(got, want) {
		s.t.Fatalf("anomalies are %q, want %q", got, want)
	}
}

// expectSent checks the commands of the device, and the transitions that receivers have heard of.
func (s *ruleSite) expectSent(wantCommands, wantEvents string) {
	s.t.Helper()
	p := s.of(s.id)
	answer, _ := p.Query(commandstate.Kind, (&commandstate.Selection{Device: s.id, Limit: 1000}).Question())
	list, err := commandstate.ReadCommands(answer)
	var names, events []string
	for _, c := range list {
		names = append(names, c.Name)
	}
	for _, e := range p.anomalies.Unconfirmed(p.next) {
		if anomalies.IsRuleAlert(&e.Anomaly) {
			events = append(events, e.Transition.String())
		}
	}
	if err != nil || strings.Join(names, " ") != wantCommands || strings.Join(events, " ") != wantEvents {
		s.t.Fatalf("commands are %q and events %q, want %q and %q: %v", names, events, wantCommands, wantEvents, err)
	}
}

func (r *rig) ruleStatus() (status map[string]rules.Status) {
	r.tb.Helper()
	answer, err := r.Query(rules.Kind, rules.StatusQuery())
	if err = cmp.Or(err, json.Unmarshal(answer, &status)); err != nil {
		r.tb.Fatal(err)
	}
	return status
}

func freezerRule() rules.Spec {
	return rules.Spec{
		Condition: "t > -15", Clear: "t < -17", For: 10 * time.Minute,
		OnOpen: &rules.Action{Command: "cool", Timeout: commandstate.TimeoutMax}, OnClear: &rules.Action{Command: "rest", Timeout: commandstate.TimeoutMax},
	}
}

func TestRuleScenarios(t *testing.T) {
	t.Parallel()
	const warm = "t is -12 (> -15)"
	for name, run := range map[string]func(*ruleSite){
		"duration and hysteresis": func(s *ruleSite) {
			s.say(0, "t", -14)
			s.say(9, "t", -15) // too short
			s.say(10, "t", -14)
			s.say(19, "t", -13)
			s.expect()
			s.say(20, "t", -12)
			s.say(21, "t", -16)
			s.say(22, "t", -14)
			s.expect("20- " + warm)
			if a := s.of(s.id).ruleAlerts()[0]; a.Cause != "health: r" || a.Sensor != "t" || a.Value != -12 || a.Expected != -15 || a.Severity != 80 {
				s.t.Errorf("the anomaly is %+v", a)
			}
			s.say(23, "t", -18)
			s.expect("20-23 " + warm)
			s.tick(23, 0)
			s.expectSent("cool rest", "opened closed")
		},
		"a silent device keeps its value": func(s *ruleSite) {
			s.say(0, "t", -12)
			s.tick(9, 0)
			s.tick(30, 30) // a new leader waits for buffered readings
			s.expect()
			s.tick(31, 30)
			s.tick(900, 30)
			s.expect("10- " + warm)
			s.expectSent("cool", "opened")
		},
		"older, bad and text values are ignored": func(s *ruleSite) {
			s.say(5, "t", -12)
			s.say(4, "t", -20)
			s.say(6, telemetry.Key{Sensor: "t", Status: telemetry.StatusBad}.String(), -20)
			s.say(7, "t", "unavailable")
			s.tick(15, 0)
			s.expect("15- " + warm)
		},
		"a backlog in one block": func(s *ruleSite) {
			s.deliver(s.at(0, "t", -12), s.at(11, "t", -20), s.at(12, "t", -12), s.at(22, "t", -12))
			s.expect("10-11 "+warm, "22- "+warm)
			s.tick(22, 0)
			s.expectSent("cool rest cool", "opened closed opened")
		},
		"stale readings notify, but do not act": func(s *ruleSite) {
			ms := []telemetry.Message{s.at(0, "t", -12), s.at(11, "t", -20)}
			ms[0].Received, ms[1].Received = epoch2026+5*hour, epoch2026+5*hour
			s.deliver(ms...)
			s.tick(301, 0)
			s.expectSent("", "opened closed")
			if status := s.of(s.id).ruleStatus()["r"]; status.ActionsFailed != 2 || !strings.Contains(status.Error, "late") {
				s.t.Errorf("the status is %+v", status)
			}
		},
		"imported history is quiet": func(s *ruleSite) {
			imported := func(minute int64, t int) {
				m := s.at(minute, "t", t)
				m.Backfill = telemetry.BackfillQuiet
				s.deliver(m)
			}
			imported(0, -12)
			s.tick(20, 0)
			s.expect()
			imported(10, -12)
			s.tick(20, 0)
			s.expect("10- " + warm)
			s.expectSent("", "")
			s.say(30, "t", -12)
			s.say(40, "t", -12)
			imported(41, -20)
			s.expect("10-30 "+warm, "40- "+warm)
			s.tick(41, 0)
			s.expectSent("cool", "opened")
		},
		"maintenance defers": func(s *ruleSite) {
			s.say(0, "t", -12)
			s.of(s.id).must(anomalies.Maintain(s.id, epoch2026+hour))
			s.say(20, "t", -12)
			s.tick(30, 0)
			s.expect()
			s.tick(60, 0)
			s.expect("10- " + warm)
		},
		"marking it normal silences it until the condition ends": func(s *ruleSite) {
			s.say(0, "t", -12)
			s.tick(10, 0)
			s.of(s.id).must(anomalies.Normal(s.of(s.id).ruleAlerts()[0].ID))
			s.say(30, "t", -12)
			s.say(31, "t", -20)
			s.say(32, "t", -12)
			s.tick(42, 0)
			s.expectSent("cool rest cool", "opened closed opened")
		},
		"a reading that crosses the timer still closes": func(s *ruleSite) {
			s.say(0, "t", -12)
			s.tick(10, 0)
			s.say(9, "t", -20)
			s.expect("10-10 " + warm)
		},
		"an edit keeps the anomaly, removal closes it": func(s *ruleSite) {
			s.say(0, "t", -12)
			s.tick(10, 0)
			spec := freezerRule()
			spec.Condition = "t > -14"
			s.set(spec)
			s.say(11, "t", -13)
			s.expect("10- " + warm)
			s.all(rules.Request(map[string]string{"r": ""}))
			s.tick(12, 0)
			s.expect("10-10 " + warm)
			s.expectSent("cool", "opened closed")
		},
		"an edit to another sensor closes it": func(s *ruleSite) {
			s.say(0, "t", -12)
			s.tick(10, 0)
			s.set(rules.Spec{Condition: "other > 1"})
			s.expect("10-10 " + warm)
		},
		"devices join and leave": func(s *ruleSite) {
			s.set(rules.Spec{Condition: "t > -15", Devices: `group = "freezers"`})
			s.say(0, "t", -12)
			s.expect()
			s.group("freezers")
			s.say(1, "t", -12)
			s.group("offices")
			s.tick(2, 0)
			s.expect("1-2 " + warm)
		},
		"suspension and deletion close without actions": func(s *ruleSite) {
			s.say(0, "t", -12)
			s.tick(10, 0)
			s.of(s.id).must((&lifecycle.Change{To: lifecycle.Suspended, Devices: []string{s.id}}).Request())
			s.say(11, "t", -12)
			s.tick(30, 0)
			s.expectSent("cool", "opened closed")
			s.of(s.id).must((&lifecycle.Change{To: lifecycle.Active, Devices: []string{s.id}}).Request())
			s.deliver(s.at(31, "t", -12), s.at(41, "t", -12))
			s.of(s.id).must(Delete([]string{s.id}, false))
			s.deliver(ruleMessage("successor", epoch2026+42*ruleMinute, "t", -20)) // it gets the same number
			s.tick(60, 0)
			s.expectSent("", "opened closed opened closed")
			if status := s.of(s.id).ruleStatus()["r"]; status.Firing+status.Pending != 0 || status.Actions != 1 {
				s.t.Errorf("the status is %+v", status)
			}
		},
		"progress and queued actions follow the device to another shard": func(s *ruleSite) {
			s.say(0, "t", -12)
			s.resize(2, false)
			s.say(10, "t", -12)
			s.resize(1, false)
			s.say(11, "t", -16)
			s.expect("10- " + warm)
			s.say(12, "t", -18)
			s.tick(12, 0)
			s.expect("10-12 " + warm)
			s.expectSent("cool rest", "closed") // the other shard delivers the opening
		},
		"Booleans, texts and a clear delay": func(s *ruleSite) {
			s.set(rules.Spec{Condition: `mode in ("run", "boost") and door = true`, ClearAfter: 5 * time.Minute})
			s.say(0, "door", true)
			s.say(1, "mode", "boost")
			s.say(2, "door", false)
			s.say(3, "door", true)
			s.say(4, "mode", "off")
			s.tick(8, 0)
			s.expect(`1- mode is "boost"`)
			s.tick(9, 0)
			s.expect(`1-9 mode is "boost"`)
		},
		"a shadow that refuses is reported": func(s *ruleSite) {
			s.set(rules.Spec{
				Condition: "t > 0",
				OnOpen:    &rules.Action{Desired: []byte(`{"a":"0123456789"}`), ShadowBytesMax: 40},
				OnClear:   &rules.Action{Desired: []byte(`{"b":"0123456789"}`), ShadowBytesMax: 40},
			})
			s.deliver(s.at(0, "t", 1), s.at(1, "t", 0))
			s.tick(1, 0)
			if status := s.of(s.id).ruleStatus()["r"]; status.Actions != 1 || status.ActionsFailed != 1 || !strings.Contains(status.Error, "size") {
				s.t.Errorf("the status is %+v", status)
			}
		},
	} {
		t.Run(name, func(t *testing.T) { run(newRuleSite(t, freezerRule())) })
	}
}

func TestRuleFloodIsNeverSilent(t *testing.T) {
	t.Parallel()
	const ruleCount, devices = 256, 200
	const beyond = ruleCount*devices - anomalies.RuleAlertsMax
	r, texts := newWatchRig(t), map[string]string{}
	for i := range ruleCount {
		texts[fmt.Sprint("r", i)] = compileRule(t, "r", rules.Spec{Condition: fmt.Sprint("t > ", i)}).Text
	}
	r.request(rules.Request(texts))
	say := func(minute int64, from, to, x int) {
		for i := from; i < to; i++ {
			r.block(ruleMessage(fmt.Sprint("d", i), epoch2026+minute*ruleMinute, "t", x))
		}
	}
	expect := func(firing, pending int, missed uint64) {
		t.Helper()
		var sum rules.Status
		for _, status := range r.ruleStatus() {
			sum.Add(&status)
		}
		if sum.Firing != firing || r.anomalies.CountOpen() != firing || sum.Pending != pending || sum.Full != (pending > 0) || sum.Missed != missed {
			t.Fatalf("the status is %+v with %d open, want %d firing, %d pending and %d missed", sum, r.anomalies.CountOpen(), firing, pending, missed)
		}
	}
	say(0, 0, devices, 1000)
	expect(anomalies.RuleAlertsMax, beyond, 0)
	if n := len(r.anomalies.Unconfirmed(r.next)); n != anomalies.RuleAlertsMax {
		t.Errorf("a new leader would deliver %d events, want %d", n, anomalies.RuleAlertsMax)
	}
	say(1, devices-1, devices, -1)
	expect(anomalies.RuleAlertsMax, beyond-ruleCount, ruleCount)
	say(1, 0, 10, -1)
	r.entry(FlushedEntry(telemetry.LaneLive, r.next, telemetry.Gap{}))
	r.entry(TimeEntry(epoch2026+2*ruleMinute, epoch2026))
	expect((devices-11)*ruleCount, 0, ruleCount)
}

func randomCondition(rnd *rand.Rand, depth int) string {
	switch n := rnd.IntN(7); {
	case n == 0 && depth < 2:
		return "not (" + randomCondition(rnd, depth+1) + ")"
	case n < 3 && depth < 2:
		return "(" + randomCondition(rnd, depth+1) + []string{" and ", " or "}[n%2] + randomCondition(rnd, depth+1) + ")"
	case n == 3:
		return fmt.Sprintf(`c %s "%d"`, []string{"=", "!=", "like"}[rnd.IntN(3)], rnd.IntN(2))
	}
	return fmt.Sprintf("%c %s %d", 'a'+rnd.IntN(3), []string{"=", "!=", "<", "<=", ">", ">="}[rnd.IntN(6)], rnd.IntN(8))
}

func randomRule(rnd *rand.Rand) rules.Spec {
	spec := rules.Spec{Condition: randomCondition(rnd, 0), For: time.Duration(rnd.IntN(3)) * 2 * time.Minute, ClearAfter: time.Duration(rnd.IntN(2)) * 3 * time.Minute}
	if rnd.IntN(3) == 0 {
		spec.Clear = randomCondition(rnd, 1)
	}
	return spec
}

// extendRule adds the forms of the current version to half of the rules.
func extendRule(rnd *rand.Rand, spec rules.Spec) rules.Spec {
	forms := []string{"a > attributes.site * 4", "a - b > 1", "bit(c, 1)", "change(a, 5m) > 2", "coalesce(a, 0) < 2", "b = c", "attributes.other = 1", "battery < 3"}
	if rnd.IntN(2) == 0 {
		spec.Version = rules.CurrentVersion
		spec.Condition += []string{" and ", " or "}[rnd.IntN(2)] + forms[rnd.IntN(len(forms))]
		spec.Schedule = []string{"", "", "01:00-03:00, 04:00-09:00, 12:00-17:00, 18:00-23:00"}[rnd.IntN(3)]
	}
	return spec
}

// disturb gives some messages tags, bad values, batteries or wrong clocks.
func disturb(rnd *rand.Rand, m *telemetry.Message) {
	switch r := &m.Readings[0]; rnd.IntN(20) {
	case 0, 1, 2:
		if m.Device == "d0" {
			r.Sensor += fmt.Sprintf("{n=%d}", rnd.IntN(2))
		}
	case 3:
		r.Sensor = telemetry.Key{Sensor: r.Sensor, Status: telemetry.StatusBad}.String()
	case 4:
		r.Sensor = "batt"
	case 5:
		m.Time += rnd.Int64N(30 * ruleMinute)
	}
}

func randomRuleMessage(rnd *rand.Rand, id string, at int64) telemetry.Message {
	pairs := []any{string(rune('a' + rnd.IntN(2))), rnd.IntN(8)}
	switch rnd.IntN(6) {
	case 0:
		pairs = append(pairs, "c", rnd.IntN(8))
	case 1:
		pairs = append(pairs, "c", fmt.Sprint(rnd.IntN(2)))
	}
	return ruleMessage(id, at, pairs...)
}

// One replica evaluates only what its cache demands. The other one evaluates every rule for every entry.
func TestRuleCacheChangesNothing(t *testing.T) {
	t.Parallel()
	rnd, p, now := rand.New(rand.NewPCG(34, 1)), newPair(t, 0), epoch2026
	for step := range 4000 {
		now += rnd.Int64N(ruleMinute)
		id := fmt.Sprint("d", rnd.IntN(3))
		switch n := rnd.IntN(200); {
		case step < 12 || n == 0 || step > 3000 && n < 10:
			spec := extendRule(rnd, randomRule(rnd))
			spec.Devices = []string{"", `attributes.site = "1"`}[rnd.IntN(2)]
			if spec.Version == 0 { // for exact tracks
				spec.OnOpen = &rules.Action{Command: "on", Timeout: time.Minute}
				spec.OnClear = &rules.Action{Command: "off", Timeout: time.Minute}
			}
			p.must(rules.Request(map[string]string{fmt.Sprint("r", rnd.IntN(12)): compileRule(t, "r", spec).Text}))
		case n < 15:
			p.both(TimeEntry(now, epoch2026))
		case n < 17:
			p.both(device.Stamp(anomalies.Maintain(id, now+5*ruleMinute), now))
		case n < 21:
			p.both(device.Stamp((&lifecycle.Change{To: []lifecycle.Stage{lifecycle.Active, lifecycle.Suspended}[n/20], Devices: []string{id}}).Request(), now))
		case n < 24:
			p.both(device.Stamp(DeleteRange(&telemetry.RangeDeletion{Device: id, Sensor: "a", From: now - 5*ruleMinute, To: now}, nil), now))
		case n == 24:
			p.restart()
		default:
			var ms []telemetry.Message
			for range 1 + rnd.IntN(2) {
				m := randomRuleMessage(rnd, id, now-rnd.Int64N(3*ruleMinute))
				disturb(rnd, &m)
				if m.Received = now; rnd.IntN(15) == 0 {
					m.Backfill = telemetry.BackfillQuiet
				}
				if rnd.IntN(4) == 0 {
					m.Attributes = []telemetry.Attribute{{Key: []string{"site", "other"}[rnd.IntN(2)], Value: fmt.Sprint(rnd.IntN(2))}}
					m.Readings = m.Readings[:rnd.IntN(2)]
				}
				ms = append(ms, m)
			}
			for dev := range p.twin.devices.Devices.Len() {
				p.twin.ruleState().Reset(dev)
			}
			p.send(ms...)
		}
	}
	if p.restart(); len(p.ruleAlerts()) < 500 {
		t.Errorf("only %d anomalies were compared", len(p.ruleAlerts()))
	}
}

func TestRuleReplayFindsWhatTheShardRaised(t *testing.T) {
	t.Parallel()
	rnd, r, now := rand.New(rand.NewPCG(34, 2)), newFleetRig(t), epoch2026
	var all []*rules.Rule
	for i := range 60 {
		all = append(all, compileRule(t, fmt.Sprint("r", i), extendRule(rnd, randomRule(rnd))))
		r.request(rules.Request(map[string]string{all[i].Name: all[i].Text}))
	}
	var points []store.Point
	for range 200 {
		now += (1 + rnd.Int64N(3)) * 47 * second
		for r.ruleState().Due(now-1, epoch2026) {
			r.entry(TimeEntry(now-1, epoch2026))
		}
		m := randomRuleMessage(rnd, "d", now)
		for _, x := range m.Readings {
			p, key := store.Point{Time: now, Sensor: x.Sensor, Value: x.Value.Float64()}, telemetry.ParseKey(x.Sensor)
			if number, ok := telemetry.NumberIn(key.Text); ok && slices.ContainsFunc(points, func(p store.Point) bool { return p.Sensor == key.Sensor }) {
				p.Sensor, p.Value = key.Sensor, number.Float64() // the series keeps its type
			}
			points = append(points, p)
		}
		r.block(m)
	}
	now += hour
	for r.ruleState().Due(now, epoch2026) {
		r.entry(TimeEntry(now, epoch2026))
	}
	raised := map[string][]string{}
	for _, a := range r.ruleAlerts() {
		raised[anomalies.RuleOf(&a)] = append(raised[anomalies.RuleOf(&a)], fmt.Sprint(a.Opened, a.Closed, a.Detail))
	}
	read := func(_ context.Context, q store.Query) ([]store.Point, error) {
		return slices.DeleteFunc(slices.Clone(points), func(p store.Point) bool {
			return telemetry.SensorOf(p.Sensor) != q.Sensor || p.Time < q.From || p.Time >= q.To
		}), nil
	}
	for _, rule := range all {
		var found []string
		_, err := rule.Replay(t.Context(), devicescan.Source(read), []string{"d"}, epoch2026, now, func(a rules.Alert) { found = append(found, fmt.Sprint(a.Opened, a.Closed, a.Detail())) })
		if err != nil || !slices.Equal(found, raised[rule.Name]) {
			t.Errorf("%s: the replay finds %v, the shard raised %v: %v", rule.Text, found, raised[rule.Name], err)
		}
	}
	if len(raised) < len(all)/2 {
		t.Errorf("only %d rules have fired", len(raised))
	}
}
