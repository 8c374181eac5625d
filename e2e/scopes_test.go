package e2e

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// marker is in the ID, sensor, attributes and group of the device that a team must never see.
const marker = "zzmark"

// team is a caller with the group north, which has the devices own-1 and own-2.
type team struct {
	operatorAt
	root, secret string
	admin        operatorAt
}

func (m team) expect(status int, route, body string, want ...string) string {
	m.t.Helper()
	method, path, _ := strings.Cut(route, " ")
	got, text := requestAs(m.t, m.secret, method, m.node.URL()+path, body)
	if got != status || strings.Contains(text, marker) && !strings.Contains(route+body, marker) {
		m.t.Errorf("%s: got %d, want %d without the marked device: %.1000s", route, got, status, text)
	}
	wants(m.t, route, text, want...)
	return text
}

func (m team) asRoot(route, body string) string {
	m.t.Helper()
	method, path, _ := strings.Cut(route, " ")
	status, text := requestAs(m.t, m.root, method, m.node.URL()+path, body)
	if status/100 != 2 {
		m.t.Fatalf("%s: %d %s", route, status, text)
	}
	return text
}

func (m team) with(args string) team {
	m.secret = newToken(m.t, m.node, args)
	m.env = []string{"SLUICE_TOKEN=" + m.secret}
	return m
}

func TestALimitedTokenDoesOnlyItsJob(t *testing.T) {
	testcluster.Simulate(t, testALimitedTokenDoesOnlyItsJob)
}

func testALimitedTokenDoesOnlyItsJob(t *testing.T) {
	admin := closedNode(t)
	m := team{operatorAt: admin, admin: admin, root: newToken(t, admin.node, "second --role admin")}.with("north --role operator --group north,empty")
	admin.run(0, "", "group add north own-1 own-2")
	admin.run(0, "", "group add zzmark-group zzmark")
	admin.run(0, "{kind: rule, name: high, spec: {condition: v > 0}}", "apply -f -")
	testenv.Eventually(t, "all devices have an alert", func() bool {
		m.asRoot("POST /api/v1/telemetry", `{"device_id":"own-1","sensors":{"v":1}}
			{"device_id":"own-2","sensors":{"v":2}}
			{"device_id":"zzmark","sensors":{"v":4,"zzmark_v":1,"w{group=\"north\"}":1},"metadata":{"zzmark_key":"zzmark","group":"north","fleet.group":"north"}}
			{"device_id":"zzmark","sensors":"zzmark"}`)
		return strings.Contains(m.asRoot("GET /api/v1/alerts/summary", ""), `"high":3`)
	})
	m.asRoot("POST /api/v1/devices/zzmark/shadow", `{"state":{"desired":{"zzmark":1}}}`)
	m.asRoot("POST /api/v1/devices/zzmark/commands", `{"name":"zzmark"}`)

	m.checkRefusedUpload()
	m.checkReads()
	m.checkCursors()
	m.checkEveryRoute()
	m.checkWrites()
	m.checkActions()
	m.checkDailyWork()
	m.checkProvisioning()
	admin.run(0, "", "group remove north own-2")
	m.expect(404, "GET /api/v1/devices/own-2", "")
	admin.run(0, "", "group revoke-history north own-2")
	m.expect(404, "GET /api/v1/devices/own-2/readings", "")
	m.expect(200, "GET /api/v1/alerts/summary?rule=high", "", `"open":1`)
	m.expect(200, "POST /api/v1/alerts/normal?rule=high", `{"all":true}`, `"alerts":1`)
	wants(t, "the alerts of other teams", m.asRoot("GET /api/v1/alerts/summary?rule=high", ""), `"high":2`)
}

// checkRefusedUpload comes first, because the audit log only counts refusals once there are too many kinds.
func (m team) checkRefusedUpload() {
	m.expect(403, "POST /topics/devices%2Funlisted%2Ftelemetry", `{"sensors":{"v":1}}`)
	m.admin.run(0, "", "trace unlisted", "limited to device groups")
	testenv.Eventually(m.t, "the audit log names the refused upload", func() bool {
		return regexp.MustCompile(`north.*publish.*unlisted`).MatchString(m.admin.run(0, "", "audit list"))
	})
}

