package policy

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth"
)

func TestPatternsCoverTopicsAndFilters(t *testing.T) {
	for _, c := range []struct {
		pattern, name string
		want          bool
	}{
		{"a/b", "a/b", true},
		{"a/b", "a/bc", false},
		{"a/+", "a/b", true},
		{"a/+", "a/", true},
		{"a/+", "a/b/c", false},
		{"a/+", "a/+", true},
		{"a/+", "a/#", false},
		{"a/+/c", "a/+/c", true},
		{"a/b/c", "a/+/c", false},
		{"a/#", "a", true},
		{"a/#", "a/#", true},
		{"a/#", "a/+/c", true},
		{"a/#", "ab", false},
		{"a/#", "#", false},
		{"a/#", "+/b", false},
		{"#", "a/b", true},
		{"#", "$SYS/x", false},
		{"+/x", "$SYS/x", false},
		{"*", "$SYS/x", true},
		{"$SYS/#", "$SYS/x/y", true},
		{"a/*", "a/b/c", true},
		{"a/*", "a/#", true},
		{"a/*/c", "a/x/y/c", true},
		{"a/*/c", "a/x/y/d", false},
		{"*/+/c", "a/b/x/c", true},
		{"dev-*/t", "dev-1/t", true},
		{"dev-*/t", "+/t", false},
		{"a?c", "abc", true},
		{"a?c", "aéc", true},
		{"a/?", "a/+", false},
		{"a/?", "a/#", false},
		{"*a*b*", "xxaxxbxx", true},
		{"*a*b", "xxbxxa", false},
	} {
		if got := match(c.pattern, c.name, true); got != c.want {
			t.Errorf("%s covers %s: %v, want %v", c.pattern, c.name, got, c.want)
		}
	}
}

// FuzzACoveredFilterHasOnlyCoveredTopics: whoever subscribes gets nothing that he may not. A filter's # also stands for the level
// before it, which deliveries are asked for.
func FuzzACoveredFilterHasOnlyCoveredTopics(f *testing.F) {
	f.Add("a/*/c", "a/+/c", "a/x/c")
	f.Add("+/?", "+/+", "a/bb")
	f.Add("a*/#", "ab/#", "ab/c/d")
	f.Fuzz(func(t *testing.T, pattern, filter, topic string) {
		if checkTopic(pattern) != nil || strings.Contains(pattern, "$") || strings.ContainsAny(filter, "*?$") || checkTopic(filter) != nil ||
			topic == "" || strings.ContainsAny(topic, "+#*?$") || strings.HasSuffix(filter, "/#") && topic == strings.TrimSuffix(filter, "/#") {
			return
		}
		if match(pattern, filter, true) && match(filter, topic, true) && !match(pattern, topic, true) {
			t.Errorf("%s grants the filter %s, and not its topic %s", pattern, filter, topic)
		}
	})
}

func TestMistakesAreNamedWithTheirLine(t *testing.T) {
	for text, want := range map[string]string{
		"":                   "0 YAML documents",
		"rules: [":           "quotes",
		"dryrun: true":       "line 1: unknown field dryrun, the closest match is dry_run",
		"dry_run: maybe":     "line 1: dry_run must be true, false or auto",
		"rules: {a: b}":      "line 1: rules must be a list",
		"rules:\n  - topics": "line 2: want a mapping",
		"rules:\n  - allow: publish\n    topic: a":                                 "line 3: unknown field topic, the closest match is topics",
		"rules:\n  - allow: publsh\n    topics: a":                                 "line 2: unknown action publsh, the closest match is publish",
		"rules:\n  - allow: publish\n    topics: [a, a/#/b]":                       "line 3: topic a/#/b never matches",
		"rules:\n  - allow: publish\n    topics: a+":                               "line 3: topic a+ never matches",
		"rules:\n  - allow: subscribe\n    topics: $share/g/a":                     "line 3: topic $share/g/a never matches",
		"rules:\n  - allow: publish\n    topics: a/${thing}":                       "line 3: unknown variable thing",
		"rules:\n  - allow: publish\n    topics: a/${device":                       "without }",
		"rules:\n  - allow: publish\n    topics: a/${attributes.site}":             "only operators can set",
		"rules:\n  - allow: publish\n    topics: a\n    for: {site: x}":            "line 4: unknown variable site",
		"rules:\n  - allow: publish\n    topics: a\n    for: {address: office}":    "line 4: invalid address \"office\"",
		"rules:\n  - allow: publish\n    deny: publish\n    topics: a":             "line 2: a rule must have either allow or deny",
		"rules:\n  - allow: connect":                                               "line 2: connect and clients must be used together",
		"rules:\n  - allow: publish\n    clients: a":                               "line 2: connect and clients must be used together",
		"rules:\n  - allow: publish":                                               "line 2: topics must be used together with",
		"rules:\n  - allow: []\n    topics: a":                                     "line 2: the list is empty",
		"rules:\n  - allow: publish\n    topics:":                                  "line 3: topics has no value",
		"rules: " + strings.Repeat("[", 60_000):                                    "nested too deep",
		strings.Repeat("#", TextBytesMax+1):                                        "the limit is",
		"rules:\n  - allow: publish\n    topics: a+\n  - deny: all\n    topics: a": "line 4: unknown action all",
	} {
		if err := Check(map[string]string{"p": text}, "p"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.80q: %v, want %q", text, err, want)
		}
	}
}

