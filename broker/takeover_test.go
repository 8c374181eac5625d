package broker

import (
	"context"
	"testing"

	"github.com/mochi-mqtt/server/v2/packets"
)

// named takes the user name for an identity.
type named struct{}

func (named) Authenticate(_ context.Context, c Credentials) (Identity, error) {
	return Identity{Name: c.Username}, nil
}

func TestAnIdentityTakesOverASessionThatHasNone(t *testing.T) {
	t.Parallel()
	versions(t, func(t *testing.T, v byte) {
		b := start(t, Config{Authenticator: named{}}, newMemory())
		expiry := []byte{packets.PropSessionExpiryInterval, 0, 0, 1, 0}
		nobody := connectOptions{keep: true, props: expiry}
		device := connectOptions{keep: true, props: expiry, user: "device"}
		for _, connected := range []bool{false, true} {
			old, _ := dial(t, b, v, "d1", nobody)
			old.subscribe("secrets/#", 1)
			if !connected {
				old.send([]byte{packets.Disconnect << 4, 0})
				old.closed(0)
			}
			c, ack := dial(t, b, v, "d1", device)
			if ack.SessionPresent {
				t.Errorf("connected %v: the session of nobody goes on", connected)
			}
			if connected {
				old.closed(map[byte]byte{4: 0, 5: 0x8e}[v])
			}
			c.publish(pub{topic: "secrets/1", payload: "x", qos: 1, id: 1})
			c.expect(packets.Puback, 1) // and no message: the subscription has ended, too
			for _, other := range []string{"", "thief"} {
				o := device
				o.user, o.wantRefuse = other, true
				if _, ack := dial(t, b, v, "d1", o); ack.ReasonCode != map[byte]byte{4: 5, 5: 0x87}[v] {
					t.Errorf("%q: got %s, want the session of an identity kept", other, describe(ack))
				}
			}
			c.ping()
			c.Close()
			last := device
			last.keep, last.props = false, nil
			c, _ = dial(t, b, v, "d1", last) // leaves no session behind
			c.send([]byte{packets.Disconnect << 4, 0})
			c.closed(0)
			eventually(t, "the session has ended", func() bool { return b.Stats().Sessions == 0 })
		}
	})
}