func (m team) checkReads() {
	at := fmt.Sprint("&max_age=1m&time=", time.Now().Unix()+1)
	m.asRoot("GET /prometheus/api/v1/query?query=sum(v)"+at, "") // must not be shared
	for path, want := range map[string]string{
		"/api/v1/devices?sort=last_seen&registered=true":                         "own-2",
		"/api/v1/devices?where=anomaly+or+not+anomaly":                           "own-2",
		"/api/v1/device-count":                                                   `"devices":2`,
		"/api/v1/device-count?search=zz":                                         `"devices":0`,
		"/api/v1/groups":                                                         `"all":{"made":0,"active":2`,
		"/api/v1/readings?step=all&by=sensor&agg=max":                            `"max":2`,
		"/api/v1/readings?step=all&top=1&agg=max":                                "own-2",
		"/api/v1/alerts/summary":                                                 `"devices":2`,
		"/prometheus/api/v1/query?query=sum(v)" + at:                             `"3"]`,
		"/prometheus/api/v1/query?query=scalar(max(max_over_time(v[1h]@end())))": `"2"]`,
		"/prometheus/api/v1/query?query=max(max_over_time(v[1m:1s]))" + at:       `"2"]`,
		"/prometheus/api/v1/query?query={device_id!=''}":                         "own-1",
		"/prometheus/api/v1/series?match[]={device_id!=''}":                      "own-1",
		"/prometheus/api/v1/label/__name__/values":                               `["v"]`,
		"/prometheus/api/v1/label/group/values":                                  `["north"]`,
		"/":                                                                      "own-1",
		"/devices/own-1":                                                         "own-1",
		"/alerts":                                                                "own-1",
		"/explore":                                                               "Explore",
	} {
		m.expect(200, "GET "+path, "", want)
	}
	m.expect(400, "GET /api/v1/devices?where=anomaly)+or+(anomaly", "")
	m.expect(400, "GET /api/v1/latest?devices=own-1&devices=zzmark", "")
	m.expect(404, "GET /api/v1/export?devices=own-1,zzmark", "")
	for _, command := range []string{"device list", "query own-1 own-2", "export", "promql v", "alert list"} {
		m.run(0, "", command, "own-1")
	}
}

// checkCursors follows the team's own pages, and tries the cursors of the marked device, which it could compute.
func (m team) checkCursors() {
	link := regexp.MustCompile(`<(/api[^>]+)>`)
	for _, query := range []string{"/api/v1/readings?limit=1", "/api/v1/readings?limit=1&step=1d"} {
		m.expect(200, "GET "+link.FindStringSubmatch(m.expect(200, "GET "+query, ""))[1], "", "own-")
		query += "&where=id+like+%22zz*%22"
		m.admin.run(0, "", "group add north zzmark")
		m.admin.run(0, "", "group grant-history north zzmark")
		_, page := requestAs(m.t, m.secret, "GET", m.node.URL()+query, "")
		m.admin.run(0, "", "group remove north zzmark")
		m.admin.run(0, "", "group revoke-history north zzmark")
		m.expect(400, "GET "+link.FindStringSubmatch(page)[1], "", "outside the permitted groups")
	}
}

// checkEveryRoute demands that no response has the marker, and that naming the marked device or its alert is like naming none.
func (m team) checkEveryRoute() {
	alert := regexp.MustCompile(`"id":"([^"]+)"`).FindStringSubmatch(m.asRoot("GET /api/v1/alerts?device=zzmark", ""))[1]
	routes := routesOf(m.t, m.node)
	for page := range strings.FieldsSeq("shards audit gateways clients jobs dashboards quarantine rules models notifications device-count") {
		routes = append(routes, "GET /"+page)
	}
	for _, route := range routes {
		method, path, _ := strings.Cut(route, " ")
		ask := func(name, query string) string {
			status, text := requestAs(m.t, m.secret, method, m.node.URL()+pathParameter.ReplaceAllString(path, name)+query, "{}")
			if status == 0 || name == "own-1" && strings.Contains(text, marker) {
				m.t.Errorf("%s: %d %.1000s", route, status, text)
			}
			return fmt.Sprint(status, " with mentions: ", strings.Count(text, marker))
		}
		ask("own-1", "")
		for _, parameter := range []string{"#", "?device=", "?devices="} {
			if got, want := ask(marker, parameter+marker), ask("zzmark-not", parameter+"zzmark-not"); got != want {
				m.t.Errorf("%s%s: got %s for the marked device, but %s for an unknown one", route, parameter, got, want)
			}
		}
		if got, want := ask(alert, ""), ask("0-99999-0", ""); got != want {
			m.t.Errorf("%s: got %s for the marked alert, but %s for an unknown one", route, got, want)
		}
	}
}

