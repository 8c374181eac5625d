package e2e

import (
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// formUser uses the console's pages without a browser.
type formUser struct {
	t     *testing.T
	url   string
	token string
}

func newFormUser(t *testing.T, n *devcluster.Node, role rbac.Role) formUser {
	t.Helper()
	made, err := clientOf(t, n).CreateToken(t.Context(), v1.TokenRequest{Name: "form-" + string(role), Role: role, Expires: "1d"})
	if err != nil {
		t.Fatal(err)
	}
	return formUser{t: t, url: n.URL(), token: made.Secret}
}

func withAnonymousViewers(o *devcluster.Options) {
	o.Environ = append(o.Environ, "SLUICE_HTTP_AUTH_ANONYMOUS=viewer")
}

type formPage struct {
	formUser
	path, html string
}

func (u formUser) send(method, path string, form url.Values) formPage {
	u.t.Helper()
	req, _ := http.NewRequestWithContext(u.t.Context(), method, u.url+path, strings.NewReader(form.Encode()))
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set("Authorization", "Bearer "+u.token)
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		u.t.Fatal(err)
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body)
	return formPage{formUser: u, path: res.Request.URL.RequestURI(), html: string(text)}
}

func (u formUser) open(path string) formPage { return u.send(http.MethodGet, path, nil) }

var (
	htmlTag   = regexp.MustCompile(`<[^>]*>`)
	htmlInput = regexp.MustCompile(`<input (?:type="hidden" )?name="(\w+)" value="([^"]*)"`)
	htmlSpec  = regexp.MustCompile(`(?s)<textarea name="spec"[^>]*>\n(.*?)</textarea>`)
)

// shows demands texts, and the absence of those that begin with "!". No page may contain a secret.
func (p formPage) shows(texts ...string) formPage {
	p.t.Helper()
	shown := strings.Join(strings.Fields(html.UnescapeString(htmlTag.ReplaceAllString(p.html, " "))), " ")
	for _, text := range texts {
		if text, absent := strings.CutPrefix(text, "!"); strings.Contains(shown, text) == absent {
			p.t.Errorf("%s: has %q is %v:\n%s", p.path, text, absent, shown)
		}
	}
	if strings.Contains(p.html, "planted") {
		p.t.Errorf("%s has a secret:\n%s", p.path, p.html)
	}
	return p
}

// press submits the editor. A pair sets the field name or secret.VARIABLE, or else replaces a text in the spec.
func (p formPage) press(button string, pairs ...string) formPage {
	p.t.Helper()
	form := url.Values{"do": {button}}
	for _, m := range htmlInput.FindAllStringSubmatch(p.html, -1) {
		form.Set(m[1], html.UnescapeString(m[2]))
	}
	spec := ""
	if m := htmlSpec.FindStringSubmatch(p.html); m != nil {
		spec = html.UnescapeString(m[1])
	}
	for i := 0; i < len(pairs); i += 2 {
		switch key := pairs[i]; {
		case key == "name", strings.HasPrefix(key, "secret."):
			form.Set(key, pairs[i+1])
		case strings.Contains(spec, key):
			spec = strings.Replace(spec, key, pairs[i+1], 1)
		default:
			p.t.Fatalf("%s: the spec lacks %q:\n%s", p.path, key, p.html)
		}
	}
	form.Set("spec", strings.ReplaceAll(spec, "\n", "\r\n"))
	return p.send(http.MethodPost, p.path, form)
}

// wantStored applies a setting with its secrets as a dry run, which must find no difference.
func wantStored(t *testing.T, n *devcluster.Node, owner, kind, name, spec string) {
	t.Helper()
	setting := v1.Setting{SettingID: v1.SettingID{Kind: kind, Name: name}, Spec: json.RawMessage(spec)}
	plan, err := clientOf(t, n).Plan(t.Context(), v1.ApplyRequest{Owner: owner, Settings: []v1.Setting{setting}})
	if err != nil || plan.Unchanged != 1 {
		text, _ := json.Marshal(plan)
		t.Errorf("%s %s is not %s: %s, %v", kind, name, spec, text, err)
	}
}

