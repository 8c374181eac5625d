package broker

import (
	"testing"

	"github.com/mochi-mqtt/server/v2/packets"
)

func rawConnect(version, flags byte, fields ...string) []byte {
	body := append(appendString(nil, map[byte]string{3: "MQIsdp", 4: "MQTT"}[version]), version, flags|2, 0, 0)
	for _, f := range fields {
		body = appendString(body, f)
	}
	return packet(packets.Connect<<4, body)
}

func TestOnlyMQTT31MayOmitAnAnnouncedUserNameOrPassword(t *testing.T) {
	t.Parallel()
	b := start(t, Config{}, newMemory())
	for _, c := range []struct {
		flags  byte
		fields []string
	}{
		{flagUserName, []string{"c"}},
		{flagUserName | flagPassword, []string{"c"}},
		{flagUserName | flagPassword, []string{"c", "user"}},
		{flagUserName | flagWill, []string{"c", "will/topic", "gone"}},
	} {
		old := dialRaw(t, b)
		old.v = 3
		old.send(rawConnect(3, c.flags, c.fields...))
		if ack := old.expect(packets.Connack, 0); ack.ReasonCode != 0 {
			t.Errorf("%+v: got %s", c, describe(ack))
		}
		current := dialRaw(t, b)
		current.send(rawConnect(4, c.flags, c.fields...))
		current.closed(0)
	}
}

func TestOnlyMQTT31MayMarkRepeatedRequests(t *testing.T) {
	t.Parallel()
	b := start(t, Config{}, newMemory())
	id := []byte{0, 7}
	for _, c := range []struct {
		kind, answer byte
		body         []byte
	}{
		{packets.Subscribe, packets.Suback, append(appendString(id[:2:2], "a/b"), 1)},
		{packets.Unsubscribe, packets.Unsuback, appendString(id[:2:2], "a/b")},
		{packets.Pubrel, packets.Pubcomp, id},
	} {
		for _, version := range []byte{3, 4} {
			client := dialRaw(t, b)
			client.v = version
			client.send(rawConnect(version, 0, "c"))
			client.expect(packets.Connack, 0)
			client.send(packet(c.kind<<4|flagDup|2, c.body))
			if version == 3 {
				client.expect(c.answer, 7)
			} else {
				client.closed(0)
			}
		}
	}
}
