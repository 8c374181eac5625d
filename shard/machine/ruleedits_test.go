package machine

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/features/apply/ownership"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestRenamedRuleKeepsItsState(t *testing.T) {
	t.Parallel()
	run := func(names ...string) (ids []string) {
		spec := current("t > 8", 0)
		s := newRuleSite(t, spec)
		s.all(rules.Request(map[string]string{"m": compileRule(t, "m", rules.Spec{Condition: "t > 0", For: rules.DurationMax}).Text}))
		s.say(0, "t", 9)
		opened := s.of(s.id).ruleAlerts()[0]
		s.of(s.id).must(anomalies.Acknowledge(opened.ID, "ann"))
		spec.Origin = "r"
		for _, name := range names {
			s.all(rules.Request(map[string]string{name: compileRule(t, name, spec).Text}))
			s.failOver()
		}
		s.resize(2, false)
		s.say(1, "t", 10)
		s.say(2, "t", 1)
		s.tick(2, 0)
		s.expect("0-2 t is 9 (> 8)")
		if a := s.of(s.id).ruleAlerts()[0]; a.ID != opened.ID || a.AckedBy != "ann" || a.Rule != names[len(names)-1] || a.EndReason != "" {
			t.Errorf("after the names %v, the alert is %+v", names, a)
		}
		answer, _ := s.of(s.id).Query(commandstate.Kind, (&commandstate.Selection{Device: s.id, Limit: 10}).Question())
		list, _ := commandstate.ReadCommands(answer)
		for _, c := range list {
			ids = append(ids, c.ID)
		}
		return ids
	}
	if got, want := run("z", "a"), run("r"); len(want) != 2 || !slices.Equal(got, want) {
		t.Errorf("the commands are %v with renames, and %v without", got, want)
	}
}

func TestAlertsSayWhichChangeClosedThem(t *testing.T) {
	t.Parallel()
	narrowed := current("t > 8", 0)
	narrowed.Devices = `id = "other"`
	for want, text := range map[telemetry.EndReason]string{
		telemetry.EndRuleDeleted: "",
		telemetry.EndRuleChanged: compileRule(t, "r", current("t > 20", 0)).Text,
		telemetry.EndUnselected:  compileRule(t, "r", narrowed).Text,
	} {
		s := newRuleSite(t, current("t > 8", 0))
		s.say(0, "t", 9)
		s.all(rules.Request(map[string]string{"r": text}))
		s.failOver()
		if a := s.of(s.id).ruleAlerts()[0]; a.Closed == 0 || a.EndReason != want {
			t.Errorf("the alert is %+v, want the end %s", a, want)
		}
	}
}

// siteFleet has one message for each device. The reading v and the site are its number modulo 300.
func siteFleet(devices int) (messages []telemetry.Message) {
	for i := range devices {
		m := ruleMessage(fmt.Sprint("d", i), epoch2026, "v", i%300)
		m.Attributes = []telemetry.Attribute{{Key: "site", Value: fmt.Sprint("s", i%300)}}
		messages = append(messages, m)
	}
	return messages
}

func TestNewRuleReachesALargeShardOverSeveralEntries(t *testing.T) {
	t.Parallel()
	for _, shards := range []uint32{1, 2} {
		s := newRuleSite(t, current("v > 1000", 0))
		for batch := range slices.Chunk(siteFleet(3600), 400) {
			s.shards[0].send(batch...)
		}
		s.set(rules.Spec{Version: rules.CurrentVersion, Condition: "v >= 299"})
		if status := s.shards[0].ruleStatus()["r"]; status.Unswept == 0 || status.Firing == 0 || status.Firing == 12 {
			t.Fatalf("after the edit, the status is %+v, want a part of the devices", status)
		}
		s.failOver()
		if shards > 1 {
			s.resize(shards, false)
		}
		firing := 0
		for _, p := range s.shards {
			for p.ruleState().Due(epoch2026+second, 0) {
				p.both(TimeEntry(epoch2026+second, 0))
			}
			firing += p.ruleStatus()["r"].Firing
		}
		if firing != 12 {
			t.Errorf("%d shards: %d devices fire, want 12", shards, firing)
		}
	}
}

func TestReviewPredictsWhatAnEditDoes(t *testing.T) {
	t.Parallel()
	spec := current("v < 100", 0)
	spec.Devices = `attributes.site like "s*0"`
	s := newRuleSite(t, spec)
	s.deliver(siteFleet(300)...)
	s.tick(0, 0)
	spec.Condition = "v >= 50"
	spec.Devices = `attributes.site in ("s10", "s20", "s60", "s61", "s200", "s201", "s7")`
	q := rules.ReviewQuery{Now: epoch2026, Changes: []rules.Change{{Installed: "r", Name: "r", Text: compileRule(t, "r", spec).Text}}}
	var review rules.Review
	answer, err := s.shards[0].Query(rules.Kind, q.Encode())
	if err = cmp.Or(err, json.Unmarshal(answer, &review)); err != nil {
		t.Fatal(err)
	}
	if o := review.Outcomes[0]; o.Added.Count != 3 || o.Opened.Count != 3 || o.Closed.Count != 9 || o.Cleared.Count != 2 || o.Survey.Selected != 7 {
		t.Errorf("the review is %+v", o)
	}
	s.set(spec)
	s.tick(1, 0)
	if status := s.shards[0].ruleStatus()["r"]; status.Firing != 10-9+3 || status.Actions != 10+3+2 {
		t.Errorf("the status is %+v, which differs from the review", status)
	}
}

func TestMembershipClaimsFollowTheirDevice(t *testing.T) {
	t.Parallel()
	s := newRuleSite(t, current("t > 8", 0))
	holder := ownership.Holder{Group: "pumps", Owner: "water"}
	expect := func(want string) {
		t.Helper()
		s.failOver()
		if got, err := s.of(s.id).Query(ownership.Kind, ownership.DevicesQuery(holder, "")); string(got) != want {
			t.Errorf("the claims are %s, want %s: %v", got, want, err)
		}
	}
	s.say(0, "t", 1)
	s.all(ownership.Request(holder, []string{s.id}, true))
	s.resize(2, false)
	expect(fmt.Sprintf("[%q]", s.id))
	s.of(s.id).must(Delete([]string{s.id}, false))
	expect("null")
}
