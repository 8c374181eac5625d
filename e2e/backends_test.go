package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/eclipse/paho.golang/paho"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// postNumbers sends the messages numbered [from, to) of 20 devices over HTTP.
func postNumbers(t *testing.T, n *devcluster.Node, prefix string, from, to int) {
	t.Helper()
	var body strings.Builder
	for i := from; i < to; i++ {
		fmt.Fprintf(&body, `{"device_id":"%s%d","timestamp":%d,"sensors":{"n":%d}}`+"\n", prefix, i%20, 1_790_000_000+i, i)
	}
	testenv.Eventually(t, "the messages are acknowledged", func() bool {
		return strings.Contains(shadowHTTP(t, n, "POST", "/api/v1/telemetry", body.String()), `"quarantined":0`)
	})
}

func distinct(messages []string) int {
	return len(slices.Compact(slices.Sorted(slices.Values(messages))))
}

func TestBackendsMissNoTelemetry(t *testing.T) { testcluster.Simulate(t, testBackendsMissNoTelemetry) }

func testBackendsMissNoTelemetry(t *testing.T) {
	c := testcluster.Start(t, func(o *devcluster.Options) {
		o.Environ = append(o.Environ, "SLUICE_MQTT_SESSIONS_QUEUE_MESSAGES_MAX=50")
	})
	nodes := c.Nodes()
	const all, group = "devices/+/telemetry", "$share/workers/devices/+/telemetry"
	leave := func(client *mqttClient) { _ = client.Disconnect(&paho.Disconnect{}) }

	// A member without a durable session takes messages and acknowledges none.
	stuck := dialMQTT(t, nodes[0], mqttOptions{id: "stuck", clean: true, brief: true, silent: true})
	stuck.subscribe(group, 1)
	postNumbers(t, nodes[1], "a", 0, 20)
	testenv.Eventually(t, "the first member has the messages", func() bool { return len(stuck.received()) >= 20 })
	bystander := dialMQTT(t, nodes[1], mqttOptions{id: "bystander", clean: true, brief: true})
	bystander.subscribe(all, 1)
	second := dialMQTT(t, nodes[1], mqttOptions{id: "second", clean: true, brief: true})
	second.subscribe(group, 1)
	_ = stuck.conn.Close()
	testenv.Eventually(t, "the second member gets them", func() bool { return distinct(second.received()) == 20 })
	if got := bystander.received(); len(got) > 0 {
		t.Errorf("a subscriber outside the group got reassigned messages: %v", got)
	}
	if got := shadowHTTP(t, nodes[2], "POST", "/write?precision=s", "climate,device_id=b0 t=21.5 1790000000"); !strings.Contains(got, "204") {
		t.Fatalf("write line protocol: %s", got)
	}
	testenv.Eventually(t, "line protocol reaches a subscriber", func() bool { return strings.Contains(strings.Join(bystander.received(), ""), "21.5") })
	leave(second)
	leave(bystander)

	// Durable backends are away for longer than their queues allow, and a node fails.
	for _, id := range []string{"archive", "worker-0", "worker-1", "worker-2"} {
		backend := dialMQTT(t, nodes[0], mqttOptions{id: id})
		backend.subscribe(map[bool]string{true: all, false: group}[id == "archive"], 1)
		leave(backend)
	}
	const messages = 600
	postNumbers(t, nodes[1], "c", 0, messages)
	testenv.Eventually(t, "an alarm names the subscriber", func() bool {
		return strings.Contains(strings.Join(ask[v1.Status](t, nodes[2], "/api/v1/status").Alarms, "\n"), `MQTT subscriber "archive" is disconnected`)
	})
	for _, id := range []string{"worker-1", "worker-2"} {
		leave(dialMQTT(t, nodes[1], mqttOptions{id: id, clean: true, brief: true}))
	}
	if err := nodes[0].Kill(); err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{"archive", "worker-0"} {
		backend := dialMQTT(t, nodes[2], mqttOptions{id: id})
		testenv.Eventually(t, id+" gets all messages", func() bool { return distinct(backend.received()) == messages })
	}
}