const site = `
rules:
  - allow: [publish, subscribe]
    topics: ["tele/${device}/#", "site/${fleet.site}/#"]
  - for: {identity: dashboard}
    allow: [connect, subscribe]
    clients: dashboard-*
    topics: [devices/#, $SYS/#]
  - for: {fleet.group: gateways}
    allow: publish
    topics: ["gateways/${device}/telemetry", "devices/${fleet.devices}/telemetry"]
  - deny: [publish, subscribe]
    topics: ["devices/+/secret", "vault/${client}/#"]
  - for: {address: 10.1.0.0/16}
    allow: [publish, retain]
    topics: ["local", "vault/#"]
`

func subject(identity, client string, fleet map[string]string) *Subject {
	c, _, _ := Question(identity, client, "", "connect", "")
	return &Subject{Client: c, Fleet: fleet}
}

func TestRulesDecide(t *testing.T) {
	s, err := Compile(map[string]string{"site": site})
	if err != nil {
		t.Fatal(err)
	}
	device, dashboard := subject("pump-7", "", map[string]string{"fleet.site": "h1"}), subject("dashboard", "dashboard-3", nil)
	gateway := subject("gw-1", "", map[string]string{"fleet.group": "hall-1, gateways", "fleet.devices": "m1,m2"})
	local := subject("pump-7", "", nil)
	local.Address = netip.MustParseAddr("10.1.2.3")
	thief := subject("eve", "a/b", map[string]string{"fleet.site": "+"})
	thief.Address = local.Address
	for _, c := range []struct {
		who    *Subject
		action auth.Action
		name   string
		by     string // "" is nobody
	}{
		{device, auth.Connect, "pump-7", "built-in rule"},
		{device, auth.Connect, "pump-8", ""},
		{device, auth.Publish, "devices/pump-7/telemetry", "built-in rule"},
		{device, auth.Retain, "devices/pump-7/status", "built-in rule"},
		{device, auth.Publish, "devices/pump-8/telemetry", ""},
		{device, auth.Publish, "gateways/pump-7/telemetry", ""},
		{device, auth.Publish, "devices/pump-7/secret", "site, line 12"},
		{device, auth.Subscribe, "devices/pump-7/#", "built-in rule"},
		{device, auth.Receive, "devices/pump-7/secret", "site, line 12"},
		{device, auth.Subscribe, "devices/+/commands", ""},
		{device, auth.Subscribe, "#", ""},
		{device, auth.Publish, "tele/pump-7/STATE", "site, line 3"},
		{device, auth.Retain, "tele/pump-7/STATE", ""},
		{device, auth.Publish, "site/h1/x", "site, line 3"},
		{device, auth.Publish, "site/h2/x", ""},
		{device, auth.Publish, "local", ""},
		{local, auth.Publish, "local", "site, line 14"},
		{local, auth.Publish, "site//x", ""},
		{dashboard, auth.Connect, "dashboard-3", "site, line 5"},
		{dashboard, auth.Subscribe, "devices/#", "site, line 5"},
		{dashboard, auth.Receive, "devices/pump-7/telemetry", "site, line 5"},
		{dashboard, auth.Receive, "devices/pump-7/secret", "site, line 12"},
		{gateway, auth.Publish, "devices/m2/telemetry", "site, line 9"},
		{gateway, auth.Publish, "devices/m3/telemetry", ""},
		{gateway, auth.Publish, "devices/m1,m2/telemetry", ""},
		{thief, auth.Publish, "site/h1/x", ""},
		{thief, auth.Subscribe, "site/+/#", ""},
		{thief, auth.Publish, "vault/a/b/x", "site, line 12"}, // no client id gets around a deny
		{thief, auth.Publish, "vault", "site, line 14"},
		{subject("", "pump-7", nil), auth.Publish, "devices/pump-7/telemetry", ""},
		{subject("", "pump-7", nil), auth.Connect, "pump-7", ""},
		{subject("spiffe://a/b", "", nil), auth.Connect, "spiffe://a/b", "built-in rule"},
		{subject("*", "", nil), auth.Connect, "pump-7", ""},
	} {
		v := judge(s.grants(c.who), c.action, c.name)
		got := ""
		if v.now != nil {
			got = v.now.String()
		}
		if got != c.by {
			t.Errorf("%s %s %s: decided by %q, want %q", c.who.Identity, c.action, c.name, got, c.by)
		}
		who := *c.who
		if c.action == auth.Connect {
			who.ID = c.name
		}
		if x := s.Explain(&who, c.action, c.name); x.Allowed != allows(v.now) || !strings.Contains(x.Reason, c.by) || (v.now == nil) != (x.Missing != "") {
			t.Errorf("%s %s %s: explained as %+v", c.who.Identity, c.action, c.name, x)
		}
	}
}

