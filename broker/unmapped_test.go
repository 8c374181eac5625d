package broker

import (
	"context"
	"testing"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/telemetry"
)

// byToken treats every user as proven by a credential.
type byToken struct{}

func (byToken) Authenticate(_ context.Context, c Credentials) (Identity, error) {
	return Identity{Name: c.Username, Key: 1}, nil
}

func TestAcknowledgedMessageWithoutAMappingWaits(t *testing.T) {
	t.Parallel()
	versions(t, func(t *testing.T, v byte) {
		m, a := newMemory(), policy.New(quietLog, nil)
		rules(t, a, "rules: [{for: {identity: reader}, allow: subscribe, topics: '#'}, {allow: publish, topics: 'cmd/#'}]")
		b := start(t, Config{Authenticator: byToken{}, Authorizer: byPolicy{a}}, m)
		reader, _ := dial(t, b, v, "reader", connectOptions{user: "reader"})
		reader.subscribe("vendor/#", 0)
		reader.subscribe("devices/plug/heard", 0)
		c, _ := dial(t, b, v, "plug", connectOptions{user: "plug"})
		for i, step := range []struct{ topic, reason string }{
			{"vendor/plug/power", map[byte]string{4: codeNoPublish.Reason}[v]}, // MQTT 5 refuses it
			{"cmd/lamp/commands", ""},
			{"cmd/tasmota_0A1B/SENSOR", noMapping + "cmd/tasmota_0A1B/SENSOR"},
			{"devices/plug/power", noMapping + "devices/plug/power"},
			{"devices/plug/heard", ""},
		} {
			c.publish(pub{topic: step.topic, payload: "7", qos: 1, id: uint16(i + 1)})
			if step.reason != "" {
				h := m.next(t)
				if h.Quarantine != step.reason || h.Device != "plug" || h.Topic != step.topic {
					t.Fatalf("%s: ingest got %+v, want the reason %q", step.topic, h.Publish, step.reason)
				}
				h.decide(telemetry.Result{Quarantined: 1, Reason: h.Quarantine})
			}
			c.expect(packets.Puback, uint16(i+1))
		}
		if got := reader.read(); got.TopicName != "devices/plug/heard" {
			t.Errorf("the first message of the subscriber is %s, want the allowed one", describe(got))
		}
	})
}
