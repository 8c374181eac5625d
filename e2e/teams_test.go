package e2e

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func northRule(name, more string) string {
	return fmt.Sprintf(`{kind: rule, name: %s, spec: {condition: v > 0, devices: 'group = "north"'%s}}`, name, more)
}

// checkDailyWork does a team's tasks, and tries each of them on the marked device.
func (m team) checkDailyWork() {
	m.admin.run(0, `{kind: dashboard, name: plant, spec: {panels: [
		{title: All, promql: v}, {title: Listed, sensors: [v], devices: [own-1, zzmark]}, {title: Theirs, promql: 'v{device_id="zzmark"}'}]}}
---
{kind: rule, name: theirs, spec: {condition: v > 100, devices: 'group = "zzmark-group"'}}
---
{kind: rule, name: both, spec: {condition: v > 100, devices: 'id in ("own-1", "zzmark")'}}
---
`+northRule("protected", ", for: 24h"), "apply -f - --owner platform")
	m.admin.run(0, "", "notify silence add --device zzmark --rule theirs --for 1h")
	m.checkSharedTexts()
	m.asRoot("POST /api/v1/telemetry", `[{"device_id":"own-1","sensors":"broken"},{"device_id":"own-1","sensors":{"v":1}}]`)

	m.expect(200, "GET /dashboards/plant", "", "All", "Listed")
	m.expect(200, "GET /api/v1/rules", "", `"name":"both"`, `"name":"protected"`, `"firing":2`)
	m.expect(404, "GET /api/v1/rules/theirs", "")
	m.expect(200, "GET /api/v1/quarantine", "", "own-1")
	for _, page := range []string{"/rules", "/rules/edit?rule=both", "/quarantine", "/notifications"} {
		m.expect(200, "GET "+page, "")
	}
	m.run(0, "", "rule show high", "v > 0")
	m.run(0, "", "trace own-1", "sensors is not an object")
	m.run(0, `{"device_id":"own-2","timestamp":1700000000,"sensors":{"imported":1}}`, "import -")
	m.expect(200, "GET /api/v1/devices/own-2", "", "imported")
	changes := map[string]string{
		"notify silence add --group north --rule both --for 1h": "",
		"device attributes set own-1 room=4":                    "",
		"device register own-1 --token":                         "",
		"apply -f - --owner north":                              northRule("warm", ", for: 24h"),
	}
	for command, input := range changes {
		m.run(1, input, command, "--manage")
	}
	manager := m.with("manager --role operator --group north --manage")
	for command, input := range changes {
		manager.run(0, input, command)
	}
	manager.checkEveryRoute()
	manager.checkLimitsOfManaging()
	manager.checkCommandsAndNotifications()
	m.checkReportedAttributes()
}

