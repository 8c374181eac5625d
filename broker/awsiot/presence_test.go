package awsiot

import (
	"encoding/json"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/paho"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/testing/brokertest"
	"github.com/sluice-iot/sluice/telemetry"
)

// nowhere takes all telemetry.
type nowhere struct{}

func (nowhere) Publish(_ *telemetry.Publish, done func(telemetry.Result)) {
	done(telemetry.Result{Applied: 1})
}

func (nowhere) Disconnected(string, telemetry.Transmission, telemetry.ShardMask) {}

// client is one of MQTT 5, with what it receives.
type client struct {
	*paho.Client
	got chan *paho.Publish
}

func connect(t *testing.T, b *broker.Broker, id string) client {
	t.Helper()
	nc, err := net.Dial("tcp", b.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	got := make(chan *paho.Publish, 100)
	c := paho.NewClient(paho.ClientConfig{Conn: nc, OnPublishReceived: []func(paho.PublishReceived) (bool, error){
		func(p paho.PublishReceived) (bool, error) { got <- p.Packet; return true, nil },
	}})
	if _, err := c.Connect(t.Context(), &paho.Connect{ClientID: id, CleanStart: true, KeepAlive: 60}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	return client{c, got}
}

func (c client) subscribe(t *testing.T, filter string) {
	t.Helper()
	if _, err := c.Subscribe(t.Context(), &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: filter, QoS: 1}}}); err != nil {
		t.Fatal(err)
	}
}

func TestPresence(t *testing.T) {
	b := brokertest.Start(t, nowhere{}, broker.Config{Reserved: New(), Events: Presence{}})
	watcher := connect(t, b, "watcher")
	watcher.subscribe(t, "$aws/events/#")
	next := func(topic string) (e struct {
		event
		Raw string
	}) {
		t.Helper()
		select {
		case m := <-watcher.got:
			if m.Topic != "$aws/events/"+topic {
				t.Fatalf("got %s, want %s", m.Topic, topic)
			}
			if err := json.Unmarshal(m.Payload, &e.event); err != nil {
				t.Fatal(err)
			}
			e.Raw = string(m.Payload)
		case <-time.After(20 * time.Second):
			t.Fatalf("no event on %s", topic)
		}
		return e
	}
	next("subscriptions/subscribed/watcher")
	lamp := connect(t, b, "a+lamp")
	first := next("presence/connected/a_lamp")
	if first.ClientID != "a+lamp" || first.Address != "127.0.0.1" || first.Timestamp < 1e12 || strings.Contains(first.Raw, "disconnectReason") {
		t.Errorf("connected: %s", first.Raw)
	}
	before := *first.Version
	lamp.subscribe(t, "x")
	if e := next("subscriptions/subscribed/a_lamp"); len(e.Topics) != 1 || e.Topics[0] != "x" {
		t.Errorf("subscribed: %s", e.Raw)
	}
	if _, err := lamp.Unsubscribe(t.Context(), &paho.Unsubscribe{Topics: []string{"x"}}); err != nil {
		t.Fatal(err)
	}
	next("subscriptions/unsubscribed/a_lamp")
	if err := lamp.Disconnect(&paho.Disconnect{}); err != nil {
		t.Fatal(err)
	}
	if e := next("presence/disconnected/a_lamp"); *e.Version != before || !*e.ByClient || e.Reason != "CLIENT_INITIATED_DISCONNECT" {
		t.Errorf("disconnected: %s, connected %s", e.Raw, first.Raw)
	}
	connect(t, b, "a+lamp")
	if e := next("presence/connected/a_lamp"); *e.Version <= before {
		t.Errorf("connected again: version %d after %d", *e.Version, before)
	}
}
