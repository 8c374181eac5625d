package e2e

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

// checkSharedTexts adds dashboards and silences that concern the marked device. checkEveryRoute then looks for their texts everywhere.
// The values of each owner's period. Every response is searched for those of the other.
const (
	firstCard, firstPower   = "card-of-first", "7117.25"
	secondCard, secondPower = "card-of-second", "9229.75"
)

// everythingAbout returns the responses of all routes that may describe the charger.
func (m team) everythingAbout(since time.Time) string {
	var all strings.Builder
	read := func(path string) {
		_, text := requestAs(m.t, m.secret, "GET", m.node.URL()+path, "")
		fmt.Fprintf(&all, "%s: %s\n", path, text)
	}
	for _, route := range routesOf(m.t, m.node) {
		if method, path, _ := strings.Cut(route, " "); method == "GET" && !strings.HasSuffix(path, "/stream") {
			read(pathParameter.ReplaceAllString(path, "charger"))
		}
	}
	from, now := since.UTC().Format(time.RFC3339), fmt.Sprint(time.Now().Unix()+1)
	for _, path := range []string{
		"/api/v1/devices/charger/readings?include=text&order=desc",
		"/api/v1/devices/charger/readings?step=all&agg=min,max,first,last,twa&from=" + from,
		"/api/v1/devices/charger/readings?step=1m&fill=previous&agg=last&from=" + from,
		"/api/v1/devices/charger/states?sensor=card&from=" + from,
		"/api/v1/devices/charger/expected?sensor=power",
		"/api/v1/readings?include=text", "/api/v1/readings?devices=charger&step=all&agg=min,max",
		"/api/v1/readings?step=all&sensor=power&agg=min,max&by=card", "/api/v1/readings?step=all&sensor=power&agg=max&by=driver&attributes_at=now",
		"/api/v1/latest?include=text", "/api/v1/export?include=text&attributes=card,driver", "/api/v1/commands?device=charger",
		"/prometheus/api/v1/query?query=power&time=" + now, "/prometheus/api/v1/query?query=power[1h]&time=" + now,
		"/prometheus/api/v1/label/card/values", "/prometheus/api/v1/label/driver/values", "/devices/charger", "/devices", "/alerts",
	} {
		read(path)
	}
	return all.String()
}

func (m team) readsNothingOf(since time.Time, values ...string) {
	m.t.Helper()
	for line := range strings.Lines(m.everythingAbout(since)) {
		for _, value := range values {
			if at := strings.Index(line, value); at >= 0 {
				m.t.Errorf("%s is in %.70s ... %.200s", value, line, line[max(0, at-100):])
			}
		}
	}
}

func TestADeviceThatChangesHandsKeepsTheDataOfItsOwnersApart(t *testing.T) {
	testcluster.Simulate(t, func(t *testing.T) {
		admin := closedNode(t)
		root := team{operatorAt: admin, admin: admin, root: newToken(t, admin.node, "seller --role admin")}
		first, second := root.with("first --role operator --group first"), root.with("second --role operator --group second")
		since := time.Now().Add(-time.Minute)
		use := func(card, power string) {
			root.asRoot("POST /api/v1/telemetry", fmt.Sprintf(`{"device_id":"charger","sensors":{"power":%s,"card":%q},"metadata":{"driver":%[2]q}}`, power, card))
			root.asRoot("POST /api/v1/devices/charger/commands", fmt.Sprintf(`{"name":%q}`, card))
		}
		admin.run(0, "{kind: rule, name: high, spec: {condition: power > 1}}", "apply -f -")
		use(firstCard, firstPower)
		root.asRoot("POST /api/v1/devices/charger/shadow", fmt.Sprintf(`{"state":{"reported":{"card":%q}}}`, firstCard))
		admin.run(0, "", "group add first charger")
		first.expect(200, "GET /api/v1/devices/charger/readings", "", firstPower)

		admin.run(0, "", "group remove first charger")
		admin.run(0, "", "group add second charger")
		second.expect(200, "GET /api/v1/devices/charger", "")
		second.readsNothingOf(since, firstCard, firstPower)
		second.expect(403, "GET /api/v1/devices/charger/shadow", "", "grant-history")
		second.expect(200, "GET /api/v1/device-count?where="+url.QueryEscape(`attributes.card = "`+firstCard+`"`), "", ":0")
		use(secondCard, secondPower)

		check := func() {
			t.Helper()
			second.readsNothingOf(since, firstCard, firstPower)
			first.readsNothingOf(since, secondCard, secondPower)
			for owner, own := range map[*team][]string{&first: {firstCard, firstPower}, &second: {secondCard, secondPower}} {
				owner.expect(200, "GET /api/v1/devices/charger/readings?include=text", "", own...)
				owner.expect(200, "GET /api/v1/export?include=text", "", own...)
				owner.expect(200, "GET /api/v1/readings?step=all&sensor=power&agg=max&by=card", "", own...)
				owner.expect(200, "GET /api/v1/devices/charger/commands", "", own[0])
				owner.expect(200, fmt.Sprint("GET /prometheus/api/v1/query?query=power[1h]&time=", time.Now().Unix()+1), "", own[1])
			}
			first.expect(404, "GET /api/v1/devices/charger", "")
			first.expect(404, "POST /api/v1/devices/charger/commands", `{"name":"open"}`)
		}
		check()
		admin.run(0, "", "shards resize 5")
		check()

		admin.run(0, "{kind: group, name: second, spec: {devices: [charger]}}", "apply -f -")
		admin.run(0, "{kind: group, name: renamed, renamed_from: second, spec: {devices: [charger]}}", "apply -f -")
		check()

		second.expect(403, "POST /api/v1/groups/renamed/grant-history", `{"devices":["charger"]}`)
		admin.run(0, "", "group grant-history renamed charger")
		second.expect(200, "GET /api/v1/devices/charger/readings", "", firstPower, secondPower)
		second.expect(200, "GET /api/v1/devices/charger/shadow", "", firstCard)

		admin.run(0, "", "device delete charger --confirm")
		admin.run(0, "", "group add third charger")
		root.with("third --role viewer --group third").readsNothingOf(since, firstCard, firstPower, secondCard, secondPower)
	})
}