func (m team) checkWrites() {
	m.expect(403, "POST /api/v1/groups/north/add", `{"devices":["zzmark"]}`)
	m.expect(403, "PUT /api/v1/devices/own-1/attributes", `{}`)
	m.expect(403, "POST /topics/devices%2Fzzmark%2Fcommands", `{}`)
	m.expect(404, "POST /api/v1/devices/zzmark/commands", `{"name":"open"}`)
	m.expect(201, "POST /api/v1/devices/own-1/commands", `{"name":"open"}`)
	m.expect(200, "POST /api/v1/alerts/ack?rule=high", `{"all":true}`, `"alerts":2`)

	m.admin.run(0, "{kind: mapping, name: hook, spec: {rules: [{topic: 'hook/{device}'}]}}", "apply -f -")
	hook := m.with("hook --role telemetry --group north")
	hook.expect(200, "POST /topics/hook%2Fown-1", `{"sent_a":1}`)
	hook.expect(403, "POST /topics/hook%2Fzzmark", `{"sent_a":1}`, "group add")
	hook.expect(403, "POST /topics/gateways%2Fown-1%2Ftelemetry", `{"device_id":"zzmark","sensors":{"sent_a":1}}`)
	hook.expect(200, "POST /api/v1/telemetry", `[{"device_id":"zzmark","sensors":{"sent_b":1}},{"device_id":"own-1","sensors":{"sent_b":1}}]`, `"refused":1`)
	hook.expect(400, "POST /write", "sent_c,device_id=zzmark x=1\nsent_c,device_id=own-1 x=1")
	batch := v1.PublishBatch{Client: "hook"}
	for i, id := range []string{"own-1", marker} {
		payload := []byte(`{"sensors":{"sent_d":1}}`)
		batch.Publishes = append(batch.Publishes, v1.BatchPublish{Topic: "devices/" + id + "/telemetry", Payload: payload, PacketID: uint16(i + 1)})
	}
	body, _ := json.Marshal(batch)
	hook.expect(200, "POST /api/v1/telemetry/publishes", string(body), "group add")
	m.expect(200, "GET /api/v1/devices/own-1", "", "sent_a", "sent_b", "sent_c", "sent_d")
	if text := m.asRoot("GET /api/v1/devices/zzmark", ""); strings.Contains(text, "sent_") {
		m.t.Errorf("the webhook has written the marked device: %s", text)
	}
}

func (m team) checkActions() {
	m.admin.run(1, "", "token create x --role viewer --group=", "invalid group")
	m.admin.run(1, "", "token create x --role operator --allow feed --group north", "covers all devices")
	reader := m.with("lake --role operator --allow feed")
	reader.expect(204, "PUT /api/v1/feed/consumers/lake", "")
	cursor := regexp.MustCompile(`"cursor":"[^"]*"`).FindString(reader.expect(200, "GET /api/v1/feed/consumers/lake/records", ""))
	reader.expect(204, "POST /api/v1/feed/consumers/lake/commit", "{"+cursor+"}")
	named := m.with("named --role operator --allow feed --consumer mine")
	named.expect(204, "PUT /api/v1/feed/consumers/mine", "")
	named.expect(403, "POST /api/v1/feed/consumers/lake/commit", "{"+cursor+"}", "limited to the consumers")
	permitted := regexp.MustCompile(`^GET /(healthz?|startupz|readyz|ping)$|^(GET|PUT) /api/v1/feed/consumers|/commit$`)
	for _, route := range routesOf(m.t, m.node) {
		if !permitted.MatchString(route) {
			reader.expect(403, pathParameter.ReplaceAllString(route, "own-1"), "{}")
		}
	}
}

func (m team) checkProvisioning() {
	m.admin.run(0, "", "cert authority create")
	m.admin.run(0, `Parameters: {Serial: {Type: String}, Site: {Type: String}}
Resources: {thing: {Type: "AWS::IoT::Thing", Properties: {ThingName: {Ref: Serial}, ThingGroups: [empty, {Ref: Site}]}}}`, "template set lamps -")
	m.secret = strings.TrimSpace(runAsOwner(m.t, m.node, "claim", "create", "lamps", "--devices", "5"))
	m.expect(403, "POST /api/v1/provision?Serial=a&Site=north", "", "cannot choose")
	m.expect(200, "POST /api/v1/provision?Serial=b&Site=south", "")
}
