package e2e

import (
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// makeAnalytics leaves rollups, a feed consumer, an acknowledged alert of a rule, a receiver, a silence and a dashboard.
func makeAnalytics(t *testing.T, n *devcluster.Node) {
	t.Helper()
	post(t, n, `{"device_id":"cooler","timestamp":"2026-01-01T00:10:00Z","backfill":true,"sensors":{"hum":3}}
{"device_id":"cooler","timestamp":"2026-01-01T00:20:00Z","backfill":true,"sensors":{"hum":5}}`)
	succeeds(t, n, "retention", "set", "--sensor", "hum", "--keep", "30d", "--confirm")
	(&expiring{t, n}).awaitReadings("cooler", "hum", 0)

	succeeds(t, n, "feed", "create", "billing")
	succeeds(t, n, "notify", "set", "webhook", "unused", "--to", "http://127.0.0.1:9/", "--device", "none")
	succeeds(t, n, "notify", "silence", "add", "--cause", "repair", "--for", "30d", "--comment", "new compressor")
	post(t, n, `{"device_id":"cooler","sensors":{"chill":-20}}`)
	succeeds(t, n, "rule", "set", "too-warm", "chill > -15", "--clear", "chill < -17")
	post(t, n, `{"device_id":"cooler","sensors":{"chill":-12.5}}`)
	rows := strings.Split(succeeds(t, n, "alert", "list", "--open", "--device", "cooler", "--json"), `"id":"`)
	if len(rows) != 2 {
		t.Fatalf("anomalies of the rule: %q", rows)
	}
	id, _, _ := strings.Cut(rows[1], `"`)
	stdoutOf(t, n, "alert", "ack", id)
	wants(t, "dashboard", shadowHTTP(t, n, "PUT", "/api/v1/dashboards/sites", `{"panels":[{"title":"Chill","promql":"chill","period":"24h"}]}`), "HTTP 20")
}

// wantAnalytics checks the data of makeAnalytics.
func wantAnalytics(t *testing.T, n *devcluster.Node) {
	t.Helper()
	eventuallyPrints(t, n, "query cooler --sensor hum --step 1h --agg min,max,count --format csv", "hum,3,5,2")
	eventuallyPrints(t, n, "retention list", "hum", "30d")
	eventuallyPrints(t, n, "feed read billing", `"sensor":"chill","value":-12.5`, `"press-5"`)
	eventuallyPrints(t, n, "alert list --open --device cooler --json", `"rule":"too-warm"`, `"acknowledged":{`)
	eventuallyPrints(t, n, "notify list", "unused")
	eventuallyPrints(t, n, "notify silence list", "new compressor")
	wants(t, "dashboard", shadowHTTP(t, n, "GET", "/api/v1/dashboards/sites", ""), `"promql":"chill"`)
}

// wantRollupFingerprint sends an expired reading of makeAnalytics again, and a new one within the same rollup.
func wantRollupFingerprint(t *testing.T, n *devcluster.Node) {
	t.Helper()
	post(t, n, `{"device_id":"cooler","timestamp":"2026-01-01T00:10:00Z","backfill":true,"sensors":{"hum":3}}
{"device_id":"cooler","timestamp":"2026-01-01T00:15:00Z","backfill":true,"sensors":{"hum":4}}`)
	eventuallyPrints(t, n, "status", "+ pending 0")
	eventuallyPrints(t, n, "query cooler --sensor hum --step 1h --agg min,max,count --format csv", "hum,3,5,3")
}

// makeHistory stores a device that moves, and a series whose labels exceed a sensor's name.
func makeHistory(t *testing.T, n *devcluster.Node) {
	t.Helper()
	post(t, n, `{"device_id":"cooler","timestamp":"2026-02-01T00:00:00Z","backfill":true,"sensors":{"load":3},"metadata":{"yard":"east"}}
{"device_id":"cooler","timestamp":"2026-02-02T00:00:00Z","backfill":true,"sensors":{"load":4},"metadata":{"yard":"west"}}`)
	shadowHTTP(t, n, "POST", "/write?db=x&precision=s", "env,device_id=cooler,building="+strings.Repeat("b", 130)+",wing=north power=7 1770000000")
	wantHistory(t, n)
}

func wantHistory(t *testing.T, n *devcluster.Node) {
	t.Helper()
	const byYard = "query cooler --by yard --attributes-at reading --sensor load --step 1d --agg sum --format csv"
	eventuallyPrints(t, n, byYard, "east,2026-02-01T00:00:00.000000Z,load,3")
	eventuallyPrints(t, n, "promql sum(env.power)by(wing) --at @1770000000", "north")
}
