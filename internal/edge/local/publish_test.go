package local

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/mochi-mqtt/server/v2/packets"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/telemetry"
)

const ownTopic = "devices/p-1/telemetry"

func TestPublishOutcomes(t *testing.T) {
	s := newSite(t)
	of := func(device string) string { return `[{"device_id":"` + device + `","sensors":{"t":1}}]` }
	padded := func(size int) string { return reading + strings.Repeat(" ", size-len(reading)) }
	for _, c := range []struct {
		user, topic, payload string
		code                 byte
		stored, stored311    string // prefixes; stored311 only if it differs
	}{
		{"p-1", ownTopic, reading, 0, "p-1", ""},
		{"p-1", ownTopic, padded(payloadBytesMax), 0, "p-1", ""},
		{"p-1", ownTopic, padded(payloadBytesMax + 1), 0x97, "", "p-1!payload too large"},
		{"p-1", ownTopic, padded(3 << 20), 0x97, "", "p-1!payload too large"},
		{"p-1", ownTopic, "{", 0x99, "p-1!", ""},
		{"p-1", "devices/p-2/telemetry", reading, 0x87, "", `p-2!device "p-2" is not among this client's`},
		{"admin", "devices/x/telemetry", reading, 0x87, "", `!device "x" is not among this site's`},
		{"admin", "devices/a/b/telemetry", reading, 0x90, "", "!"},
		{"admin", "devices/plant/telemetry", reading, 0, "plant", ""},
		{"admin", "gateways/g/telemetry", of("p-7"), 0, "p-7", ""},
		{"p-1", "gateways/p-1/telemetry", of("p-2"), 0x87, "", "!not allowed"},
		{"p-1", "meter/p-1", `{"t":1}`, 0, "p-1", ""},
		{"p-1", "meter/p-1", `{`, 0, "p-1!", ""},
		{"p-1", "meter/p-2", `{"t":1}`, 0x87, "", "p-2!not allowed"},
		{"p-2", "meter/p-2", `{"t":1}`, 0x87, "", "p-2!the topic is not among"},
		{"p-1", "$aws/rules/r/" + ownTopic, reading, 0, "p-1", ""},
		{"p-2", "$aws/rules/r/" + ownTopic, reading, 0x87, "", "p-1!device"},
		{"admin", "$aws/rules/r/other", reading, 0, "!no telemetry mapping", ""},
		{"p-1", "devices/p-1/telemtry", reading, 0x10, "", ""},
		{"p-1", "news", "x", 0x87, "", ""},
		{"admin", "up/x", "x", 0, ">up/x", ""},
		{"admin", "anomalies/p-1", "{}", 0x87, "", ""},
		{"admin", "$SYS/x", "x", 0x90, "", ""},
		{"admin", edgeproto.TopicStatus, "{}", 0x90, "", ""},
		{"p-1", "$aws/things/p-1/shadow/update", "{}", 0, ">$aws/things/p-1/shadow/update", ""},
		{"p-1", "$aws/things/p-2/shadow/update", "{}", 0x87, "", ""},
		{"admin", "$aws/things/p-1/shadow/update/delta", "{}", 0x90, "", ""},
		{"admin", "$aws/things/plant/shadow/name/edge/get", "{}", 0x87, "", ""},
		{"admin", "$aws/commands/things/p-1/executions/1/request/json", "{}", 0x90, "", ""},
	} {
		check := func(client *client, code byte, want string) {
			got, stored := client.publish(c.topic, c.payload), s.in.take()
			if got != code || stored != want && !(strings.Contains(want, "!") && strings.HasPrefix(stored, want)) {
				t.Errorf("%s as %s on %s: code %#x, stored %q; want %#x, %q", client.codec.ID, c.user, c.topic, got, stored, code, want)
			}
			client.ping()
			client.leave()
		}
		check(s.connect(c.user, "v5"), c.code, c.stored)
		check(s.connect(c.user, "v311", v311), 0, cmp.Or(c.stored311, c.stored))
	}
	s.contains(s.log(), "topic=news")
	s.contains(s.Problems(), faultPublish)
}

