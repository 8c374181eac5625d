package broker

import (
	"context"
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"
)

// briefly lets clients in for a moment, and with a reason not at all.
type briefly struct{}

func (briefly) Authenticate(_ context.Context, c Credentials) (Identity, error) {
	if c.Username == "late" {
		return Identity{}, TellError("the token has expired")
	}
	if c.Username == "reader" {
		return Identity{}, nil
	}
	return Identity{Name: c.Username, Terms: &Terms{Until: time.Now().Add(300 * time.Millisecond)}}, nil
}

func TestAConnectionEndsWithItsTerms(t *testing.T) {
	t.Parallel()
	versions(t, func(t *testing.T, v byte) {
		b := start(t, Config{Authenticator: briefly{}}, newMemory())
		reader, _ := dial(t, b, v, "reader", connectOptions{user: "reader"})
		reader.subscribe("status", 0)
		c, _ := dial(t, b, v, "lamp", connectOptions{user: "lamp", will: &packets.Packet{TopicName: "status", Payload: []byte("gone")}})
		c.closed(map[byte]byte{4: 0, 5: codeOver.Code}[v])
		if pk := reader.read(); string(pk.Payload) != "gone" {
			t.Errorf("its last will: %s", describe(pk))
		}
		if _, pk := dial(t, b, v, "lamp", connectOptions{user: "late", wantRefuse: true}); pk.ReasonCode != map[byte]byte{4: 4, 5: 0x86}[v] || v == 5 && pk.Properties.ReasonString != "the token has expired" {
			t.Errorf("refused with %#x %q", pk.ReasonCode, pk.Properties.ReasonString)
		}
	})
}
