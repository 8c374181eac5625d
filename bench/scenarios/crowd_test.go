package scenarios

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/bench/mqtt"
)

func TestHelloOfACrowdIsAConnect(t *testing.T) {
	for _, m := range newCrowd("meter", 1, true, 2).members {
		for _, durable := range []bool{true, false} {
			m.durable = durable
			b := m.hello()
			pk := packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Connect, Remaining: len(b) - 2}}
			if b[0] != 0x10 || int(b[1]) != len(b)-2 {
				t.Fatalf("head %x of %d bytes", b[:2], len(b))
			}
			if err := pk.ConnectDecode(b[2:]); err != nil {
				t.Fatal(err)
			}
			if code := pk.ConnectValidate(); code != packets.CodeSuccess {
				t.Fatal(code)
			}
			c := pk.Connect
			if pk.ProtocolVersion != 5 || c.ClientIdentifier != "meter-000000" || c.Keepalive != crowdKeepAlive || c.Clean == durable || c.WillFlag != durable {
				t.Errorf("durable %v: %+v", durable, c)
			}
			if durable && (c.WillTopic != "fleet/meter-000000" || c.WillQos != 1 || c.WillProperties.WillDelayInterval != crowdWillDelay || pk.Properties.SessionExpiryInterval != crowdExpiry) {
				t.Errorf("%+v, %+v", c, pk.Properties)
			}
		}
	}
}

// answering is a broker that answers every packet with the same bytes.
func answering(t *testing.T, answer []byte) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer nc.Close()
				for buf := make([]byte, 1000); ; {
					if _, err := nc.Read(buf); err != nil {
						return
					}
					if _, err := nc.Write(answer); err != nil {
						return
					}
				}
			}()
		}
	}()
	return l.Addr().String()
}

func TestMembersKnowARefusalFromASuccess(t *testing.T) {
	m := newCrowd("meter", 1, true, 2).members[0]
	if _, err := m.connect(t.Context(), answering(t, []byte{0x20, 3, 1, 0, 0})); err != nil || !m.present {
		t.Fatalf("%v, session present %v", err, m.present)
	}
	m.leave()
	var r mqtt.Refusal
	if _, err := m.connect(t.Context(), answering(t, []byte{0x20, 3, 0, 0x89, 0})); !errors.As(err, &r) || r != 0x89 {
		t.Errorf("got %v, want a refusal with 0x89", err)
	}
	if _, err := m.connect(t.Context(), answering(t, []byte{0x30, 3, 0, 0, 0})); err == nil || errors.As(err, &r) {
		t.Errorf("got %v, want an error that is no refusal", err)
	}
}

func TestEachReachesAllMembersAndStopsAtAnError(t *testing.T) {
	all := newCrowd("meter", 1000, false, 2)
	seen := make(chan string, 2000)
	hist, _, err := all.timed(t.Context(), func(m *member) (time.Duration, error) {
		seen <- m.id
		return time.Millisecond, nil
	})
	if err != nil || len(seen) != 1000 || hist.TotalCount() != 1000 {
		t.Errorf("%d of 1000 seen, %d counted, %v", len(seen), hist.TotalCount(), err)
	}
	if err := all.each(t.Context(), func(*member) error { return errors.New("no") }); err == nil || !strings.Contains(err.Error(), "meter-0") {
		t.Errorf("got %v, want the errors with the clients' names", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := all.each(ctx, func(*member) error { return nil }); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
