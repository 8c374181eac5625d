package e2e

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/eclipse/paho.golang/paho"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// TestClientsAreSeenAndEndedFromEveryNode: an operator asks one node about the clients of all.
func TestClientsAreSeenAndEndedFromEveryNode(t *testing.T) {
	testcluster.Simulate(t, testClientsAreSeenAndEndedFromEveryNode)
}

func testClientsAreSeenAndEndedFromEveryNode(t *testing.T) {
	c := testcluster.Start(t, func(o *devcluster.Options) { o.Environ = []string{"SLUICE_MQTT_SESSIONS_QUEUE_OVERFLOW_MIB=0"} })
	watcher := dialMQTT(t, c.Nodes()[0], mqttOptions{id: "watcher", clean: true, brief: true})
	watcher.subscribe("gone", 1)
	odd := "=pump/1 \x1b[2J"
	pump := dialMQTT(t, c.Nodes()[1], mqttOptions{id: odd, will: &paho.WillMessage{Topic: "gone", Payload: []byte("pump")}})
	pump.subscribe("work/#", 1)
	dots := dialMQTT(t, c.Nodes()[2], mqttOptions{id: ".."})
	_ = dots.Disconnect(&paho.Disconnect{})
	n := c.Nodes()[2]
	testenv.Eventually(t, "the client that has left is away", func() bool {
		return strings.Contains(succeeds(t, n, "clients", "list", "--away", "--format", "csv"), "..,false")
	})

	table := succeeds(t, n, "clients", "list", "--connected", "--node", c.Nodes()[1].ID)
	wants(t, "table", table, "CLIENT", `"=pump/1 \x1b[2J"`, "127.0.0.1:")
	if strings.Contains(table, "\x1b") || strings.Contains(table, "watcher") {
		t.Errorf("table:\n%q", table)
	}
	wants(t, "CSV", succeeds(t, n, "clients", "list", "--format", "csv", "--protocol", "5"), "'=pump/1", "watcher")
	wants(t, "one client", succeeds(t, n, "clients", "show", odd), "connected to n1", "work/#", "gone, QoS 0", "5m0s")
	cl, err := client.New(client.Config{URL: "http://" + n.HTTP})
	if err != nil {
		t.Fatal(err)
	}
	var pages []string
	for m, err := range cl.MQTTClients(t.Context(), client.ClientsQuery{Page: 1}) {
		if err != nil {
			t.Fatal(err)
		}
		pages = append(pages, m.ID)
	}
	if want := []string{"..", odd, "watcher"}; !slices.Equal(pages, want) {
		t.Errorf("page by page: %q, want %q", pages, want)
	}

	wants(t, "disconnect", succeeds(t, n, "clients", "disconnect", odd), "disconnected")
	testenv.Eventually(t, "the will of a client that was disconnected", func() bool { return slices.Contains(watcher.received(), "pump") })
	send(t, c.Nodes(), "work/1", "kept", false)
	wants(t, "a client that is away", succeeds(t, n, "clients", "show", odd), "away", "1 unacknowledged messages")
	for range 18 { // more than mqtt.sessions.queue_mib_max
		send(t, c.Nodes(), "work/1", strings.Repeat("x", 500_000), false)
	}
	testenv.Eventually(t, "its losses are known on every node", func() bool {
		return !slices.ContainsFunc(c.Nodes(), func(n *devcluster.Node) bool {
			return !strings.Contains(succeeds(t, n, "clients", "show", odd), "lost")
		})
	})
	wants(t, "end", succeeds(t, n, "clients", "disconnect", "--end-session", odd, "..", "watcher"), "was offline, session ended", "disconnected, session ended")
	fails(t, n, "has no session", "clients", "show", odd)
	if again := dialMQTT(t, c.Nodes()[0], mqttOptions{id: odd}); again.ack.SessionPresent {
		t.Error("the session that was ended is continued")
	}
	fails(t, n, "invalid address", "clients", "list", "--address", "host")
}

// TestRetainedMessagesAreListedAndDeletedByFilter has more of them than one answer of the shards brings.
func TestRetainedMessagesAreListedAndDeletedByFilter(t *testing.T) {
	testcluster.Simulate(t, testRetainedMessagesAreListedAndDeletedByFilter)
}

func testRetainedMessagesAreListedAndDeletedByFilter(t *testing.T) {
	c := testcluster.Start(t)
	publisher := dialMQTT(t, c.Nodes()[0], mqttOptions{id: "publisher", clean: true, brief: true})
	const topics = 1500
	payload := []byte(strings.Repeat("x", 8<<10))
	for i := range topics {
		if _, err := publisher.Publish(t.Context(), &paho.Publish{Topic: fmt.Sprintf("site/%d/state", i), QoS: 1, Retain: true, Payload: payload}); err != nil {
			t.Fatal(err)
		}
	}
	send(t, c.Nodes(), "other", "stays", true)
	watcher := dialMQTT(t, c.Nodes()[1], mqttOptions{id: "watcher", clean: true, brief: true})
	watcher.subscribe("site/7/#", 1)
	testenv.Eventually(t, "the retained message", func() bool { return len(watcher.received()) == 1 })

	n := c.Nodes()[2]
	var list v1.RetainedList
	if err := json.Unmarshal([]byte(succeeds(t, n, "retained", "list", "site/+/state", "--limit", "0", "--json")), &list); err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for _, m := range list.Retained {
		seen[m.Topic] = true
		if m.Bytes != len(payload) || len(m.Payload) >= len(payload) {
			t.Fatalf("%s: %d bytes, %d of them in the list", m.Topic, m.Bytes, len(m.Payload))
		}
	}
	if len(list.Retained) != topics || len(seen) != topics {
		t.Errorf("%d messages on %d topics, want %d", len(list.Retained), len(seen), topics)
	}
	wants(t, "dry look", succeeds(t, n, "retained", "delete", "site/#"), "1500 retained messages match: --confirm deletes them")
	wants(t, "delete", succeeds(t, n, "retained", "delete", "site/#", "--confirm"), "1500 retained messages deleted")
	testenv.Eventually(t, "the empty message", func() bool { return slices.Equal(watcher.received(), []string{string(payload), ""}) })
	wants(t, "what is left", succeeds(t, n, "retained", "list", "--format", "csv"), "other,1,5,,sender-", ",stays\n")
	if rest := succeeds(t, n, "retained", "list", "site/#"); strings.Contains(rest, "site") {
		t.Errorf("still there:\n%s", rest)
	}
	fails(t, n, "invalid topic filter", "retained", "delete", "a/#/b", "--confirm")
}