func (m team) checkLimitsOfManaging() {
	m.expect(404, "PUT /api/v1/devices/zzmark/attributes", `{"fleet.group":"north"}`)
	m.expect(403, "PUT /api/v1/devices/own-1/attributes", `{"fleet.group":"north,south"}`)
	m.expect(403, "PUT /api/v1/devices/own-1/attributes", `{"fleet.group":"north","fleet.policy":"all"}`)
	m.expect(404, "POST /api/v1/credentials", `{"devices":[{"device_id":"own-1","token":true},{"device_id":"zzmark","token":true}]}`)
	m.expect(403, "POST /api/v1/credentials", `{"devices":[{"device_id":"own-1","fingerprint":"`+strings.Repeat("a", 64)+`"}]}`)
	m.expect(403, "POST /api/v1/silences", `{"match":{"groups":["*"]},"duration":"1h"}`)
	theirs := regexp.MustCompile(`"id":"([^"]+)","match":\{"devices":\["zzmark"`).FindStringSubmatch(m.asRoot("GET /api/v1/silences", ""))[1]
	m.expect(404, "DELETE /api/v1/silences/"+theirs, "")
	for _, selector := range []string{``, `id like \"*\"`, `group = \"north\" or id like \"*\"`, `not group = \"north\"`} {
		rule := `{"condition":"v > 0","on_open":{"command":"stop"},"devices":"` + selector + `"}`
		m.expect(403, "PUT /api/v1/rules/all", rule)
		m.expect(403, "POST /api/v1/rules/test", rule)
		m.expect(403, "POST /api/v1/settings", `{"confirm":true,"settings":[{"kind":"rule","name":"all","spec":`+rule+`}]}`)
	}
	m.expect(403, "POST /api/v1/settings", `{"secrets":{"env:X":"\" or id like \"*"},"settings":[{"kind":"rule","name":"all",
		"spec":{"condition":"v > 0","devices":"group = \"north\" and id = \"${env:X}\""}}]}`)
	for _, name := range []string{"high", "theirs", "protected"} {
		m.expect(403, "DELETE /api/v1/rules/"+name, "")
		m.run(1, northRule(name, ""), "apply -f - --owner north --take-over platform,none --confirm", "another owner")
		m.run(1, "{renamed_from: "+name+", "+northRule("taken", "")[1:], "apply -f - --owner north --confirm", "another owner")
	}
	m.run(1, northRule("warm", ""), "apply -f - --prune", "--owner north")
	m.run(1, northRule("warm", ""), "apply -f - --owner platform --prune", "--owner north")
	m.expect(403, "POST /api/v1/settings", `{"settings":[{"kind":"group","name":"north","spec":{"where":"id like \"*\""}}]}`)
}

// checkCommandsAndNotifications demands that a team's rule acts only on its devices, and that its silence holds back only their alerts.
func (m team) checkCommandsAndNotifications() {
	var mu sync.Mutex
	received := ""
	hook := testenv.NewServer(m.t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		received += string(body)
	}))
	m.expect(201, "POST /api/v1/silences", `{"match":{"devices":["*"],"rules":["page"]},"duration":"1h"}`, `"groups":["north"]`)
	m.admin.run(0, `{kind: receiver, name: hook, spec: {type: webhook, url: {value: "`+hook.URL+`"}, match: {rules: [page]}}}
---
{kind: rule, name: page, spec: {condition: v > 0}}`, "apply -f - --confirm")
	m.run(0, northRule("warm", ", on_open: {command: team-stop}"), "apply -f - --owner north --prune --confirm")
	testenv.Eventually(m.t, "the rule commands the team's device, and the marked one is notified", func() bool {
		m.asRoot("POST /api/v1/telemetry", `[{"device_id":"own-1","sensors":{"v":1}},{"device_id":"zzmark","sensors":{"v":4}}]`)
		mu.Lock()
		defer mu.Unlock()
		return strings.Contains(received, marker) && strings.Contains(m.asRoot("GET /api/v1/devices/own-1/commands", ""), "team-stop")
	})
	if commands := m.asRoot("GET /api/v1/devices/zzmark/commands", ""); strings.Contains(commands, "team-stop") {
		m.t.Errorf("the team's rule has commanded the marked device: %s", commands)
	}
	m.admin.run(0, "", "notify delete hook")
	mu.Lock()
	defer mu.Unlock()
	if strings.Contains(received, "own-") {
		m.t.Errorf("the silence has not held back the team's alerts: %s", received)
	}
}

// checkReportedAttributes uses the attribute group=north, which the marked device has reported.
func (m team) checkReportedAttributes() {
	m.admin.run(1, `{kind: group, name: north, spec: {where: 'attributes.group = "north"'}}`, "apply -f - --owner platform", "report itself: 1, such as zzmark")
	m.admin.run(0, `{kind: group, name: unused, spec: {where: 'attributes.room = "4"'}}`, "apply -f - --owner platform")
	m.expect(404, "GET /api/v1/devices/zzmark", "")
}
