package broker

import (
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/shard/device/quarantine"
	"github.com/sluice-iot/sluice/shard/trace"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// mappedSite is a broker on which everybody may publish below site/, but store only their own readings.
type mappedSite struct {
	*Broker
	memory *memory
	mapper *mapping.Mapper
	reader *client
}

func startSite(t *testing.T) *mappedSite {
	a := policy.New(quietLog, nil)
	rules(t, a, `rules: [{allow: [publish, retain], topics: ["site/#", "devices/north/+/telemetry"]}, {allow: subscribe, topics: "#"}]`)
	s := &mappedSite{memory: newMemory(), mapper: mapping.New(nil)}
	s.Broker = start(t, Config{
		Authenticator: byUser{}, Authorizer: byPolicy{a}, Mapper: s.mapper,
		Trace: trace.New(prometheus.NewRegistry(), trace.Config{BytesMax: 1 << 20}),
	}, s.memory)
	s.reader, _ = dial(t, s.Broker, 5, "reader", connectOptions{user: "reader"})
	s.reader.subscribe("#", 0)
	return s
}

func (s *mappedSite) addMapping(t *testing.T) {
	text := `rules: [{topic: "site/{device}/{sensor}", payload: number}, {topic: "devices/{site}/{device}/telemetry"}]`
	if err := s.mapper.Set(map[string]string{"site": text}); err != nil {
		t.Fatal(err)
	}
}

// settle decides the next publish as the ingest path would, and returns its message.
func (s *mappedSite) settle(t *testing.T) telemetry.Message {
	h := s.memory.next(t)
	messages, err := h.Messages(telemetry.NewScanner(), nil)
	switch {
	case err != nil:
		h.decide(telemetry.Result{Refused: 1, Refusal: telemetry.RefusalDenied, Reason: err.Error()})
		return s.settle(t)
	case messages[0].Reason != "":
		h.decide(telemetry.Result{Quarantined: 1, Reason: messages[0].Reason})
	default:
		h.apply()
	}
	return messages[0]
}

func (s *mappedSite) delivered(t *testing.T, payload string) {
	t.Helper()
	if got := s.reader.read(); string(got.Payload) != payload {
		t.Errorf("the subscriber got %s, want %q", describe(got), payload)
	}
}

func TestDeniedReadingsStillReachSubscribers(t *testing.T) {
	t.Parallel()
	if !quarantine.IsWaiting(codeNoPublish.Reason) {
		t.Errorf("the quarantine does not recognize %q", codeNoPublish.Reason)
	}
	versions(t, func(t *testing.T, v byte) {
		s := startSite(t)
		s.addMapping(t)
		c, _ := dial(t, s.Broker, v, "fleet", connectOptions{user: "fleet"})
		for qos, ack := range []byte{0, packets.Puback, packets.Pubrec} {
			c.publish(pub{topic: "site/m1/temp", payload: "21", qos: byte(qos), id: uint16(qos)})
			if m := s.settle(t); m.Device != "m1" || string(m.Payload) != "21" || !quarantine.IsWaiting(m.Reason) {
				t.Errorf("QoS %d: got %+v, want the original in quarantine", qos, m)
			}
			s.delivered(t, "21")
			if qos > 0 && c.expect(ack, uint16(qos)).ReasonCode != 0 {
				t.Errorf("QoS %d: a delivered publish was refused", qos)
			}
		}
	})
}

func TestMappedWillIsDeliveredButStoredOnlyWithPermission(t *testing.T) {
	t.Parallel()
	for _, mappedAtConnect := range []bool{true, false} {
		for _, device := range []string{"own", "other"} {
			s := startSite(t)
			if mappedAtConnect {
				s.addMapping(t)
			}
			will := &packets.Packet{TopicName: "site/" + device + "/up", Payload: []byte("0")}
			c, _ := dial(t, s.Broker, 4, "own", connectOptions{user: "own", will: will})
			s.addMapping(t)
			c.Close()
			if m := s.settle(t); m.Device != device || (m.Reason == "") != (device == "own") {
				t.Errorf("will for %s, mapped at CONNECT %v: got %+v", device, mappedAtConnect, m)
			}
			s.delivered(t, "0")
		}
	}
}

func TestNestedTopicIsDeliveredWithAndWithoutAMapping(t *testing.T) {
	t.Parallel()
	versions(t, func(t *testing.T, v byte) {
		s := startSite(t)
		c, _ := dial(t, s.Broker, v, "m1", connectOptions{user: "m1"})
		for _, stored := range []bool{false, true} {
			c.publish(pub{topic: "devices/north/m1/telemetry", payload: `{"t":1}`, qos: 1, id: 1})
			if m := s.settle(t); (m.Reason == "") != stored {
				t.Errorf("got %+v, want stored: %v", m, stored)
			}
			s.delivered(t, `{"t":1}`)
			c.expect(packets.Puback, 1)
			s.addMapping(t)
		}
	})
}

func TestClearingDoesNotOvertakeAMappedPublish(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.addMapping(t)
	c, _ := dial(t, s.Broker, 4, "m1", connectOptions{user: "m1"})
	c.publish(pub{topic: "site/m1/temp", payload: "21", retain: true})
	c.publish(pub{topic: "site/m1/temp", retain: true})
	c.ping()
	s.reader.quiet(20 * time.Millisecond)
	s.settle(t)
	s.delivered(t, "21")
	s.settle(t) // the empty payload ends the value
	s.delivered(t, "")
}

func TestOnlyABridgeReplays(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.addMapping(t)
	c, _ := dial(t, s.Broker, 5, "m1", connectOptions{user: "m1"})
	for _, announced := range []bool{false, true} {
		if announced {
			c.publish(pub{topic: "$SYS/broker/connection/old/state", payload: "1"})
		}
		c.publish(pub{topic: "site/m1/temp", payload: "21", retain: true})
		h := s.memory.next(t)
		if (h.Bridged != nil) != announced {
			t.Errorf("announced as a bridge %v: got %+v", announced, h.Bridged)
		}
		h.decide(telemetry.Result{Duplicate: 1})
		s.delivered(t, "21")
	}
}

func TestSubscriberToAllTopicsDoesNotHideUnreadOnes(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.reader.subscribe("site/read/#", 0)
	durable, _ := dial(t, s.Broker, 4, "logger", connectOptions{user: "logger", keep: true})
	durable.subscribe("#", 1)
	c, _ := dial(t, s.Broker, 4, "m1", connectOptions{user: "m1"})
	for _, topic := range []string{"site/read/temp", "site/m1/temp"} {
		c.publish(pub{topic: topic, payload: "21", qos: 1, id: 1})
		c.expect(packets.Puback, 1)
	}
	got := s.cfg.Trace.Samples(trace.UnreadTopic, func(*trace.Sample) bool { return true })
	if len(got) != 1 || got[0].Topic != "site/m1/temp" {
		t.Errorf("got the samples %+v, want site/m1/temp", got)
	}
}