func applySpec(t *testing.T, n *devcluster.Node, owner, kind, name, spec string) {
	t.Helper()
	setting := v1.Setting{SettingID: v1.SettingID{Kind: kind, Name: name}, Spec: json.RawMessage(spec)}
	if _, err := clientOf(t, n).Apply(t.Context(), v1.ApplyRequest{Owner: owner, Settings: []v1.Setting{setting}, Confirm: true}); err != nil {
		t.Fatal(err)
	}
}

func TestEveryKindOfSettingHasAValidExample(t *testing.T) {
	testcluster.Simulate(t, func(t *testing.T) {
		n := testcluster.Start(t, withShards(2)).Nodes()[0]
		admin := newFormUser(t, n, rbac.Admin)
		kinds, err := clientOf(t, n).SettingKinds(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		list := admin.open("/settings")
		for _, k := range kinds {
			if k.Description == "" || k.Guide == "" {
				t.Errorf("help.yaml lacks the kind %s", k.Name)
			}
			list.shows(k.Name + " " + k.Description)
			editor := admin.open("/settings/edit?kind=" + k.Name)
			editor.press("review", "name", "example", "secret.URL", "https://planted.invalid/").shows("Review: ")
		}
	})
}

func TestEditedSettingsKeepTheirSecretsAndOwners(t *testing.T) {
	testcluster.Simulate(t, testEditedSettingsKeepTheirSecretsAndOwners)
}

func testEditedSettingsKeepTheirSecretsAndOwners(t *testing.T) {
	n := testcluster.Start(t, withShards(2), withAnonymousViewers).Nodes()[0]
	admin, operator := newFormUser(t, n, rbac.Admin), newFormUser(t, n, rbac.Operator)
	hook := func(host, severity string) string {
		return `{"type":"webhook","url":{"value":"https://` + host + `.invalid/"},"headers":{"Key":{"value":"planted-key"}},"match":{"severity_min":` + severity + `}}`
	}
	applySpec(t, n, "platform", "receiver", "hook", hook("planted", "75"))
	const path = "/settings/edit?kind=receiver&name=hook"
	operator.open("/settings").shows("hook platform", "sink Writes readings to Kafka or NATS only for the role admin")
	operator.open(path).shows("RECEIVER_HOOK_URL", "requires the role admin", "!Review")

	stale := admin.open(path)
	review := admin.open(path).press("review", "75", "60").shows("- severity_min: 75 + severity_min: 60", "belongs to platform")
	review.press("apply", "60", "10").shows("Nothing was done", "+ severity_min: 10")
	wantStored(t, n, "platform", "receiver", "hook", hook("planted", "75"))
	review.press("apply")
	wantStored(t, n, "platform", "receiver", "hook", hook("planted", "60"))
	stale.press("review", "75", "80").shows("Somebody has changed").press("review").shows("- severity_min: 60 + severity_min: 80")

	moved := admin.open(path).press("review", "secret.RECEIVER_HOOK_URL", "https://planted-too.invalid/").shows("a change of url", "enter headers.Key again")
	moved.press("review", "secret.RECEIVER_HOOK_HEADERS_KEY", "planted-key").shows("Changed secrets: url").press("apply")
	wantStored(t, n, "platform", "receiver", "hook", hook("planted-too", "60"))
	admin.open("/settings/edit?kind=receiver").press("review", "name", "hook").shows("already exists")
	admin.open("/settings/edit?kind=receiver").press("review", "name", "chat").shows("Line 2: the secret URL needs a value")

	applySpec(t, n, "", "receiver", "mail", `{"type":"mail","server":"a.invalid:587","from":"a@a.invalid","to":["b@a.invalid"],"username":"a","password":{"value":"planted"}}`)
	mail := admin.open("/settings/edit?kind=receiver&name=mail")
	mail.press("review", "a.invalid:587", "b.invalid:587").shows("a change of server", "!Review: ")
	mail.press("review", "b@a", "c@a").shows("not saved yet")

	rule := func(limit string) string {
		return `{"condition":"t > ` + limit + `","on_open":{"command":"join","payload":{"password":"planted"}}}`
	}
	applySpec(t, n, "", "rule", "wifi", rule("1"))
	editor := operator.open("/settings/edit?kind=rule&name=wifi").shows("RULE_WIFI_SECRET_1")
	editor.press("review", "password", "note").shows("would no longer be hidden")
	editor.press("review", "t > 1", "t > > 1").shows("Line 1: condition", "!needs a value")
	editor.press("review", "t > 1", "[t").shows("Line ", "!Review: ")
	editor.press("review", "t > 1", "t > 2").press("apply")
	wantStored(t, n, "", "rule", "wifi", rule("2"))

	scope := &rbac.Scope{Groups: []string{"south"}, Manage: []string{"south"}}
	team, err := clientOf(t, n).CreateToken(t.Context(), v1.TokenRequest{Name: "south", Role: rbac.Operator, Scope: scope, Expires: "1d"})
	if err != nil {
		t.Fatal(err)
	}
	form := url.Values{"do": {"review"}, "name": {"own"}, "spec": {"condition: t > 1\ndevices: group = \"south\""}}
	formUser{t: t, url: n.URL(), token: team.Secret}.send(http.MethodPost, "/settings/edit?kind=rule", form).shows("limited access does not allow")

	operator.open("/search?q=WIFI").shows("rule wifi")
	deletion := operator.open("/settings/edit?kind=rule&name=wifi").press("delete").shows("not deleted yet", "-condition: t > 2")
	wantStored(t, n, "", "rule", "wifi", rule("2"))
	deletion.press("delete").shows("!wifi")
}

func TestMappingIsTriedOnRecentMessages(t *testing.T) {
	testcluster.Simulate(t, testMappingIsTriedOnRecentMessages)
}

func testMappingIsTriedOnRecentMessages(t *testing.T) {
	nodes := testcluster.Start(t, withShards(2), withAnonymousViewers).Nodes()
	admin, operator := newFormUser(t, nodes[1], rbac.Admin), newFormUser(t, nodes[1], rbac.Operator)
	meter := dialMQTT(t, nodes[0], mqttOptions{id: "m1", clean: true})
	const create = "/settings/edit?kind=mapping"
	admin.open(create).press("review", "name", "meters").shows("it is untested")
	publishTraced(t, meter, "meters/m1/power", "230.50", 0)
	publishTraced(t, meter, "other/m1", "1", 0)
	awaitCause(t, nodes[1], "m1", v1.CauseUnreadTopic)

	admin.open(create).press("review", "name", "meters").shows("1 stored", "Payload 230.50", "power = 230.5", "!other/m1")
	operator.open(create).press("review", "name", "meters", "number", "nonsense").shows("Line 3", "!Review: ")
	review := operator.open(create).press("review", "name", "meters").shows("At present no rule", "power = 230.5", "!Payload")
	operator.open("/settings").shows("!meters")
	review.press("apply").shows("Mapping meters")
	publishTraced(t, meter, "meters/m1/power", "231", 0)
	publishTraced(t, meter, "meters/m2/power", "{broken", 0)
	wantReadingCount(t, nodes[1], "m1", 1)

	review = operator.open(create+"&name=meters").press("review", "sensor: power", "sensor: watts")
	review.shows("1 quarantined", "meters/m2/power quarantined", "power = 231", "watts = 231", "no longer stored: 1 (m1 power)", "Save with these effects")
	review.press("apply").shows("sensor: watts", "!Review: ")
}

func TestConsoleShowsThePresentOfDevicesAndAlerts(t *testing.T) {
	testcluster.Simulate(t, testConsoleShowsThePresentOfDevicesAndAlerts)
}

func testConsoleShowsThePresentOfDevicesAndAlerts(t *testing.T) {
	n := testcluster.Start(t, withShards(2)).Nodes()[0]
	admin := newFormUser(t, n, rbac.Admin)
	applySpec(t, n, "", "rule", "warm", `{"condition":"temperature > -15"}`)
	applySpec(t, n, "", "rule", "damp", `{"condition":"humidity > 90"}`)
	freezer := dialMQTT(t, n, mqttOptions{id: "freezer", clean: true})
	publishTraced(t, freezer, "devices/freezer/telemetry", `{"sensors":{"temperature":-12.66}}`, 0)
	post(t, n, `{"device_id":"cellar","sensors":{"humidity":55}}`)
	eventuallyPrints(t, n, "alert list --open", "freezer")
	publishTraced(t, freezer, "devices/freezer/telemetry", `{"sensors":{"temperature":3.5}}`, 0)

	admin.open("/devices").shows("freezer active connected", "temperature 3.5", "humidity 55", "!cellar active connected")
	alerts := admin.open("/alerts").shows("temperature is -12.66", "latest: 3.5")
	admin.open(regexp.MustCompile(`/alerts/[^"?]+`).FindString(alerts.html)).shows("-12.66", "Latest temperature 3.5")
	admin.open("/search?q=freez").shows("Devices freezer", "MQTT clients freezer")
	if _, stderr, _ := try(t, "rule", "list", "--api", n.URL()); strings.Count(stderr, "\n") != 1 || !strings.Contains(stderr, "sluice rule show") {
		t.Errorf("rule list warns %q, want one line about the unevaluated devices", stderr)
	}

	save := func(field, value string) formPage {
		form := url.Values{"name": {"ops"}, "saved": {"1"}, "type": {"webhook"}, "url": {"http://127.0.0.1:1/"}, "do": {"save"}, field: {value}}
		return admin.send(http.MethodPost, "/notifications/receivers", form)
	}
	save("groups", "all").shows(`no group is named "all"`)
	save("rules", "All").shows(`no rule is named "All"`)
	save("severity_min", "75").shows("severity at least 75")
	save("repeat", "4h").shows("severity at least 75")
	admin.open("/rules/edit?rule=warm").shows("No receiver matches")
	admin.open("/rules/edit?where=t>1&severity=80").shows("Its alerts go to ops .")
}

func TestBacklogIsNoWrongClock(t *testing.T) {
	testcluster.Simulate(t, func(t *testing.T) {
		n := testcluster.Start(t, withShards(2)).Nodes()[0]
		send := func(id string, age time.Duration) {
			post(t, n, fmt.Sprintf(`{"device_id":%q,"timestamp":%d,"sensors":{"t":1}}`, id, time.Now().Add(-age).Unix()))
		}
		send("late", 2*time.Hour)
		send("caught-up", 2*time.Hour)
		send("caught-up", 0)
		eventuallyPrints(t, n, "trace", "late readings: 1\n  late:")
	})
}

// consoleSettings plays a meter whose topic has no mapping.
func consoleSettings(t *testing.T, cc *consoleCluster) {
	n := cc.Nodes()[0]
	applySpec(t, n, "platform", "receiver", "pager", `{"type":"webhook","url":{"value":"http://127.0.0.1:1/planted-secret"},"match":{"severity_min":99,"rules":["none"]}}`)
	meter := dialMQTT(t, n, mqttOptions{id: "m1", clean: true})
	cc.browse(t, "settings.mjs", func(string) { publishTraced(t, meter, "meters/m1/power", "230.5", 0) })
	testenv.Eventually(t, "the mapping has stored a reading", func() error {
		_, err := cc.admin.Device(t.Context(), "m1")
		return err
	})
}
