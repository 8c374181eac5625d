package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// moreSettings completes examples/settings. SERVER is an address at which no broker answers.
const moreSettings = `
kind: retention
spec:
  rules: [{keep: 720h}, {group: freezers, keep: forever}]
---
kind: device-tags
spec: {tags: [truck]}
---
kind: sink
name: lake
spec: {type: kafka, servers: ["SERVER"], topic: readings, sasl: plain, user: 1234, password: {env: LAKE_PASSWORD}}
---
kind: source
name: plant
spec: {type: nats, servers: ["SERVER"], stream: PLANT, from: now}
---
kind: rule
name: 007
spec: {condition: level < 1, for: 60s, on_open: {command: fill, payload: {z: "a<b", a: 12345678901234567890}}}
`

// operatorAt runs commands against a node, with a standard input and extra environment variables.
type operatorAt struct {
	t    *testing.T
	node *devcluster.Node
	env  []string
}

func (o operatorAt) run(code int, input, args string, want ...string) string {
	o.t.Helper()
	cmd := testcluster.Command(o.t, strings.Fields(args)...)
	cmd.Env, cmd.Stdin = append(append(os.Environ(), o.env...), "SLUICE_API="+o.node.URL(), "SLUICE_API_CA="+o.node.CA), strings.NewReader(input)
	out, _ := cmd.CombinedOutput()
	if cmd.ExitCode() != code || strings.Contains(string(out), "s3cret") {
		o.t.Errorf("sluice %s: exit code %d, want %d and no secret:\n%s", args, cmd.ExitCode(), code, out)
	}
	wants(o.t, "sluice "+args+"\n"+input, string(out), want...)
	return string(out)
}

func TestApplySettings(t *testing.T) { testcluster.Simulate(t, testApplySettings) }

func testApplySettings(t *testing.T) {
	paths := make(chan string, 100)
	hook := testenv.NewServer(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { paths <- r.URL.Path }))
	more := strings.ReplaceAll(moreSettings, "SERVER", hook.Listener.Addr().String())
	nodes := testcluster.Start(t, withShards(3)).Nodes()
	o := operatorAt{t, nodes[0], []string{"ON_CALL_URL=" + hook.URL + "/s3cret", "LAKE_PASSWORD=s3cret"}}
	bare := operatorAt{t, nodes[1], nil}
	const apply = "apply -f ../examples/settings -f -"

	bare.run(0, more, "settings validate -f ../examples/settings -f -", "valid settings: 13")
	o.run(0, more, apply+" --dry-run", "13 to change", "+  condition: temperature > -15", "requires --confirm", "unknown devices are created: 2")
	o.run(1, more, apply, "permanently deletes")
	bare.run(1, more, apply, "alerts.yaml:21: receiver on-call: the environment variable ON_CALL_URL is not set")
	testInvalidSettings(o)
	if out := o.run(0, "", "settings export") + o.run(0, "", "device list --json"); out != "" || strings.Contains(o.run(0, "", "feed consumers"), "lake") {
		t.Fatalf("dry runs and invalid files have changed the cluster:\n%s", out)
	}

	o.run(0, more, apply+" --confirm", "13 changed")
	o.run(0, "", "feed consumers", "sink:lake")
	o.run(0, "", "mapping show meters", "# One number per message.\nrules:\n")
	o.run(0, "", "rule set low battery<5")
	o.run(0, "", "mapping set --ready tasmota,ttn")
	o.run(0, more, apply+" --check", "0 to change, 13 unchanged")
	dir := filepath.Join(t.TempDir(), "export")
	bare.run(0, "", "settings export -o "+dir)
	bare.run(0, "", "apply --prune-kinds all -f "+dir, "0 changed, 16 unchanged", "the stored secret is kept")
	exported := bare.run(0, "", "settings export", "env: SINK_LAKE_PASSWORD", "12345678901234567890", `name: "007"`)
	bare.run(1, strings.Replace(exported, "topic: readings", "topic: other", 1), "apply -f -", "SINK_LAKE_PASSWORD is not set")
	testSettingsOnAnotherCluster(t, exported, hook.URL)

	sinks, _ := clientOf(t, nodes[0]).Connectors(t.Context(), v1.ConnectorSink)
	o.env = append(o.env, "ON_CALL_URL="+hook.URL+"/s3cret2")
	o.run(0, more, apply, "changed secrets: url", "1 changed")
	if o.run(0, "", "notify test on-call"); len(paths) == 0 || <-paths != "/s3cret2" {
		t.Error("the receiver does not use its new secret")
	}
	if after, err := clientOf(t, nodes[0]).Connectors(t.Context(), v1.ConnectorSink); err != nil || after[0].Updated != sinks[0].Updated {
		t.Errorf("the unchanged sink was restarted: %v, %v", after, err)
	}

	if err := nodes[2].Kill(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the cluster has leaders", func() bool { _, _, code := try(t, "settings", "list", "--api", nodes[0].URL()); return code == 0 })
	testChangesTogether(o)
	o.run(1, "# empty\n", "apply -f - --prune-kinds all", "no settings found")
	o.run(0, "{kind: rule, name: only, spec: {condition: t > 1}}", "apply -f - --prune-kinds all --confirm", "delete sink lake", "delete group freezers")
	if out := bare.run(0, "", "settings list", "only"); strings.Count(out, "\n") != 2 || strings.Contains(o.run(0, "", "feed consumers"), "lake") {
		t.Errorf("after pruning:\n%s", out)
	}
}

