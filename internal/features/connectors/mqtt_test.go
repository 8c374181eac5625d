package connectors

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/packets"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// scriptedBroker lets a test play the other broker. e2e/migration uses a real one.
type scriptedBroker struct {
	*mqttConn
	t        *testing.T
	listener net.Listener
	cfg      v1.ConnectorConfig
}

func startScriptedBroker(t *testing.T) (*scriptedBroker, *testNode) {
	listener := try(net.Listen("tcp", "127.0.0.1:0")).must(t)
	t.Cleanup(func() { listener.Close() })
	b := &scriptedBroker{t: t, listener: listener, cfg: v1.ConnectorConfig{Type: v1.ConnectorMQTT, Servers: []string{listener.Addr().String()}}}
	n := startNode(t)
	noError(t, n.mapper.Set(map[string]string{"site": `rules: [{topic: "site/{device}/{sensor}", payload: number}]`}))
	n.set(v1.ConnectorSource, b.cfg)
	b.accept(false)
	return b, n
}

// next skips pings, and returns nil at the end of the connection.
func (b *scriptedBroker) next() packets.Packet {
	for {
		packet, err := b.receive()
		if err != nil {
			return nil
		}
		if packet.Type != packets.PINGREQ && packet.Type != packets.DISCONNECT {
			return packet.Content
		}
	}
}

// accept returns the filters that the source unsubscribes from.
func (b *scriptedBroker) accept(present bool) (unsubscribed []string) {
	socket := try(b.listener.Accept()).must(b.t)
	b.t.Cleanup(func() { socket.Close() })
	socket.SetReadDeadline(time.Now().Add(time.Minute))
	b.mqttConn = &mqttConn{Conn: socket, in: bufio.NewReader(socket)}
	if c := b.next().(*packets.Connect); c.CleanStart || c.WillFlag || c.ClientID != "sluice-test" {
		b.t.Errorf("got %v, want a persistent session without a will", c)
	}
	noError(b.t, b.send(&packets.Connack{SessionPresent: present, Properties: &packets.Properties{}}))
	request := b.next()
	if u, ok := request.(*packets.Unsubscribe); ok {
		unsubscribed = u.Topics
		request = b.next()
	}
	noError(b.t, b.send(&packets.Suback{PacketID: request.(*packets.Subscribe).PacketID, Reasons: []byte{1}, Properties: &packets.Properties{}}))
	return unsubscribed
}

func (b *scriptedBroker) publish(topic string, first, count uint16) {
	var list []io.WriterTo
	for id := first; id < first+count; id++ {
		list = append(list, &packets.Publish{Topic: topic, Payload: []byte("1"), QoS: 1, PacketID: id, Properties: &packets.Properties{}})
	}
	noError(b.t, b.send(list...))
}

func (b *scriptedBroker) wantAcks(first, count uint16) {
	b.t.Helper()
	for id := first; id < first+count; id++ {
		if ack, ok := b.next().(*packets.Puback); !ok || ack.PacketID != id {
			b.t.Fatalf("got %v, want the PUBACK for %d", ack, id)
		}
	}
}

func TestMQTTSourceAcknowledgesOnlyDurableMessages(t *testing.T) {
	b, n := startScriptedBroker(t)
	n.full.Store(true)
	b.publish("site/m1/temp", 1, 1)
	if packet := b.next(); packet != nil {
		t.Fatalf("got %v for a message that is not stored", packet)
	}
	n.full.Store(false)
	b.accept(true)
	b.publish("site/m1/temp", 1, 1)
	b.publish("unmapped/topic", 2, 1)
	b.wantAcks(1, 2)
	status := n.awaitRecords(2)
	if stored := n.stored(); len(stored) != 1 || stored[0].Device != "m1" || status.Skipped != 1 || len(n.Alarms()) > 0 {
		t.Errorf("got %+v, the status %+v and the alarms %v", stored, status, n.Alarms())
	}
}

func TestMQTTSourceReportsLosses(t *testing.T) {
	b, n := startScriptedBroker(t)
	b.publish("site/m1/temp", 1, 100)
	b.publish("site/m1/temp", 151, 1)
	n.awaitAlarm("skipped at least 50 packet IDs")
	n.awaitRecords(101)
	b.Close()
	b.accept(false)
	n.awaitAlarm("no longer had the session")
}

func TestMQTTSourceNamesASmallWindow(t *testing.T) {
	b, n := startScriptedBroker(t)
	const window = 32
	for first := uint16(1); !strings.Contains(n.awaitRecords(0).Notice, "only 32 messages"); first += window {
		if first > 60_000 {
			t.Fatal("no notice names the window")
		}
		b.publish("unmapped/topic", first, window)
		b.wantAcks(first, window)
	}
}

func TestMQTTSourceDropsItsFormerFilters(t *testing.T) {
	b, n := startScriptedBroker(t)
	n.await("the session is saved", func(v1.ConnectorStatus) bool {
		return strings.Contains(n.docs.Texts(t.Context(), "checkpoints")["test"], "filters")
	})
	b.cfg.Filters = []string{"site/#"}
	n.set(v1.ConnectorSource, b.cfg)
	if got := b.accept(true); !slices.Equal(got, []string{"#"}) {
		t.Errorf("unsubscribed from %q, want #", got)
	}
}

func TestMQTTFiltersMustNotOverlap(t *testing.T) {
	for filters, valid := range map[string]bool{
		"a/# b/#": true, "a/+ a/b/c": true, "# $SYS/#": true, "a/# a": false, "a/+/c +/b/c": false, "a/#/b": false, "$share/g/a": false,
	} {
		d := definition{id: id{v1.ConnectorSource, "old"}}
		d.ConnectorConfig = v1.ConnectorConfig{Type: v1.ConnectorMQTT, Servers: []string{"old:1883"}, Filters: strings.Fields(filters)}
		if err := d.validate(); (err == nil) != valid {
			t.Errorf("%s: got %v", filters, err)
		}
	}
}

func FuzzMQTTReceive(f *testing.F) {
	f.Add([]byte("\x32\x07\x00\x01a\x00\x01\x001"))
	f.Add([]byte("\x90\x02\x00\x01"))
	f.Fuzz(func(t *testing.T, data []byte) {
		c := &mqttConn{in: bufio.NewReader(bytes.NewReader(data))}
		if packet, err := c.receive(); err == nil && packet == nil {
			t.Errorf("%x gives neither a packet nor an error", data)
		}
	})
}
