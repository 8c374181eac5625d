package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// effectLine is the warning of a command that has changed a setting.
var effectLine = regexp.MustCompile(`(?m)^sluice: warning: (mapping|device-tags|policy|template|retention|receiver|rule|peers|sink|source|dashboard|group) \S+: .*\n`)

func oneNode(o *devcluster.Options) {
	o.Nodes = 1
	o.Shards = 2
}

func settingText(kind, name, spec string) string {
	return fmt.Sprintf("---\nkind: %s\nname: %s\nspec: %s\n", kind, name, spec)
}

func (o operatorAt) expectMembers(group, want string) {
	o.t.Helper()
	groups, err := clientOf(o.t, o.node).Settings(o.t.Context(), "group")
	var spec struct{ Devices []string }
	for _, g := range groups {
		if g.Name == group {
			err = json.Unmarshal(g.Spec, &spec)
		}
	}
	if got := strings.Join(spec.Devices, " "); got != want || err != nil {
		o.t.Errorf("group %s has %q, want %q: %v", group, got, want, err)
	}
}

func TestApplyPrunesOnlyItsOwn(t *testing.T) { testcluster.Simulate(t, testApplyPrunesOnlyItsOwn) }

func testApplyPrunesOnlyItsOwn(t *testing.T) {
	o := operatorAt{t, testcluster.Start(t, oneNode).Nodes()[0], nil}
	const water, power = "apply -f - --prune --owner water", "apply -f - --prune --owner power"
	rule := func(name string) string { return settingText("rule", name, "{condition: "+name+" > 1}") }
	meters := func(ids string) string { return settingText("group", "meters", "{devices: ["+ids+"]}") }
	o.run(0, "", "rule set manual manual>1")
	o.run(0, "", "group add meters hand")
	o.run(0, rule("flow")+meters("w1, w2, both"), water)
	o.run(0, rule("volts")+meters("p1, both, hand"), power, "members without an owner: 1")
	o.run(0, "", "settings list", "flow", "manual", "power, water")
	o.run(1, rule("flow"), power, "it belongs to water")
	o.run(1, rule("manual"), power, "--take-over none")
	o.run(1, rule("mine")+"renamed_from: flow", power, "it belongs to water")
	o.run(1, settingText("rule", "flow", "{condition: flow > 2}"), "apply -f -", "it belongs to water")
	o.run(0, "", "rule set flow flow>2", "it belongs to water")

	o.run(1, meters("w1"), water+" --check", "delete rule flow")
	o.run(0, meters("w1"), water, "delete rule flow", "2 changed")
	o.expectMembers("meters", "both hand p1 w1")
	o.run(0, rule("volts")+meters("w1"), "apply -f - --owner water --take-over power", "previous owner: power")
	o.expectMembers("meters", "hand w1")
	o.run(0, "", power+" --allow-empty", "0 changed")

	pilots := settingText("group", "pilots", "{devices: [x]}")
	o.run(0, "", "group add provisioned f1")
	o.run(0, rule("plain")+pilots, "apply -f - --prune", "delete rule manual", "group provisioned: kept", "3 changed")
	o.run(0, pilots, "apply -f - --prune", "rule plain: applied earlier")

	o.run(0, "", "rule delete volts")
	o.run(0, "", "rule set volts volts>5") // no longer that of water
	empty := t.TempDir()
	if err := os.WriteFile(filepath.Join(empty, "kustomization.yaml"), []byte("resources: []"), 0o600); err != nil {
		t.Fatal(err)
	}
	o.run(1, meters("w1"), water+" -f "+empty, "no settings found")
	o.run(0, "", water+" --allow-empty", "1 changed")
	o.expectMembers("meters", "hand")
	o.expectMembers("provisioned", "f1")
}

func TestApplyShowsItsEffects(t *testing.T) { testcluster.Simulate(t, testApplyShowsItsEffects) }