// TestTheMissingRuleHelps: what a refusal names is the rule that the operator can add as it stands.
func TestTheMissingRuleHelps(t *testing.T) {
	for _, c := range []struct {
		action auth.Action
		id     string
		name   string
	}{
		{auth.Publish, "", "x/pump-7/y"}, {auth.Retain, "", "x"}, {auth.Subscribe, "", "x/+/#"}, {auth.Receive, "", "x"}, {auth.Connect, "fw-pump-7", ""},
	} {
		who := subject("pump-7", c.id, nil)
		x := explain(t, "rules: []", who, c.action, c.name)
		if x.Allowed || x.Missing == "" {
			t.Fatalf("%s %s: %+v", c.action, c.name, x)
		}
		if x = explain(t, "rules:\n  - "+x.Missing, who, c.action, c.name); !x.Allowed {
			t.Errorf("%s %s: the missing rule does not help: %+v", c.action, c.name, x)
		}
	}
	x := explain(t, site, subject("pump-7", "", nil), auth.Publish, "site/h1/x")
	if len(x.Near) != 1 || !strings.Contains(x.Near[0], "site, line 3") || !strings.Contains(x.Near[0], "${fleet.site} has no value") {
		t.Errorf("a variable without a value is not named: %+v", x)
	}
	x = explain(t, site, subject("pump-7", "", map[string]string{"fleet.group": "pumps"}), auth.Publish, "gateways/pump-7/telemetry")
	if len(x.Near) != 1 || !strings.Contains(x.Near[0], "requires fleet.group gateways, and the client has pumps") {
		t.Errorf("a condition is not named: %+v", x)
	}
}

func explain(t *testing.T, text string, who *Subject, a auth.Action, name string) rbac.Explanation {
	t.Helper()
	s, err := Compile(map[string]string{"site": text})
	if err != nil {
		t.Fatal(err)
	}
	return s.Explain(who, a, name)
}

func TestADocumentThatRunsDryDecidesNothing(t *testing.T) {
	who := subject("pump-7", "", nil)
	x := explain(t, "dry_run: true", who, auth.Publish, "a")
	if !x.Allowed || x.DryRun == "" || x.Missing == "" {
		t.Errorf("alone: %+v", x)
	}
	s, err := Compile(map[string]string{"a": "rules:\n  - {allow: publish, topics: a/#}", "b": "dry_run: true\nrules:\n  - {deny: publish, topics: a/b}\n  - {allow: publish, topics: c}"})
	if err != nil {
		t.Fatal(err)
	}
	for topic, want := range map[string][2]bool{"a/a": {true, false}, "a/b": {true, true}, "c": {false, true}, "d": {false, false}} {
		if x := s.Explain(who, auth.Publish, topic); x.Allowed != want[0] || (x.DryRun != "") != want[1] {
			t.Errorf("%s: %+v, want allowed and otherwise %v", topic, x, want)
		}
	}
}

// TestOwnTopicsOfAWS: what a device of AWS IoT Core needs of reserved topics is its own without a rule.
func TestOwnTopicsOfAWS(t *testing.T) {
	for _, k := range []struct {
		action auth.Action
		topic  string
		want   bool
	}{
		{auth.Publish, "$aws/things/lamp/shadow/update", true}, {auth.Subscribe, "$aws/things/lamp/shadow/+/accepted", true},
		{auth.Receive, "$aws/things/lamp/jobs/notify", true}, {auth.Publish, "$aws/rules/store/tele/lamp", true},
		{auth.Publish, "$aws/things/other/shadow/update", false}, {auth.Subscribe, "$aws/things/+/jobs/notify", false},
		{auth.Subscribe, "$aws/events/#", false}, {auth.Publish, "$aws/certificates/create/json", false},
	} {
		if x := explain(t, "rules: []", subject("lamp", "lamp", nil), k.action, k.topic); x.Allowed != k.want {
			t.Errorf("%s %s: %+v, want %v", k.action, k.topic, x, k.want)
		}
	}
	if x := explain(t, "rules: []", subject("", "lamp", nil), auth.Publish, "$aws/rules/store/x"); x.Allowed {
		t.Errorf("somebody who is no device: %+v", x)
	}
}

func TestAutoDryRunIsInForceWithAnyOtherDocument(t *testing.T) {
	const imported = "dry_run: auto\nrules:\n  - {allow: publish, topics: a/#}\n  - {deny: publish, topics: a/b}"
	for other, want := range map[string][3]bool{"dry_run: true": {true, true, true}, "dry_run: auto": {true, true, true}, "rules: []": {true, false, false}} {
		s, err := Compile(map[string]string{"imported": imported, "other": other})
		if err != nil {
			t.Fatal(err)
		}
		for i, topic := range []string{"a/a", "a/b", "c"} {
			if x := s.Explain(&Subject{}, auth.Publish, topic); x.Allowed != want[i] {
				t.Errorf("beside %q, %s: %+v, want allowed %v", other, topic, x, want[i])
			}
		}
	}
}
