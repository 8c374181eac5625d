package broker

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/shard/device/session"
)

// postman has the mailbox $box/a. Whenever somebody subscribes or it rings, it sends one letter, and passes the receipts on.
type postman struct {
	payload  string
	receipts chan Receipt
}

func (postman) Bell(filter string) (string, bool) {
	if strings.HasPrefix(filter, "$box/a/") {
		return "$bell/a", true
	}
	return "", !strings.HasPrefix(filter, "$box/")
}

func (p postman) Fetch(ctx context.Context, m *Mailbox) {
	for open := 0; ; {
		news := m.News()
		if news.Subscribed || news.Rung {
			m.Token++
			open++
			m.Send(&session.Message{Topic: "$box/a/letter", Payload: []byte(p.payload), QoS: 1}, m.Token, false)
		}
		for _, r := range news.Receipts {
			open--
			p.receipts <- r
		}
		if open == 0 && m.Rest() {
			return
		}
		select {
		case <-m.Changed():
		case <-ctx.Done():
			return
		}
	}
}

func (p postman) expect(t *testing.T, tag uint64, fate Fate, reason string) {
	t.Helper()
	select {
	case r := <-p.receipts:
		if r.Tag != tag || r.Fate != fate || !strings.Contains(r.Reason, reason) {
			t.Fatalf("receipt %+v, want tag %d, fate %d, %q", r, tag, fate, reason)
		}
	case <-time.After(time.Minute):
		t.Fatal("no receipt")
	}
}

func (postman) Bells() string { return "$bells/#" }

func (postman) Addresses(string) []Address { return nil }

func (postman) Listeners(string) (bells, gateways []string) { return nil, nil }

func (postman) Waiting(context.Context, func(string)) error { return nil }

// TestLettersPassTheQueueOfADurableSession: they have packet ids of their own, a receipt each, and do not come again.
func TestLettersPassTheQueueOfADurableSession(t *testing.T) {
	t.Parallel()
	p := postman{"letter", make(chan Receipt, 16)}
	b := start(t, Config{Mailboxes: p}, newMemory())
	ring := func() { b.cluster.Publish(&session.Message{Topic: "$bell/a", QoS: 1}, session.Key{}, func(error) {}) }
	c, _ := dial(t, b, 4, "lamp", connectOptions{keep: true})
	for _, filter := range []string{"$box/+/letter", "$share/g/$box/a/#", "$bell/a"} {
		if ack := c.subscribe(filter, 1); ack.ReasonCodes[0] != 0x80 {
			t.Errorf("%s is granted", filter)
		}
	}
	c.subscribe("queued", 1)
	c.subscribe("$box/a/#", 2)
	letter := c.read()
	other, _ := dial(t, b, 4, "other", connectOptions{})
	other.publish(pub{topic: "queued", payload: "queued", qos: 1, id: 1})
	queued := c.read()
	if letter.FixedHeader.Qos != 1 || string(letter.Payload) != "letter" || string(queued.Payload) != "queued" || letter.PacketID == queued.PacketID {
		t.Fatalf("%s, then %s", describe(letter), describe(queued))
	}
	c.ack(packets.Puback, letter.PacketID)
	p.expect(t, 1, Acknowledged, "")
	ring()
	if pk := c.read(); string(pk.Payload) != "letter" {
		t.Fatalf("after the bell: %s", describe(pk))
	}

	c, _ = dial(t, b, 4, "lamp", connectOptions{keep: true}) // without SUBSCRIBE
	p.expect(t, 2, Unacknowledged, "")
	got := map[string]uint16{}
	for range 2 {
		pk := c.read()
		got[string(pk.Payload)] = pk.PacketID
	}
	if got["queued"] != queued.PacketID || got["letter"] == 0 {
		t.Fatalf("the session that is resumed gets %v", got)
	}
	c.ack(packets.Puback, got["letter"])
	p.expect(t, 1, Acknowledged, "")
	c.send(packet(0xa2, appendString([]byte{0, 9}, "$box/a/#")))
	c.expect(packets.Unsuback, 9)
	ring()
	c.quiet(20 * time.Millisecond)
}

func TestALetterThatGetsNoAcknowledgementSaysWhy(t *testing.T) {
	t.Parallel()
	p := postman{strings.Repeat("x", 200), make(chan Receipt, 16)}
	b := start(t, Config{Mailboxes: p}, newMemory())
	small, _ := dial(t, b, 5, "small", connectOptions{props: []byte{packets.PropMaximumPacketSize, 0, 0, 0, 150}})
	small.subscribe("$box/a/#", 1)
	p.expect(t, 1, NotWritten, "exceeds the maximum packet size")
	hasty, _ := dial(t, b, 5, "hasty", connectOptions{})
	hasty.subscribe("$box/a/#", 0)
	p.expect(t, 1, Written, "")
	picky, _ := dial(t, b, 5, "picky", connectOptions{})
	picky.subscribe("$box/a/other", 1)
	p.expect(t, 1, NotWritten, "")
}
