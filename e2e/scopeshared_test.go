package e2e

import (
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

// checkSharedTexts adds dashboards and silences that concern the marked device. checkEveryRoute then looks for their texts everywhere.
func (m team) checkSharedTexts() {
	m.admin.run(0, `{kind: dashboard, name: secret, spec: {panels: [
		{title: By group, sensors: [v], where: 'group = "zzmark-group"'},
		{title: By attribute, sensors: [v], where: 'attributes.zzmark_key = "zzmark-value" and anomaly'},
		{title: By exclusion, sensors: [v], where: 'not group = "north"'},
		{title: By sensor, sensors: [zzmark_v]},
		{title: By label, promql: 'v{group="zzmark-group"}'},
		{title: By metric, promql: 'max(zzmark_v)'}]}}
---
{kind: dashboard, name: About zzmark-group, spec: {panels: [{title: All, promql: v}]}}
---
{kind: dashboard, name: shared, spec: {panels: [
		{title: North and ZZMARK-group, sensors: [v, zzmark_v], where: 'group in ("north", "zzmark-group")'},
		{title: Labels, promql: 'sum(v{group=~"north|zzmark-group"}) or sum(zzmark_v)'},
		{title: Later, sensors: [not_sent_yet], where: 'id != "zzmark" and last_seen < -1d'}]}}`, "apply -f - --owner dashboards")
	m.asRoot("POST /api/v1/silences", `{"match":{"attributes":{"zzmark_key":["zzmark"]},"rules":["both"]},"duration":"1h"}`)
	m.asRoot("POST /api/v1/silences", `{"match":{"sensors":["zzmark_v"],"rules":["both"]},"duration":"1h"}`)
	m.asRoot("POST /api/v1/silences", `{"match":{"devices":["zzmark*"],"rules":["both"]},"duration":"1h"}`)
	m.asRoot("POST /api/v1/silences", `{"match":{"rules":["theirs"]},"duration":"1h"}`)

	m.expect(404, "GET /api/v1/dashboards/secret", "")
	m.expect(404, "GET /dashboards/secret", "")
	shared := m.expect(200, "GET /api/v1/dashboards/shared", "", "North and hidden", `group in (\"north\", \"hidden\")`, "north|hidden", "Later")
	lists := m.expect(200, "GET /api/v1/dashboards", "") + m.expect(200, "GET /dashboards", "") + m.expect(200, "GET /api/v1/silences", "")
	if text := strings.ToLower(shared + lists); strings.Contains(text, marker) || strings.Contains(text, "secret") || strings.Contains(text, "theirs") {
		m.t.Errorf("the team reads texts about other devices: %s", text)
	}
	m.expect(200, "GET /dashboards/shared", "", "North and hidden")
	m.expect(200, "GET /search?q=secret", "")
	wants(m.t, "the dashboard of an admin", m.asRoot("GET /api/v1/dashboards/shared", ""), "zzmark-group")
}

func TestRawMessagesNeedAGrantOnEveryRoute(t *testing.T) {
	testcluster.Simulate(t, func(t *testing.T) {
		admin := closedNode(t)
		m := team{operatorAt: admin, admin: admin, root: newToken(t, admin.node, "second --role admin")}
		m.asRoot("POST /topics/note?retain=true", marker)

		for _, role := range []string{"viewer", "operator"} {
			user := m.with(role + " --role " + role)
			for _, route := range routesOf(t, m.node) {
				if method, path, _ := strings.Cut(route, " "); method == "GET" && !strings.HasSuffix(path, "/stream") {
					url := m.node.URL() + pathParameter.ReplaceAllString(path, "note")
					for _, query := range []string{"", "?filter=note&retained=true", "?filter=note&payload=false&payload=true"} {
						if _, text := requestAs(t, user.secret, method, url+query, ""); strings.Contains(text, marker) {
							t.Errorf("%s%s gives the %s a retained payload: %.300s", route, query, role, text)
						}
					}
				}
			}
			user.expect(200, "GET /api/v1/retained?payload=false", "", "note")
			user.expect(403, "POST /topics/note", "x")
			user.run(1, "", "retained list", "--allow read,watch")
			user.run(0, "", "retained list --no-payload", "note")
		}
		operator := m.with("plain --role operator")
		operator.expect(403, "POST /topics/devices%2Fd%2Fcommands", "open", "--allow read,publish")
		operator.expect(200, "POST /topics/devices%2Fd%2Ftelemetry", `{"sensors":{"v":1}}`)

		watcher := m.with("watcher --role viewer --allow watch")
		watcher.run(0, "", "retained list", marker)
		if status, _ := requestAs(t, watcher.secret, "GET", m.node.URL()+"/retainedMessage/note", ""); status != 200 {
			t.Errorf("GetRetainedMessage with the action watch: status %d", status)
		}
		publisher := m.with("publisher --role operator --allow publish")
		publisher.expect(200, "POST /topics/devices%2Fd%2Fcommands", "open")
		const shadow = "POST /topics/$aws%2Fthings%2Fd%2Fshadow%2Fupdate"
		publisher.expect(403, shadow, `{"state":{"desired":{"a":1}}}`)
		m.with("both --role operator --allow publish,shadows").expect(200, shadow, `{"state":{"desired":{"a":1}}}`)
	})
}