func testApplyShowsItsEffects(t *testing.T) {
	n := testcluster.Start(t, oneNode).Nodes()[0]
	o := operatorAt{t, n, nil}
	for _, id := range []string{"pilot", "t1", "t2", "t3"} {
		post(t, n, fmt.Sprintf(`{"device_id":%q,"sensors":{"level":95}}`, id))
	}
	full := func(name, devices string) string {
		return settingText("rule", name, "{condition: level > 90, devices: '"+devices+"', on_open: {command: close-valve}}")
	}
	const apply, sends = "apply -f -", "the command close-valve for their present values: "
	created := full("full", `group = "pilots"`) + settingText("group", "pilots", "{devices: [pilot]}")
	o.run(1, created, apply, sends+"1", "--confirm")
	o.run(0, created, apply+" --confirm", sends+"1")
	o.run(1, full("full", `id like "*"`), apply, sends+"3", "--confirm")
	o.run(1, full("other", `id like "*"`), apply+" --prune", sends+"4")
	o.run(1, settingText("group", "pilots", "{devices: [pilot, t1, t2]}"), apply, sends+"2")
	o.run(0, "", "group add pilots t1", sends+"1, such as t1")
	eventuallyPrints(t, n, "alert list", "t1")
	o.run(0, "", "settings delete group pilots --dry-run", `rule full: it refers to group "pilots"`, "without a recovery: 2")
	if _, told, code := try(t, "rule", "set", "full", "level>90", "--devices", "", "--api", n.URL()); code == 0 || !strings.Contains(told, "selector is empty") {
		t.Errorf("an empty selector gives exit code %d: %s", code, told)
	}
	testConsoleConfirmsCommands(t, n, sends+"2")
	o.run(0, "", "rule delete full", "without a recovery: 4")
	o.run(0, "", "alert list", "not recovered: its rule was deleted")

	o.run(0, settingText("mapping", "m", "{rules: [{topic: 'a/{device}'}]}"), apply)
	o.run(1, settingText("mapping", "m", "{rules: [{topic: 'b/{device}'}]}"), apply, "no longer stored: 1 (a/{device})")
	o.run(0, "", "mapping delete m", "no longer stored: 1")

	policy := settingText("policy", "p", "{rules: [{allow: [publish], topics: news, for: {fleet.group: pilots}}]}")
	o.run(1, policy, apply, "lose a permission: 4", "connect without a credential")
	o.run(0, policy, apply+" --confirm")
	o.run(1, settingText("group", "pilots", "{devices: [pilot]}"), apply, `lose a permission: 1, such as "t1" (publish news)`)
}

func testConsoleConfirmsCommands(t *testing.T, n *devcluster.Node, want string) {
	form := url.Values{"rule": {"full"}, "where": {"level > 90"}, "on_open.command": {"close-valve"}}
	submit := func(status int) string {
		res, err := http.PostForm(n.URL()+"/rules/edit", form)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		page, _ := io.ReadAll(res.Body)
		if res.StatusCode != status && res.StatusCode != http.StatusOK { // a slow page begins with 200
			t.Fatalf("status %d, want %d: %s", res.StatusCode, status, page)
		}
		return string(page)
	}
	page := submit(http.StatusConflict)
	wants(t, "the form", page, "not saved yet", want)
	if button := regexp.MustCompile(`name="confirm" value="(\w+)"`).FindStringSubmatch(page); button != nil {
		form.Set("confirm", button[1])
	}
	submit(http.StatusOK)
}

func TestRenamingKeepsAlertsAndNotifications(t *testing.T) {
	testcluster.Simulate(t, testRenamingKeepsAlertsAndNotifications)
}

