package connectors

import (
	"bufio"
	"net"
	"strings"
	"testing"

	"github.com/eclipse/paho.golang/packets"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

func TestNewMQTTSourceDiscardsTheSessionOfAnotherCluster(t *testing.T) {
	listener := try(net.Listen("tcp", "127.0.0.1:0")).must(t)
	t.Cleanup(func() { listener.Close() })
	b, n := &scriptedBroker{t: t}, startNode(t)
	noError(t, n.mapper.Set(map[string]string{"site": `rules: [{topic: "site/{device}/{sensor}", payload: number}]`}))
	n.set(v1.ConnectorSource, v1.ConnectorConfig{Type: v1.ConnectorMQTT, Servers: []string{listener.Addr().String()}})
	for _, clean := range []bool{false, true} {
		socket := try(listener.Accept()).must(t)
		t.Cleanup(func() { socket.Close() })
		b.mqttConn = &mqttConn{Conn: socket, in: bufio.NewReader(socket)}
		if c := b.next().(*packets.Connect); c.CleanStart != clean {
			t.Fatalf("got a clean start of %t, want %t", c.CleanStart, clean)
		}
		noError(t, b.send(&packets.Connack{SessionPresent: !clean, Properties: &packets.Properties{}}))
		if !clean { // the source may have closed the connection already
			_ = b.send(&packets.Publish{Topic: "site/old/temp", Payload: []byte("1"), QoS: 1, PacketID: 9, Properties: &packets.Properties{}})
		}
	}
	request := b.next().(*packets.Subscribe)
	if saved := n.docs.Texts(t.Context(), "checkpoints")["test"]; !strings.Contains(saved, "session") {
		t.Errorf("the source subscribes with the checkpoint %s, want one with its session", saved)
	}
	noError(t, b.send(&packets.Suback{PacketID: request.PacketID, Reasons: []byte{1}, Properties: &packets.Properties{}}))
	b.publish("site/m1/temp", 1, 1)
	b.wantAcks(1, 1)
	n.awaitAlarm("another cluster")
	if got := n.stored(); len(got) != 1 {
		t.Errorf("stored %v, want only the new message", got)
	}
}
