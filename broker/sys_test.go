package broker

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/shard/device/session"
)

func TestFiguresGoOnWhileSomebodyHasSubscribed(t *testing.T) {
	t.Parallel()
	b := start(t, Config{}, newMemory())
	b.sysEvery = 20 * time.Millisecond
	c, _ := dial(t, b, 4, "watcher", connectOptions{})
	c.subscribe("$SYS/broker/uptime", 0)
	for i := range 4 { // the first one is of the subscription
		if pk := c.read(); pk.TopicName != "$SYS/broker/uptime" || pk.FixedHeader.Retain != (i == 0) {
			t.Fatalf("message %d: got %s", i, describe(pk))
		}
	}
	c.Close()
	eventually(t, "nobody is told any more", func() bool { return !b.sysWatched.Load() })
}

// TestFiguresAreForWhoMayHaveThem: those of the subscription, and those that follow.
func TestFiguresAreForWhoMayHaveThem(t *testing.T) {
	t.Parallel()
	a := policy.New(quietLog, nil)
	rules(t, a, "rules: [{allow: subscribe, topics: '$SYS/#'}, {deny: receive, topics: $SYS/broker/version}]")
	b := start(t, Config{Authenticator: byUser{}, Authorizer: byPolicy{a}}, newMemory())
	b.sysEvery = 20 * time.Millisecond
	c, _ := dial(t, b, 4, "watcher", connectOptions{user: "watcher"})
	c.subscribe("$SYS/broker/+", 0)
	for range 4 {
		if pk := c.read(); pk.TopicName != "$SYS/broker/uptime" {
			t.Fatalf("got %s", describe(pk))
		}
	}
}

// TestFiguresHaveTheNamesAndFormsOfMosquitto checks what exporters do with them: the first number of the text is the value, and the
// topic becomes the name of a metric.
func TestFiguresHaveTheNamesAndFormsOfMosquitto(t *testing.T) {
	t.Parallel()
	b := start(t, Config{Version: "1.2.3", Stored: func() session.Counts { return session.Counts{Sessions: 5, Connected: 2, Retained: 7} }}, newMemory())
	c, _ := dial(t, b, 4, "watcher", connectOptions{})
	c.subscribe("a", 0)
	for range 3 {
		c.publish(pub{topic: "a", payload: "x"})
		c.expect(packets.Publish, 0)
	}
	eventually(t, "everything is counted", func() bool {
		n := b.totals()
		return n[publishReceived] == 3 && n[messagesReceived] == 4
	})
	b.load.mu.Lock() // a minute passes
	b.load.at = time.Now().Add(-time.Minute)
	b.load.totals, b.load.average = [rates]float64{}, [rates][len(loadMinutes)]float64{}
	b.load.mu.Unlock()
	b.sample()
	name, number := regexp.MustCompile(`^[a-zA-Z_][a-zA-Z0-9_]*$`), regexp.MustCompile(`-?\d+(\.\d+)?`)
	got := map[string]float64{}
	for _, m := range b.sysMessages("$SYS/#") {
		metric := strings.NewReplacer("/", "_", " ", "_").Replace(strings.TrimPrefix(m.Topic, "$SYS/"))
		value, err := strconv.ParseFloat(number.FindString(string(m.Payload)), 64)
		if !name.MatchString(metric) || err != nil {
			t.Errorf("%s = %s", m.Topic, m.Payload)
		}
		got[metric] = value
	}
	for metric, want := range map[string]float64{
		"broker_clients_connected": 1, "broker_clients_disconnected": 3, "broker_clients_total": 4, "broker_clients_maximum": 1,
		"broker_retained_messages_count": 7, "broker_publish_messages_received": 3, "broker_publish_messages_sent": 3,
		"broker_messages_received": 4, "broker_subscriptions_count": 1, "broker_load_connections_1min": 0.63, "broker_load_publish_received_1min": 1.9,
	} {
		if value, ok := got[metric]; !ok || value < want*0.99 || value > want*1.01 {
			t.Errorf("%s = %v, want %v", metric, value, want)
		}
	}
	if got["broker_bytes_received"] == 0 || got["broker_bytes_sent"] == 0 || got["broker_heap_current"] == 0 {
		t.Errorf("nothing counted: %v", got)
	}
}