func testInvalidSettings(o operatorAt) {
	for text, want := range map[string]string{
		"kind: rule\nname: r\nspec:\n  condition: t > 1\n  devices: ''":                          "-:5: rule r: spec.devices is empty",
		"kind: retention\nspec:\n  rules:\n    - {group: '', keep: 1d}":                          "-:4: retention default: spec.rules.0.group is empty",
		"kind: receiver\nname: r\nspec:\n  type: slack\n  match: {rules: []}":                    "-:5: receiver r: spec.match.rules is empty",
		"kind: rules\nname: r\nspec: {}":                                                         "-:1: rules r: unknown kind",
		"kind: rule\nname: r\nspec:\n  condition: t > 1\n  severty: 3":                           "-:5: rule r: unknown field \"severty\": did you mean severity?",
		"kind: rule\nname: r\nspec:\n  for: 1m\n  condition: t >":                                "-:5: rule r: ",
		"kind: rule\nname: r\nspec:\n  condition: t > 1\n  for: 10":                              "-:5: rule r: for: ",
		"kind: rule\nname: r\nspec:\n  condition: t > 1\n  devices:":                             "-:5: rule r: spec.devices has no value",
		"kind: rule\nname: freezer-warm\nspec: {condition: t > 1}":                               "-:2: rule freezer-warm: already defined in ../examples/settings/alerts.yaml",
		"kind: receiver\nname: r\nspec:\n  type: slack\n  url: s3cret":                           "-:5: receiver r: spec.url must be a reference",
		"kind: mapping\nname: m\nspec:\n  rules:\n    - topic: a/{device}\n      payload: morse": "-:6: mapping m: ",
		"kind: policy\nname: p\nspec: |\n  rules:\n    - {allow: [fly], topics: a}":              "-:5: policy p: ",
		"kind: group\nname: g\nspec:\n  devices:\n    - a\n    - b/c":                            "-:6: group g: invalid device ID",
		"kind: retention\nspec:\n  rules:\n    - keep: 1d\n    - {sensor: t, keep: 6m}":          "-:5: retention default: invalid retention",
		"kind: dashboard\nname: d\nspec:\n  panels:\n  - {title: a, promql: t}\n  - {title: b}":  "-:6: dashboard d: panel 2",
		"kind: sink\nname: s\nspec:\n  type: kafka\n  topic: t\n  servers: [host]":               "-:6: sink s: server 1",
	} {
		o.run(1, text, "apply -f ../examples/settings -f -", want, "nothing was changed")
		o.run(1, text, "settings validate -f ../examples/settings -f -", want)
	}
	many := strings.Repeat("  - a\n", 1500)
	o.run(1, "kind: group\nname: g\nspec:\n  devices:\n"+many+"  # more\n"+many+"  - b/c", "apply -f -", "-:3006: group g: invalid device ID")
}

