package broker

import (
	"testing"

	"github.com/mochi-mqtt/server/v2/packets"
)

// mosquitto's bridges have a will on $SYS/broker/connection/NAME/state unless they are told
// otherwise.
func TestAWillOnATopicOfTheServerGoesNowhere(t *testing.T) {
	t.Parallel()
	versions(t, func(t *testing.T, v byte) {
		b := start(t, Config{}, newMemory())
		watcher, _ := dial(t, b, v, "watcher", connectOptions{})
		watcher.subscribe("#", 0)
		watcher.subscribe("$SYS/broker/connection/#", 0)
		for _, topic := range []string{"$SYS/broker/connection/plant/state", "$CONTROL/x"} {
			c, _ := dial(t, b, v, "plant", connectOptions{keep: true, will: &packets.Packet{TopicName: topic, Payload: []byte("0")}})
			c.ping()
			c.Close()
		}
		after, _ := dial(t, b, v, "after", connectOptions{will: &packets.Packet{TopicName: "after", Payload: []byte("0")}})
		after.Close()
		if pk := watcher.read(); pk.TopicName != "after" {
			t.Errorf("got %s, want the will on an ordinary topic alone", describe(pk))
		}
	})
}

func TestABridgeGetsNothingBackAndSeesWhatIsRetained(t *testing.T) {
	t.Parallel()
	b := start(t, Config{}, newMemory())
	for _, level := range []byte{4 | bridgeBit, 3 | bridgeBit} {
		c := dialRaw(t, b)
		c.v = 4
		connect := connectPacket(level, "edge", connectOptions{})
		if level&^bridgeBit == 3 {
			connect = packet(0x10, append(append(appendString(nil, "MQIsdp"), level, 2, 0, 0), appendString(nil, "edge")...))
		}
		c.send(connect)
		if ack := c.read(); ack.FixedHeader.Type != packets.Connack || ack.ReasonCode != 0 {
			t.Fatalf("protocol level %#x: got %s", level, describe(ack))
		}
		c.subscribe("x/#", 1)
		c.subscribe("$share/group/x/#", 1) // for which there is no "no local"
		c.send(packet(0xa2, appendString([]byte{0, 9}, "$share/group/x/#")))
		c.expect(packets.Unsuback, 9)
		c.publish(pub{topic: "x/own", payload: "1", qos: 1, id: 1})
		c.expect(packets.Puback, 1)
		other, _ := dial(t, b, 4, "other", connectOptions{})
		other.publish(pub{topic: "x/other", payload: "1", retain: true})
		if pk := c.read(); pk.TopicName != "x/other" || !pk.FixedHeader.Retain {
			t.Errorf("protocol level %#x: got %s, want the retained message of the other client", level, describe(pk))
		}
		other.publish(pub{topic: "x/other", retain: true})
		c.read()
	}
}
