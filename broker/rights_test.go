package broker

import (
	"context"
	"strings"
	"testing"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/telemetry"
)

// byPolicy decides as a node does.
type byPolicy struct{ *policy.Authorizer }

func (a byPolicy) Open(ctx context.Context, c auth.Client) (Rights, error) {
	return a.Authorizer.Open(ctx, c)
}

func ruled(t *testing.T, m *memory, text string) (*Broker, *policy.Authorizer) {
	a := policy.New(quietLog, nil)
	rules(t, a, text)
	return start(t, Config{Authenticator: byUser{}, Authorizer: byPolicy{a}, Mapper: tele{}}, m), a
}

func rules(t *testing.T, a *policy.Authorizer, text string) {
	t.Helper()
	if err := a.Use(map[string]string{"site": text}); err != nil {
		t.Fatal(err)
	}
}

// TestARefusedPublishIsAnsweredAndTheConnectionStays: 3.1.1 has no negative answer, so telemetry is kept in quarantine.
func TestARefusedPublishIsAnsweredAndTheConnectionStays(t *testing.T) {
	t.Parallel()
	versions(t, func(t *testing.T, v byte) {
		m := newMemory()
		b, a := ruled(t, m, "rules: [{for: {identity: reader}, allow: subscribe, topics: '#'}]")
		reader, _ := dial(t, b, v, "reader", connectOptions{user: "reader"})
		reader.subscribe("#", 0)
		c, _ := dial(t, b, v, "eve", connectOptions{user: "eve"})
		code := map[byte]byte{4: 0, 5: 0x87}[v]
		for i, topic := range []string{"cmd/victim", "devices/victim/telemetry"} {
			c.publish(pub{topic: topic, payload: "{}", qos: 1, id: uint16(i + 1)})
			if v == 4 && i == 1 {
				h := m.next(t)
				if h.Quarantine != codeNoPublish.Reason {
					t.Fatalf("ingest got %+v", h.Publish)
				}
				h.decide(telemetry.Result{Quarantined: 1, Reason: h.Quarantine})
			}
			if pk := c.expect(packets.Puback, uint16(i+1)); pk.ReasonCode != code {
				t.Errorf("publish on %s: %s, want %#x", topic, describe(pk), code)
			}
		}
		if ack := c.subscribe("devices/#", 0); ack.ReasonCodes[0] < 0x80 {
			t.Errorf("granted %v", ack.ReasonCodes)
		}
		c.publish(pub{topic: "devices/eve/status", payload: "on"})
		if got := reader.read(); got.TopicName != "devices/eve/status" {
			t.Errorf("the first that a subscriber gets is %s", describe(got))
		}
		if list := a.Refusals("eve"); len(list) != 3 {
			t.Errorf("refusals %+v", list)
		}
		if _, ack := dial(t, b, v, "victim", connectOptions{user: "eve", wantRefuse: true}); ack.ReasonCode != map[byte]byte{4: 5, 5: 0x87}[v] {
			t.Errorf("connected with another's id: %s", describe(ack))
		}
	})
}

// TestNoPayloadWritesForDevicesOfOthers: neither of a gateway, nor one that a mapping reads, nor a last will.
func TestNoPayloadWritesForDevicesOfOthers(t *testing.T) {
	t.Parallel()
	m := newMemory()
	b, _ := ruled(t, m, `rules: [{allow: publish, topics: ["gateways/${device}/telemetry", "tele/#"]}, {for: {device: gw}, allow: publish, topics: devices/m1/telemetry}]`)
	c, _ := dial(t, b, 5, "gw", connectOptions{user: "gw"})
	for i, topic := range []string{"gateways/gw/telemetry", "tele/a"} {
		c.publish(pub{topic: topic, payload: "1", qos: 1, id: uint16(i + 1)})
		h := m.next(t)
		if h.May == nil || !h.May("gw") || !h.May("m1") || h.May("m2") {
			t.Errorf("%s: not held to the devices of the gateway", topic)
		}
		h.decide(telemetry.Result{Refused: 1, Refusal: telemetry.RefusalDenied, Reason: "not allowed"})
		if pk := c.expect(packets.Puback, uint16(i+1)); pk.ReasonCode != 0x87 {
			t.Errorf("%s: %s, want 0x87", topic, describe(pk))
		}
	}
	for device, want := range map[string]byte{"m1": 0, "m2": 0x87} {
		will := &packets.Packet{TopicName: "gateways/gw/telemetry", Payload: []byte(`[{"device_id":"` + device + `","sensors":{"t":1}}]`)}
		if _, ack := dial(t, b, 5, "gw", connectOptions{user: "gw", will: will, wantRefuse: want != 0}); ack.ReasonCode != want {
			t.Errorf("a will with telemetry of %s: %s, want %#x", device, describe(ack), want)
		}
	}
}

