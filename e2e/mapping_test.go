package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/paho"

	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// TestMappedMessagesAreStoredOnceWhileRulesChangeAndNodesDie: each acknowledged message is one reading, by the old
// rules or by the new ones.
func TestMappedMessagesAreStoredOnceWhileRulesChangeAndNodesDie(t *testing.T) {
	testcluster.Simulate(t, testMappedMessagesAreStoredOnceWhileRulesChangeAndNodesDie)
}

func testMappedMessagesAreStoredOnceWhileRulesChangeAndNodesDie(t *testing.T) {
	c := testcluster.Start(t)
	nodes := c.Nodes()
	file := filepath.Join(t.TempDir(), "site.yaml")
	use := func(sensor string) {
		t.Helper()
		rules := fmt.Sprintf("rules:\n  - topic: site/{device}/state\n    values: {%s: n}\n", sensor)
		if err := os.WriteFile(file, []byte(rules), 0o600); err != nil {
			t.Fatal(err)
		}
		wants(t, "set", succeeds(t, nodes[0], "mapping", "set", "--rules", file), "site: 1 rules active")
	}
	use("before")
	watcher := dialMQTT(t, nodes[2], mqttOptions{id: "watcher", clean: true})
	watcher.subscribe("site/#", 1)
	sender := dialMQTT(t, nodes[1], mqttOptions{id: "sender", clean: true})
	const messages = 300
	for i := range messages {
		switch i { // on other nodes than the sender's
		case messages / 3:
			use("after")
		case 2 * messages / 3:
			if err := nodes[0].Kill(); err != nil {
				t.Fatal(err)
			}
		}
		p := &paho.Publish{Topic: "site/pump/state", QoS: byte(1 + i%2), Payload: fmt.Appendf(nil, `{"n":%d}`, i)}
		if _, err := sender.Publish(t.Context(), p); err != nil {
			t.Fatalf("message %d: %v", i, err)
		}
	}
	got, err := readings(t.Context(), nodes[1], "pump")
	if err != nil {
		t.Fatal(err)
	}
	times := map[float64]int{}
	for _, r := range got {
		times[r.Value]++
		if want := map[bool]string{true: "before", false: "after"}[r.Value < messages/3]; r.Sensor != want {
			t.Errorf("message %v is a reading of %s, want %s", r.Value, r.Sensor, want)
		}
	}
	for i := range messages {
		if times[float64(i)] != 1 {
			t.Errorf("message %d is stored %d times", i, times[float64(i)])
		}
	}
	testenv.Eventually(t, "subscribers have seen every message as it was sent", func() bool {
		seen := map[string]bool{}
		for _, payload := range watcher.received() {
			seen[payload] = true
		}
		return len(seen) == messages && seen[`{"n":7}`]
	})

	if err := nodes[0].Start(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := nodes[0].WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
	send(t, nodes[:1], "site/late/state", `{"n":1}`, false)
	if got, err := readings(t.Context(), nodes[2], "late"); err != nil || len(got) != 1 || got[0].Sensor != "after" {
		t.Errorf("through the node that was started again: got %v, %v", got, err)
	}
}
