package broker

import (
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/telemetry"
)

// tele maps what is published below tele/, and cannot read "?".
type tele struct{}

func (tele) Map(p *telemetry.Publish, user string) bool {
	switch {
	case len(p.Topic) < 5 || p.Topic[:5] != "tele/" || string(p.Payload) == "nothing":
		return false
	case string(p.Payload) == "?":
		p.Quarantine = "a question"
	default:
		p.Source, p.Payload = p.Payload, []byte(`[{"device_id":"`+user+`","sensors":{"t":`+string(p.Payload)+`}}]`)
	}
	return true
}

func (m tele) MapWill(p *telemetry.Publish) (bool, error) { return m.Map(p, ""), nil }

func (m tele) Peek(p *telemetry.Publish, user string) (string, bool) {
	scratch := *p
	ok := m.Map(&scratch, user)
	return scratch.Device, ok
}

func (tele) MapsDeviceTopics() bool { return false }

func (tele) Skips(*telemetry.Publish) bool { return false }

func (tele) Covers(string) bool { return false }

func TestMappedPublishIsStoredAndSeenAsItCame(t *testing.T) {
	t.Parallel()
	for _, version := range []byte{4, 5} {
		m := newMemory()
		b := start(t, Config{Mapper: tele{}}, m)
		reader, _ := dial(t, b, version, "reader", connectOptions{})
		reader.subscribe("#", 1)
		c, _ := dial(t, b, version, "c", connectOptions{user: "u1"})

		c.publish(pub{topic: "tele/a", payload: "21", qos: 1, id: 1, retain: true})
		h := m.next(t)
		if got := string(h.Payload); got != `[{"device_id":"u1","sensors":{"t":21}}]` || string(h.Source) != "21" || h.Device != "" || h.Topic != "tele/a" {
			t.Fatalf("ingest got %s of %q, device %q, topic %s", got, h.Source, h.Device, h.Topic)
		}
		c.quiet(20 * time.Millisecond) // no answer before it is stored
		h.apply()
		c.expect(packets.Puback, 1)
		got := reader.read()
		if string(got.Payload) != "21" || got.TopicName != "tele/a" {
			t.Fatalf("subscriber got %s", describe(got))
		}
		reader.ack(packets.Puback, got.PacketID)
		late, _ := dial(t, b, version, "late", connectOptions{})
		late.subscribe("tele/+", 0)
		if got := late.read(); string(got.Payload) != "21" || !got.FixedHeader.Retain {
			t.Fatalf("retained: got %s", describe(got))
		}

		// What a rule cannot read is the operator's business, not the publisher's.
		c.publish(pub{topic: "tele/a", payload: "?", qos: 1, id: 2})
		h = m.next(t)
		if h.Quarantine != "a question" || string(h.Payload) != "?" {
			t.Fatalf("ingest got %q to be quarantined for %q", h.Payload, h.Quarantine)
		}
		h.decide(telemetry.Result{Quarantined: 1, Reason: h.Quarantine})
		if ack := c.expect(packets.Puback, 2); ack.ReasonCode != 0 {
			t.Errorf("quarantined: got %s", describe(ack))
		}
		if got := reader.read(); string(got.Payload) != "?" {
			t.Errorf("subscriber got %s, want ?", describe(got))
		}

		c.publish(pub{topic: "tele/a", payload: "nothing", qos: 1, id: 3})
		c.expect(packets.Puback, 3)
		m.none(t, 10*time.Millisecond)
	}
}

func TestMappedPublishOfQoS2IsOneIngestAndOneDelivery(t *testing.T) {
	t.Parallel()
	m := newMemory()
	b := start(t, Config{Mapper: tele{}}, m)
	reader, _ := dial(t, b, 5, "reader", connectOptions{})
	reader.subscribe("#", 0)
	for _, result := range []telemetry.Result{{Applied: 1}, {Quarantined: 1, Reason: "a question"}} {
		c, _ := dial(t, b, 5, "c", connectOptions{keep: true, user: "u", props: []byte{packets.PropSessionExpiryInterval, 0, 0, 0, 60}})
		payload := map[bool]string{true: "21", false: "?"}[result.Applied > 0]
		c.publish(pub{topic: "tele/a", payload: payload, qos: 2, id: 7})
		h := m.next(t)
		if h.Number == 0 {
			t.Error("the publish has no number")
		}
		c.publish(pub{topic: "tele/a", payload: payload, qos: 2, id: 7, dup: true})
		c.ping()
		h.decide(result)
		c.expect(packets.Pubrec, 7)
		c.publish(pub{topic: "tele/a", payload: payload, qos: 2, id: 7, dup: true})
		c.expect(packets.Pubrec, 7)
		m.none(t, 10*time.Millisecond)
		c.ack(packets.Pubrel, 7)
		c.expect(packets.Pubcomp, 7)
		if got := reader.read(); string(got.Payload) != payload {
			t.Errorf("subscriber got %s", describe(got))
		}
		reader.quiet(10 * time.Millisecond)
		c.Close()
	}
}

func TestWillIsMapped(t *testing.T) {
	t.Parallel()
	m := newMemory()
	b := start(t, Config{Mapper: tele{}}, m)
	reader, _ := dial(t, b, 5, "reader", connectOptions{})
	reader.subscribe("#", 0)
	c, _ := dial(t, b, 4, "c", connectOptions{will: &packets.Packet{TopicName: "tele/a", Payload: []byte("?")}})
	c.Close()
	h := m.next(t)
	h.decide(telemetry.Result{Quarantined: 1, Reason: h.Quarantine})
	if got := reader.read(); string(got.Payload) != "?" {
		t.Errorf("subscriber got %s", describe(got))
	}
}