// TestARightThatIsTakenBackEndsDeliveries, of shared subscriptions too, whose messages go to others.
func TestARightThatIsTakenBackEndsDeliveries(t *testing.T) {
	t.Parallel()
	versions(t, func(t *testing.T, v byte) {
		b, a := ruled(t, newMemory(), "dry_run: true")
		publisher, _ := dial(t, b, v, "p", connectOptions{user: "p"})
		loser, _ := dial(t, b, v, "loser", connectOptions{user: "loser"})
		keeper, _ := dial(t, b, v, "keeper", connectOptions{user: "keeper"})
		loser.subscribe("news", 0)
		for _, c := range []*client{loser, keeper} {
			c.subscribe("$share/g/work", 0)
		}
		publisher.publish(pub{topic: "news", payload: "1"})
		if got := loser.read(); string(got.Payload) != "1" {
			t.Fatalf("got %s", describe(got))
		}
		rules(t, a, "rules: [{for: {identity: [p, keeper]}, allow: [publish, subscribe], topics: '#'}]")
		publisher.publish(pub{topic: "news", payload: "2"})
		for i := range 4 {
			publisher.publish(pub{topic: "work", payload: strings.Repeat("x", i+1)})
			if got := keeper.read(); len(got.Payload) != i+1 {
				t.Fatalf("got %s, want the %d. message of the group", describe(got), i+1)
			}
		}
		rules(t, a, "dry_run: true")
		publisher.publish(pub{topic: "news", payload: "3"})
		if got := loser.read(); string(got.Payload) != "3" {
			t.Errorf("got %s although the right was taken back", describe(got))
		}
	})
}

// claimants say that they are the device of their client id. The user name is who they are.
type claimants struct{}

func (claimants) Authenticate(_ context.Context, c Credentials) (Identity, error) {
	switch {
	case !c.Final:
		return Identity{Name: c.Client, Tentative: true}, nil
	case c.Username == "nobody":
		return Identity{}, ErrBadCredentials
	}
	return Identity{Name: c.Username}, nil
}

// TestPoliciesRefuseNobodyForAnother: what a client claims to be may be refused although it is somebody else, who may
// connect, or nobody.
func TestPoliciesRefuseNobodyForAnother(t *testing.T) {
	t.Parallel()
	a := policy.New(quietLog, nil)
	rules(t, a, "rules: [{for: {device: boss}, allow: connect, clients: tool}, {for: {device: tool}, deny: connect, clients: tool}]")
	b := start(t, Config{Authenticator: claimants{}, Authorizer: byPolicy{a}}, newMemory())
	for _, k := range []struct {
		user    string
		code    byte
		refused uint64
	}{{"boss", 0, 0}, {"nobody", 0x86, 0}, {"tool", 0x87, 1}, {"else", 0x87, 2}} {
		if _, ack := dial(t, b, 5, "tool", connectOptions{user: k.user, wantRefuse: k.code != 0}); ack.ReasonCode != k.code {
			t.Errorf("%s: %s, want %#x", k.user, describe(ack), k.code)
		}
		list := a.Refusals("tool")
		if len(list) > 1 || (len(list) == 1) != (k.refused > 0) || k.refused > 0 && (list[0].Identity != k.user || list[0].Count != k.refused) {
			t.Errorf("%s: refusals %+v", k.user, list)
		}
	}
}
