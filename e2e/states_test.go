package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/telemetry"
)

// makeMarks stores text states, a bad value, a corrected range and readings of two boots.
func makeMarks(t *testing.T, n *devcluster.Node) {
	t.Helper()
	publish := func(minute int, rest string) {
		mosquitto(t, n, "5", 1, "devices/valve/telemetry", fmt.Sprintf(`{"timestamp":"2026-12-01T00:%02d:00Z","backfill":true,%s}`, minute, rest))
	}
	publish(0, `"sensors":{"running":"off","flow":41.5}`)
	publish(1, `"sensors":{"running":"heat","flow":999}`)
	publish(2, `"sensors":{"running":"off","flow":41.7}`)
	publish(3, `"sensors":{"running":"cool","flow":0},"quality":{"flow":"BadSensorFailure"}`)
	succeeds(t, n, "device", "delete-readings", "valve", "--sensor", "flow", "--from", "2026-12-01T00:01:00Z", "--to", "2026-12-01T00:03:00Z", "--confirm")
	publish(2, `"sensors":{"flow":41.7}`)
	for range 2 {
		mosquitto(t, n, "311", 1, "devices/clockless/telemetry", `{"timestamp":5,"sensors":{"t":21}}`)
	}
}

// wantMarks checks the data of makeMarks.
func wantMarks(t *testing.T, n *devcluster.Node) {
	t.Helper()
	boot := telemetry.QualityClockUnset | telemetry.QualityReceiptTime | telemetry.QualityWarmup
	for _, c := range []struct{ path, list, field, want string }{
		{"valve/states?sensor=running&from=2026-12-01", "states", "state", "[off heat off cool]"},
		{"valve", "states", "text", "[cool]"},
		{"valve", "latest", "value", "[41.7]"},
		{"valve/readings?sensor=flow", "readings", "value", "[41.5 41.7]"},
		{"valve/readings?sensor=flow&include=bad", "readings", "status", "[<nil> <nil> bad]"},
		{"valve/readings?sensor=flow&step=1h&agg=count", "buckets", "count", "[2]"},
		{"clockless/readings?from=2026-01-01", "readings", "quality", fmt.Sprintf("[%d %[1]d]", boot)},
	} {
		var response string
		testenv.Eventually(t, c.path, func() bool {
			response = shadowHTTP(t, n, "GET", "/api/v1/devices/"+c.path, "")
			return !strings.Contains(response, "HTTP 503")
		})
		var body map[string]any
		if err := json.NewDecoder(strings.NewReader(response[max(0, strings.IndexByte(response, '{')):])).Decode(&body); err != nil {
			t.Fatalf("%s: %v in %s", c.path, err, response)
		}
		var got []any
		list, _ := body[c.list].([]any)
		for _, item := range list {
			got = append(got, item.(map[string]any)[c.field])
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%s: %s is %v, want %s\n%s", c.path, c.field, got, c.want, response)
		}
	}
}

func TestStatesQualityAndCorrectionsSurviveFailover(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t)
	nodes := c.Nodes()
	makeMarks(t, nodes[0])
	wantMarks(t, nodes[1])
	eventuallyPrints(t, nodes[1], "audit", "delete-readings", "valve")
	awaitFlushed(t, c)
	if err := nodes[0].Kill(); err != nil {
		t.Fatal(err)
	}
	wantMarks(t, nodes[2])
}