func TestPublishesShareASyncAndAreAcknowledgedInOrderAfterIt(t *testing.T) {
	s := newSite(t)
	s.in.with(func() { s.in.manual = true })
	c := s.connect("p-1", "c")
	for id := range uint16(receiveMaximum) {
		c.begin(1, id+1, ownTopic, reading, resent)
	}
	s.await(func() bool { return s.in.count() == receiveMaximum })
	p := s.in.publishes[6]
	s.equal([]any{p.Client, p.PacketID, p.QoS, p.Dup}, "[c 7 1 true]")
	for _, done := range slices.Backward(s.in.held) {
		c.ping()
		done()
	}
	for id := range receiveMaximum {
		s.equal(c.expect(packets.Puback).PacketID, id+1)
	}
}

func TestUnknownOutcomeIsNeverAcknowledged(t *testing.T) {
	s := newSite(t)
	s.in.with(func() { s.in.override = &telemetry.Result{Unknown: 1} })
	c := s.connect("p-1", "c", persistent)
	c.begin(2, 1, ownTopic, reading)
	s.equal(c.expect(packets.Disconnect).ReasonCode, 0x89)
	c = s.connect("p-1", "c", persistent)
	c.begin(2, 1, ownTopic, reading, resent)
	c.expect(packets.Pubrec)
	s.equal(s.in.count(), 2)
}

func TestFullQueueKeepsClientsConnectedAndLocalTrafficFlowing(t *testing.T) {
	s := newFullSite(t)
	const count = 500
	var blocked []*client
	var senders sync.WaitGroup
	for i := range 6 {
		c := s.connect("p-1", fmt.Sprint(i), v311)
		blocked = append(blocked, c)
		senders.Go(func() {
			for id := range uint16(count) {
				c.begin(1, id+1, ownTopic, reading+strings.Repeat(" ", 100))
			}
		})
	}
	for _, c := range blocked {
		c.expect(packets.Pingresp)
	}
	s.await(func() bool {
		room := s.broker.inbound.TryAcquire(1000)
		if room {
			s.broker.inbound.Release(1000)
		}
		return !room
	})
	s.equal(s.connect("admin", "hmi").publish("lamp", "on"), 0)
	close(s.in.room)
	senders.Wait()
	for _, c := range blocked {
		for id := range count {
			s.equal(c.expect(packets.Puback).PacketID, id+1)
		}
	}
}

func TestCloseDoesNotWaitForAFullQueue(t *testing.T) {
	s := newFullSite(t)
	c := s.connect("p-1", "c")
	c.begin(1, 1, ownTopic, reading)
	c.ping()
	s.Close()
	s.equal(c.expect(packets.Disconnect).ReasonCode, 0x8B)
}

func TestQoS2IsStoredOnceAcrossReconnects(t *testing.T) {
	s := newSite(t)
	var c *client
	for range 2 {
		c = s.connect("p-1", "c", v311, persistent)
		c.begin(2, 9, ownTopic, reading, resent)
		c.expect(packets.Pubrec)
	}
	s.equal(s.in.take(), "p-1")
	c.send(packets.Pubrel, packets.Packet{PacketID: 9})
	c.expect(packets.Pubcomp)
	c.begin(2, 9, ownTopic, reading)
	c.expect(packets.Pubrec)
	s.equal(s.in.take(), "p-1")
}

func TestPublishesAndWillPrecedeThoseOfTheNextConnection(t *testing.T) {
	s := newFullSite(t)
	c := s.connect("admin", "c", will("meter/p-2", `{"t":0}`))
	c.begin(0, 0, ownTopic, reading)
	c.leave()
	c = s.connect("admin", "c")
	c.begin(1, 1, "up/3", "")
	c.ping()
	close(s.in.room)
	c.expect(packets.Puback)
	s.equal(s.in.take(), "p-1 p-2 >up/3")
}

