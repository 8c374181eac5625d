package e2e

import (
	"fmt"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// TestTelemetryOfQoS2IsStoredOnceWithoutTheDupFlag: a client sends telemetry without a
// timestamp, leaves in the middle of the exchanges, and sends again what has no answer, on
// the same node or another one, without saying that it is a repeat. Payloads and packet ids
// are those of earlier exchanges, which are complete.
func TestTelemetryOfQoS2IsStoredOnceWithoutTheDupFlag(t *testing.T) {
	testcluster.Simulate(t, testTelemetryOfQoS2IsStoredOnceWithoutTheDupFlag)
}

func testTelemetryOfQoS2IsStoredOnceWithoutTheDupFlag(t *testing.T) {
	const device, payload = "gauge", `{"sensors":{"level":1}}`
	nodes := testcluster.Start(t, withShards(6)).Nodes() // separate shards for the device and its client
	pub := newExact(t, nodes, 0, "gauge-client", true)
	pub.unmarked = true
	sub := newExact(t, nodes, 1, "reader", true)
	sub.subscribe("devices/+/telemetry")
	want := 0
	for _, how := range leaves {
		for _, m := range publisherMoments {
			for step := range 2 {
				title := fmt.Sprintf("%s, %s, %d nodes on", m.name, how.name, step)
				if pub.at == sub.at { // a node that was killed may have driven them together
					sub.connect((pub.at + 1) % len(nodes))
				}
				pub.lastID = 0
				for range momentBatch {
					pub.publish("devices/"+device+"/telemetry", payload)
				}
				want += momentBatch
				awaitRows(t, title, nodes[sub.at], device, want)
				pub.reach(m)
				killed := how.do(pub)
				pub.connect((pub.at + step) % len(nodes))
				pub.complete(0)
				sub.complete(want)
				awaitRows(t, title, nodes[sub.at], device, want)
				if len(sub.got) != want {
					t.Fatalf("%s: a subscriber was given %d messages, want %d", title, len(sub.got), want)
				}
				if killed >= 0 {
					restartNode(t, nodes[killed])
				}
			}
		}
	}
}

// awaitRows waits until a node counts so many readings of a device, and fails when it counts
// more.
func awaitRows(t *testing.T, title string, n *devcluster.Node, device string, want int) {
	t.Helper()
	testenv.Eventually(t, fmt.Sprintf("%s: %d readings", title, want), func() error {
		got, err := readings(t.Context(), n, device)
		if err == nil && len(got) > want {
			t.Fatalf("%s: %d readings are stored, want %d", title, len(got), want)
		}
		if err != nil {
			return err
		}
		return testenv.Expect(len(got) == want)
	})
}