func testSettingsOnAnotherCluster(t *testing.T, exported, url string) {
	n := testcluster.Start(t, func(o *devcluster.Options) { o.Nodes, o.Shards, o.Secure = 1, 2, true }).Nodes()[0]
	as := func(role rbac.Role) operatorAt {
		token, err := clientOf(t, n).CreateToken(t.Context(), v1.TokenRequest{Name: "git-" + string(role), Role: role, Expires: "1d"})
		if err != nil {
			t.Fatal(err)
		}
		return operatorAt{t, n, []string{"SLUICE_TOKEN=" + token.Secret, "RECEIVER_ON_CALL_URL=" + url, "SINK_LAKE_PASSWORD=s3cret"}}
	}
	admin, operator := as(rbac.Admin), as(rbac.Operator)
	const rule = "{kind: rule, name: r, spec: {condition: t > 1}}"
	as(rbac.Viewer).run(1, rule, "apply -f -", "403")
	operator.run(0, rule, "apply -f -", "1 changed")
	operator.run(1, exported, "apply -f - --dry-run", "403", "kind sink", "--allow plan")
	operator.run(1, exported, "apply -f -", "403", "kind policy")
	operator.run(1, rule, "apply -f - --prune-kinds retention", "403")
	operator.run(1, "", "settings delete receiver r", "403")
	operator.run(1, "", "feed sink show lake", "403")
	admin.run(0, "", "device logins required")
	admin.run(0, "{kind: policy, name: p, spec: {rules: []}}", "apply -f -")
	admin.run(1, "{kind: policy, name: p, spec: {dry_run: true}}", "apply -f -", "--confirm")
	admin.run(1, "dry_run: true", "policy set p -", "is enforced")
	if out := admin.run(0, exported, "apply -f - --confirm --prune", "delete rule r"); strings.Contains(out, "no device matches") {
		t.Errorf("a rule's group is created with it, but:\n%s", out)
	}
	if again := admin.run(0, "", "settings export"); len(again) != len(exported) {
		t.Errorf("the second cluster exports\n%s\nwant\n%s", again, exported)
	}
	admin.run(0, exported, "apply -f - --check")
	testenv.Eventually(t, "the audit log has the changes", func() bool { return strings.Contains(admin.run(0, "", "audit list"), "sink lake") })
}

func testChangesTogether(o operatorAt) {
	const two = "{kind: mapping, name: a, spec: {rules: [{topic: '%s/{device}'}]}}\n---\n{kind: mapping, name: b, spec: {rules: [{topic: '%s/{device}'}]}}"
	o.run(0, fmt.Sprintf(two, "x", "y"), "apply -f -", "2 changed")
	o.run(1, fmt.Sprintf(two, "y", "x"), "apply -f - --check", "2 to change")
	o.run(0, fmt.Sprintf(two, "y", "x"), "apply -f -", "2 changed") // neither change is valid alone
	o.run(1, fmt.Sprintf(two, "x", "x"), "apply -f -", "matches the same topics")

	const policy = "{kind: policy, name: %s, spec: {rules: [{allow: [publish], topics: a}]}}"
	o.run(0, fmt.Sprintf(policy, "old"), "apply -f - --prune --confirm", "2 changed")
	o.run(0, fmt.Sprintf(policy, "new"), "apply -f - --prune", "delete policy old")
	o.run(1, "", "settings delete policy new", "no policy would be enforced")
	o.run(1, "{kind: group, name: freezers, spec: {where: id = \"freezer-1\"}}", "apply -f -", "freezer-2 get a shorter retention")

	var pipelines sync.WaitGroup
	for i := range 3 {
		pipelines.Go(func() { o.run(0, fmt.Sprintf("{kind: peers, name: team%d, spec: {sensors: [t]}}", i), "apply -f -") })
	}
	pipelines.Wait()
	o.run(0, "", "settings list peers", "team0", "team1", "team2")
}