func testRenamingKeepsAlertsAndNotifications(t *testing.T) {
	var mu sync.Mutex
	var heard string
	hook := testenv.NewServer(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var m struct {
			Receiver string
			Alerts   []map[string]any
		}
		json.NewDecoder(r.Body).Decode(&m)
		mu.Lock()
		defer mu.Unlock()
		for _, a := range m.Alerts {
			heard += fmt.Sprintln(m.Receiver, a["status"], a["device_id"], a["rule"], a["end_reason"])
		}
	}))
	has := func(text string) bool {
		mu.Lock()
		defer mu.Unlock()
		return strings.Contains(heard, text)
	}
	n := testcluster.Start(t, oneNode).Nodes()[0]
	o := operatorAt{t, n, nil}
	warms := func(id, notification string) {
		post(t, n, fmt.Sprintf(`{"device_id":%q,"sensors":{"t":4}}`, id))
		testenv.Eventually(t, notification, func() bool { return has(notification) })
	}
	receiver := func(name, rule string) string {
		return settingText("receiver", name, "{type: webhook, url: {value: '"+hook.URL+"'}, match: {rules: ["+rule+"]}}")
	}
	rule := func(name string) string { return settingText("rule", name, "{condition: t > 0}") }
	const apply = "apply -f - --prune --owner cold"
	o.run(0, rule("warm")+receiver("pager", "warm"), apply)
	silence := v1.SilenceRequest{Match: v1.AlertMatcher{Rules: []string{"warm"}, Devices: []string{"silenced"}}, Duration: "1h"}
	if _, err := clientOf(t, n).CreateSilence(t.Context(), silence); err != nil {
		t.Fatal(err)
	}
	warms("silenced", "")
	warms("f1", "pager firing f1 warm")
	warms("f2", "pager firing f2 warm") // so the first one is recorded

	o.run(1, rule("thaw")+receiver("pager", "warm"), apply, "receiver pager: it gets no further alerts of rule warm")
	onCall := receiver("on-call", "thaw") + "renamed_from: pager\n"
	o.run(0, rule("thaw")+onCall, apply, "renamed from: warm", "renamed from: pager")
	o.run(0, rule("thaw")+onCall, apply+" --check")
	o.run(0, "", "rule set warm t>100") // must not take the state of its namesake
	o.run(0, "", "rule set thaw t>1")
	warms("f3", "on-call firing f3 thaw")
	if has("resolved") || has("on-call firing f1") || has("silenced") {
		t.Errorf("renaming has caused notifications:\n%s", heard)
	}
	o.run(0, onCall, apply, `it refers to rule "thaw"`, "without a recovery: 4")
	testenv.Eventually(t, "the receiver learns why", func() bool { return has("on-call resolved f1 thaw rule_deleted") })

	post(t, n, `{"device_id":"weak","sensors":{"battery":3}}`)
	o.run(0, "", "rule set low battery<20")
	eventuallyPrints(t, n, "alert list --open", "weak")
	exported := o.run(0, "", "settings show rule low")
	if out := o.run(0, strings.Replace(exported, "name: low", "name: empty\nrenamed_from: low", 1), "apply -f -"); strings.Contains(out, "warning") {
		t.Errorf("a mere rename has effects:\n%s", out)
	}
	o.run(0, "", "alert list --open --rule empty", "weak")
}

func TestRenamedConnectorsKeepTheirPositions(t *testing.T) {
	t.Parallel()
	r := startConnectorRig(t, oneNode)
	o := operatorAt{t, r.node(), nil}
	r.define()
	r.send(2)
	r.awaitDelivery()
	exported := o.run(0, "", "settings export sink source")
	renamed := regexp.MustCompile(`(?m)^name: (.*)`).ReplaceAllString(exported, "name: new-$1\nrenamed_from: $1")
	r.nats.Kill()
	post(t, r.node(), `{"device_id":"waiting","sensors":{"n":1}}`)
	o.run(1, settingText("rule", "r", "{condition: n > 9}"), "apply -f - --prune-kinds sink", "sink nats: undelivered records that are dropped")
	o.run(0, renamed, "apply -f - --prune", "4 changed")
	o.run(1, "", "feed sink delete nats", "not found") // must not delete the position
	r.nats.Restart()
	r.send(1)
	for _, name := range []string{"new-kafka", "new-nats"} {
		r.await(v1.ConnectorSource, name, func(c v1.Connector) bool { return c.Records >= 2 })
	}
	sink := r.await(v1.ConnectorSink, "new-nats", func(c v1.Connector) bool { return c.Records >= 5 })
	if consumers := o.run(0, "", "feed consumers", "sink:nats"); strings.Contains(consumers, "new-") {
		t.Errorf("the sink %+v has a new position:\n%s", sink, consumers)
	}
	if _, err := r.js.Consumer(t.Context(), "in", "sluice-new-nats"); err == nil {
		t.Error("the source has a new consumer")
	}
	for _, id := range connectorDevices {
		awaitRows(t, "after renaming", r.node(), id, r.sent)
	}
	o.run(0, "", "feed sink delete new-nats")
	if consumers := o.run(0, "", "feed consumers"); strings.Contains(consumers, "nats") {
		t.Errorf("the deleted sink has left its position:\n%s", consumers)
	}
}