func TestWills(t *testing.T) {
	s := newSite(t)
	watcher := s.connect("admin", "watcher")
	watcher.subscribe("gone", 0)
	s.connect("admin", "a", will("gone", "orderly")).send(packets.Disconnect, packets.Packet{})
	delayed := func(pk *packets.Packet) { pk.Connect.WillProperties.WillDelayInterval = 3600 }
	s.connect("admin", "b", persistent, delayed, will("gone", "resumed")).leave()
	s.connect("admin", "b", persistent, delayed, will("gone", "session ended")).leave()
	s.connect("admin", "b", will("gone", "requested")).socket.Write([]byte{0xE0, 1, 4})
	s.equal(watcher.receive(), "gone session ended")
	s.equal(watcher.receive(), "gone requested")
	s.connect("admin", "c", will("gone", "silent"), func(pk *packets.Packet) { pk.Connect.Keepalive = 1 })
	s.equal(watcher.receive(), "gone silent")
	s.equal(s.connect("p-2", "d", will(ownTopic, reading)).connack.ReasonCode, 0x87)
}

func TestSparkplugRebirthAndDeath(t *testing.T) {
	s := newSite(t)
	// A payload with one Int32 metric of alias 1, and a sequence number.
	payload := func(name string, seq byte) string {
		metric := []byte{2 << 3, 1, 4 << 3, 3, 10 << 3, 7}
		if name != "" {
			metric = protowire.AppendString(append(metric, 1<<3|2), name)
		}
		return string(append(protowire.AppendBytes([]byte{2<<3 | 2}, metric), 3<<3, seq))
	}
	commands := s.connect("admin", "commands")
	commands.subscribe("spBv1.0/p-g/NCMD/n", 0)
	c := s.connect("admin", "n", v311, will("spBv1.0/p-g/NDEATH/n", "\x18\x00"))
	c.publish("spBv1.0/p-g/NDATA/n", payload("", 5))
	s.contains(commands.receive(), "Rebirth")
	c.publish("spBv1.0/p-g/NBIRTH/n", payload("rpm", 0))
	c.publish("spBv1.0/p-g/NDATA/n", payload("", 1))
	s.in.take()
	c.leave()
	s.await(func() bool { return s.in.count() > 0 })
	last := s.in.publishes[len(s.in.publishes)-2:]
	s.contains(string(last[0].Payload), `"rpm":7`)
	s.contains(strings.ReplaceAll(string(last[1].Payload), `"`, ""), "online:false")
}

func TestMessagesThatWouldBreakTheUplinkAreRefused(t *testing.T) {
	s := newSite(t)
	c := s.connect("admin", "c")
	c.socket.Write([]byte("\x32\x0d\x00\x04up/x\x00\x01\x04\x08\x00\x01#")) // with the response topic #
	s.equal(c.expect(packets.Puback).ReasonCode, 0x90)
	s.equal(c.publish("up/x", "", func(pk *packets.Packet) { pk.Properties.ContentType = strings.Repeat("x", propertyBytesMax) }), 0x97)
	s.equal(s.in.take(), "")
}

func TestTopicAliases(t *testing.T) {
	s := newSite(t)
	c := s.connect("p-1", "c")
	alias := func(n uint16) option {
		return func(pk *packets.Packet) { pk.Properties.TopicAlias, pk.Properties.TopicAliasFlag = n, true }
	}
	c.publish(ownTopic, reading, alias(c.connack.Properties.TopicAliasMaximum))
	c.publish("", reading, alias(topicAliasMax))
	s.equal(s.in.take(), "p-1 p-1")
	c.begin(1, 1, "", reading, alias(1))
	s.equal(c.expect(packets.Disconnect).ReasonCode, 0x82)
}

// The site's cleanup checks that no connection leaks memory.
func FuzzConnection(f *testing.F) {
	for _, seed := range []string{"\x32\x07\x00\x01a\x00\x01\x00x", "\x82\x07\x00\x01\x00\x00\x01#\x02\x34\x07\x00\x01a\x00\x01\x00x\x50\x02\x00\x01",
		"\x82\x06\x00\x01\x00\x00\x01a", "\x30\xff\xff\xff\x7f", "\x82\xff\xff\xff\x7f", "\x62\x02\x00\x01", "\xe0\x01", "\x30\x00"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		s := newSite(t)
		c := s.connect("admin", "c", persistent)
		c.socket.Write(data)
		c.leave()
		s.equal(s.connect("p-1", "next").publish(ownTopic, reading), 0)
	})
}
