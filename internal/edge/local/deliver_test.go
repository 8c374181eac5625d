package local

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/edge"
)

func receiveOne(pk *packets.Packet) { pk.Properties.ReceiveMaximum = 1 }

func TestSessionResumesInOrder(t *testing.T) {
	s := newSite(t)
	publisher, c := s.connect("admin", "publisher"), s.connect("admin", "c", persistent)
	c.subscribe("a", 1)
	for i := range 100 {
		if publisher.publish("a", fmt.Sprint(i)); i < 10 {
			c.expect(packets.Publish)
		} else if i == 10 {
			s.equal(c.expect(packets.Publish).PacketID, 11)
			// The client's packet ID 1 is unrelated to the broker's.
			c.publish("b", "")
			s.equal(c.subscribe("c", 1), 1)
			c.leave()
		}
	}
	c = s.connect("admin", "c", persistent, receiveOne)
	s.equal(c.connack.SessionPresent, true)
	for i := range 100 {
		pk := c.expect(packets.Publish)
		s.equal([]any{string(pk.Payload), pk.FixedHeader.Dup}, []any{i, i <= 10})
		c.ping()
		c.send(packets.Puback, packets.Packet{PacketID: pk.PacketID})
	}
	s.equal(s.connect("admin", "c").connack.SessionPresent, false)
}

func TestQoS2DeliveryResumesWithPubrel(t *testing.T) {
	s := newSite(t)
	c := s.connect("admin", "c", v311, persistent)
	c.subscribe("a", 2)
	s.connect("admin", "publisher").begin(2, 1, "a", "x")
	id := c.expect(packets.Publish).PacketID
	c.send(packets.Pubrec, packets.Packet{PacketID: id})
	c.expect(packets.Pubrel)
	c = s.connect("admin", "c", v311, persistent)
	s.equal(c.expect(packets.Pubrel).PacketID, id)
	c.send(packets.Pubcomp, packets.Packet{PacketID: id})
	s.awaitBroker(func(b *broker) bool { return len(b.sessions["c"].inflight) == 0 })
}

func TestSlowSubscribersNeitherBlockNorGrow(t *testing.T) {
	s := newSite(t)
	for i := range 4 {
		s.connect("admin", fmt.Sprint("stalled", i)).subscribe(fmt.Sprint("a/", i), byte(i%2))
	}
	publisher, healthy := s.connect("admin", "publisher"), s.connect("admin", "healthy")
	healthy.subscribe("a/+", 1)
	for i := range 600 {
		topic, payload := fmt.Sprint("a/", i%4), fmt.Sprintf("%-64000d", i)
		publisher.publish(topic, payload)
		s.equal(healthy.receive() == topic+" "+payload, true)
	}
	s.awaitBroker(func(b *broker) bool { return b.queuedBytes <= queuedBytesMax })
	s.contains(s.Problems(), faultDropped)
}

func TestRetainedMessagesAreBoundedAndSurviveARestart(t *testing.T) {
	s := newSite(t)
	c, count := s.connect("admin", "c"), 0
	for c.publish(fmt.Sprint("r/", count), strings.Repeat("x", 100), retained) != 0x97 {
		count++
	}
	c.publish("r/0", "", retained)
	s.Close()
	s.Server = New(s.logger, s.deps)
	s.must(s.configure())
	c = s.connect("admin", "c")
	c.subscribe("r/#", 0)
	for range count - 1 {
		pk := c.expect(packets.Publish)
		s.equal(pk.FixedHeader.Retain && pk.TopicName != "r/0", true)
	}
	c.ping()
}

func TestOfflineSessionsAreBoundedAndExpire(t *testing.T) {
	s := newSite(t)
	s.connect("p-1", "brief", persistent, func(pk *packets.Packet) { pk.Properties.SessionExpiryInterval = 1 }).leave()
	s.awaitBroker(func(b *broker) bool { return len(b.sessions) == 0 })
	for i := range offlineSessionsMax + 1 {
		s.connect("p-1", fmt.Sprint(i), persistent).leave()
	}
	s.equal(s.connect("p-1", "0", persistent).connack.SessionPresent, false)
	s.equal(s.connect("p-1", "1", persistent).connack.SessionPresent, true)
}

func TestSubscribersReceiveOnlyTheirTopics(t *testing.T) {
	s := newSite(t)
	c, admin := s.connect("p-1", "c"), s.connect("admin", "a")
	admin.publish("devices/p-2/state", "x", retained)
	for _, filter := range []string{"devices/p-2/#", "other", "$SYS/#", "$aws/things/p-2/#", "$aws/commands/#", "$share/g/$aws/commands/things/p-1/#", "meter/a+"} {
		s.equal(filter+fmt.Sprint(c.subscribe(filter, 0)), filter+fmt.Sprint(0x87))
	}
	s.equal(c.subscribe("#", 0), 0)
	admin.publish("devices/p-2/telemetry", reading)
	s.Publish(&edge.Packet{Topic: "anomalies/p-2"})
	s.Publish(&edge.Packet{Topic: "anomalies/p-1"})
	admin.publish("meter/p-1", `{"t":1}`)
	admin.publish("news", "x")
	s.equal([]string{c.receive(), c.receive(), c.receive()}, `[anomalies/p-1  meter/p-1 {"t":1} news x]`)
}

func TestSharedSubscriptionPrefersConnectedMembers(t *testing.T) {
	s := newSite(t)
	absent, present := s.connect("admin", "absent", persistent), s.connect("admin", "present")
	absent.subscribe("$share/g/a", 1)
	present.subscribe("$share/g/a", 1)
	absent.leave()
	for range 20 {
		s.Publish(&edge.Packet{Topic: "a"})
		s.equal(present.receive(), "a ")
	}
}

func TestCommandIsSettledByItsConsumer(t *testing.T) {
	s := newSite(t)
	const prefix = "$aws/commands/things/p-1/executions/"
	command := &edge.Packet{Topic: prefix + "1/request", ResponseTopic: prefix + "1/response/json", UserProperties: [][2]string{{"name", "open"}}}
	outcomes := make(chan bool, 1)
	send := func() { s.broker.Command(command, func(delivered bool) { outcomes <- delivered }) }
	s.connect("admin", "observer").subscribe("$aws/#", 0)
	c := s.connect("p-1", "c", persistent)
	c.subscribe(prefix+"+/request/#", 1)
	send()
	s.equal(c.expect(packets.Publish).Properties.User, "[{name open}]")
	s.equal(len(outcomes), 0)
	c.leave()
	s.equal(<-outcomes, false)
	send()
	s.equal(<-outcomes, false)

	c = s.connect("p-1", "c", persistent)
	c.ping()
	send()
	c.receive()
	s.equal(<-outcomes, true)
	c.publish(command.ResponseTopic, "{}")
	s.broker.Publish(&edge.Packet{Topic: prefix + "1/response/accepted/json"})
	s.contains(c.receive(), "accepted")
}