func TestPullRequestsAreCheckedWithoutWriteAccess(t *testing.T) {
	testcluster.Simulate(t, testPullRequestsAreCheckedWithoutWriteAccess)
}

func testPullRequestsAreCheckedWithoutWriteAccess(t *testing.T) {
	n := testcluster.Start(t, oneNode, func(o *devcluster.Options) { o.Secure = true }).Nodes()[0]
	as := func(name string, role rbac.Role, scope *rbac.Scope) operatorAt {
		token, err := clientOf(t, n).CreateToken(t.Context(), v1.TokenRequest{Name: name, Role: role, Expires: "1d", Scope: scope})
		if err != nil {
			t.Fatal(err)
		}
		return operatorAt{t, n, []string{"SLUICE_TOKEN=" + token.Secret}}
	}
	admin := as("deploy", rbac.Admin, nil)
	viewer := as("look", rbac.Viewer, nil)
	planner := as("check", rbac.Viewer, &rbac.Scope{Allow: []rbac.Permission{rbac.PermitPlan}})
	viewer.run(1, "", "settings validate -f ../examples/settings/alerts.yaml", `alerts.yaml:3: rule freezer-warm: no file defines group "freezers"`)
	viewer.run(0, "", "settings validate -f ../examples/settings/alerts.yaml --external group/freezers")
	viewer.run(0, "", "apply -f ../examples/settings --owner ci --prune --dry-run", "8 to change")

	rule := func(payload string) string {
		return settingText("rule", "r", "{condition: t > 41, on_open: {command: c, payload: {"+payload+"}}}")
	}
	sink := func(password string) string {
		return settingText("sink", "s", "{type: nats, servers: ['"+n.HTTP+"'], stream: S, subject: s, user: u, password: "+password+"}")
	}
	admin.run(0, rule("password: s3cret")+sink("{value: s3cret}"), "apply -f -")
	for _, guess := range []string{"{value: s3cret}", "{value: wrong}", "{env: UNSET}", "{file: absent}"} {
		planner.run(0, rule("password: wrong")+sink(guess), "apply -f - --check", "2 unchanged")
	}
	admin.run(1, sink("{value: wrong}"), "apply -f - --check", "changed secrets: password")
	viewer.run(0, rule("shown: '${env:RULE_R_SECRET_1}'"), "apply -f - --dry-run", "1 to change") // run fails on any secret
	planner.run(1, "", "feed sink list", "403")
	viewer.run(1, sink("{env: UNSET}"), "apply -f - --dry-run", "403")
	for _, command := range []string{"apply -f -", "rule delete r", "settings delete rule r", "token list"} {
		planner.run(1, rule("a: b"), command, "403")
	}

	admin.run(0, "", "settings delete sink s")
	admin.run(0, "", "rule set r t>1")
	testenv.Eventually(t, "the audit log has the previous values", func() bool {
		log := admin.run(0, "", "audit list --json")
		return strings.Contains(log, "SINK_S_PASSWORD") && strings.Contains(log, "RULE_R_SECRET_1")
	})
}
