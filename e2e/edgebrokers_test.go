package e2e

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	mochi "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/dev/devedge"
)

// onceCases publish one payload without a timestamp, with one packet ID. See onceClient.step for the words.
var onceCases = map[string]struct {
	steps string
	rows  int
}{
	"QoS 1 resent":                      {"clean qos1 clean dup1", 1},
	"QoS 1 resent twice in a session":   {"durable qos1 durable dup1 durable dup1", 1},
	"QoS 1 whose original was lost":     {"clean dup1", 1},
	"equal QoS 1 messages":              {"clean qos1 qos1 clean qos1", 3},
	"no ID, QoS 1 resent":               {"nameless qos1 nameless dup1", 1},
	"no ID, QoS 2 resent":               {"nameless qos2 nameless dup2 release", 1},
	"no ID, equal messages":             {"nameless qos1 nameless qos1", 2},
	"no ID, original lost":              {"nameless dup1", 1},
	"no ID, resent with the given one":  {"nameless qos1 assigned dup1", 1},
	"QoS 2 resent":                      {"durable qos2 durable dup2 release", 1},
	"QoS 2 resent without DUP":          {"durable qos2 durable qos2 release", 1},
	"QoS 2 restarted without a session": {"clean qos2 release clean dup2 release", 1},
	"PUBREL resent":                     {"durable qos2 release durable release", 1},
	"equal QoS 2 messages":              {"durable qos2 release qos2 release", 2},
	"equal QoS 2, original lost":        {"durable qos2 release durable qos2 release durable dup2 release", 3},
	"equal QoS 2, resent twice":         {"durable qos2 release durable dup2 durable dup2 release", 2},
	"equal QoS 2 in a new session":      {"durable qos2 clean durable qos2 release", 2},
}

func bothBrokersStoreOnce(t *testing.T, c *devcluster.Cluster) {
	node, s := c.Nodes()[0], startEdge(t, c, "once", "")
	var checks []func()
	for broker, address := range map[string]string{"cluster": node.MQTT, "agent": s.MQTT} {
		for _, version := range []byte{4, 5} {
			for name, test := range onceCases {
				client := &onceClient{edgeSite: s, address: address, version: version, device: fmt.Sprint("once-", len(checks))}
				for word := range strings.FieldsSeq(test.steps) {
					client.step(word)
				}
				client.socket.Close()
				checks = append(checks, func() {
					if rows, err := readings(t.Context(), node, client.device); err != nil || len(rows) != test.rows {
						t.Errorf("%s, protocol %d, %s: %d rows, want %d; error %v", broker, version, name, len(rows), test.rows, err)
					}
				})
			}
		}
	}
	s.await(devedge.Drained)
	for _, check := range checks {
		check()
	}
}

// onceClient sends single packets.
type onceClient struct {
	*edgeSite
	address, device string
	version         byte
	assigned        string // by an MQTT 5 broker
	socket          net.Conn
	codec           *mochi.Client
}

func (c *onceClient) step(word string) {
	switch word {
	case "clean", "durable":
		c.reconnect(c.device, word == "clean")
	case "nameless":
		c.reconnect("", true)
	case "assigned":
		c.reconnect(c.assigned, true)
	case "qos1", "dup1":
		c.pulse(1, word == "dup1", packets.Puback)
	case "qos2", "dup2":
		c.pulse(2, word == "dup2", packets.Pubrec)
	case "release":
		c.exchange(packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Pubrel, Qos: 1}, PacketID: 1}, packets.Pubcomp)
	default:
		c.t.Fatalf("unknown step %q", word)
	}
}

func (c *onceClient) reconnect(id string, clean bool) {
	if c.socket != nil {
		c.socket.Close()
	}
	var err error
	c.socket, err = net.Dial("tcp", c.address)
	c.must(err)
	c.must(c.socket.SetDeadline(time.Now().Add(time.Minute)))
	c.codec = mochi.New(&mochi.Options{Capabilities: &mochi.Capabilities{}}).NewClient(c.socket, "", id, false)
	c.codec.Properties.ProtocolVersion = c.version
	connect := packets.Packet{
		FixedHeader: packets.FixedHeader{Type: packets.Connect},
		Connect:     packets.ConnectParams{ProtocolName: []byte("MQTT"), Clean: clean, ClientIdentifier: id},
		Properties:  packets.Properties{SessionExpiryInterval: 3600, SessionExpiryIntervalFlag: !clean},
	}
	c.assigned = c.exchange(connect, packets.Connack).Properties.AssignedClientID
}

func (c *onceClient) pulse(qos byte, dup bool, response byte) {
	c.exchange(packets.Packet{
		FixedHeader: packets.FixedHeader{Type: packets.Publish, Qos: qos, Dup: dup},
		PacketID:    1, TopicName: "devices/" + c.device + "/telemetry", Payload: []byte(`{"sensors":{"pulse":1}}`),
	}, response)
}

func (c *onceClient) exchange(request packets.Packet, kind byte) packets.Packet {
	c.must(c.codec.WritePacket(request))
	var header packets.FixedHeader
	c.must(c.codec.ReadFixedHeader(&header))
	response, err := c.codec.ReadPacket(&header)
	if c.must(err); header.Type != kind {
		c.t.Fatalf("%s got %s, want %s", c.device, packets.PacketNames[header.Type], packets.PacketNames[kind])
	}
	return response
}
