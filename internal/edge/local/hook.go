package local

import (
	"strings"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"
)

// hook passes mochi's events to the conn that they belong to. Except for OnPacketEncode, they run on its reading goroutine.
type hook struct{ mqtt.HookBase }

func connOf(cl *mqtt.Client) *conn { return cl.Net.Conn.(*conn) }

func (*hook) ID() string { return "sluice" }

func (*hook) Provides(event byte) bool {
	switch event {
	case mqtt.OnConnect, mqtt.OnConnectAuthenticate, mqtt.OnSessionEstablished, mqtt.OnPacketRead, mqtt.OnPacketEncode,
		mqtt.OnACLCheck, mqtt.OnSubscribed, mqtt.OnUnsubscribe, mqtt.OnPacketProcessed:
		return true
	}
	return false
}

// OnConnect authenticates, because OnConnectAuthenticate cannot choose a reason code.
func (*hook) OnConnect(cl *mqtt.Client, pk packets.Packet) error {
	return connOf(cl).connect(cl, &pk.Connect)
}

func (*hook) OnConnectAuthenticate(cl *mqtt.Client, _ packets.Packet) bool {
	return connOf(cl).session != nil
}

func (*hook) OnSessionEstablished(cl *mqtt.Client, _ packets.Packet) { connOf(cl).resumeDelivery() }

// OnPacketEncode announces the topic aliases that mochi supports.
func (*hook) OnPacketEncode(_ *mqtt.Client, pk packets.Packet) packets.Packet {
	if pk.FixedHeader.Type == packets.Connack {
		pk.Properties.TopicAliasMaximum = topicAliasMax
	}
	return pk
}

// OnPacketRead takes over the QoS flows. It replaces their packets with a PUBACK for ID 0, which mochi ignores.
func (*hook) OnPacketRead(cl *mqtt.Client, pk packets.Packet) (packets.Packet, error) {
	switch c := connOf(cl); pk.FixedHeader.Type {
	case packets.Publish:
		if alias := pk.Properties.TopicAlias; alias > 0 && alias <= topicAliasMax {
			pk.TopicName, pk.Properties.TopicAliasFlag = cl.State.TopicAliases.Inbound.Set(alias, strings.Clone(pk.TopicName)), false
			pk.Properties.TopicAlias = 0
		}
		if pk.PublishValidate(topicAliasMax) != packets.CodeSuccess {
			return pk, nil // mochi disconnects with the code
		}
		c.receive(&pk)
	case packets.Pubrel:
		c.receiveRelease(pk.PacketID)
	case packets.Puback, packets.Pubrec, packets.Pubcomp:
		c.acknowledged(pk.FixedHeader.Type, pk.PacketID, pk.ReasonCode)
	case packets.Disconnect:
		if c.reason == packets.CodeDisconnect.Code {
			c.will = nil
		}
		return pk, nil
	default:
		return pk, nil
	}
	return packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Puback}}, nil
}

// OnACLCheck sees only the filters of SUBSCRIBE.
func (*hook) OnACLCheck(cl *mqtt.Client, filter string, write bool) bool {
	return !write && connOf(cl).admitFilter(filter)
}

func (*hook) OnSubscribed(cl *mqtt.Client, pk packets.Packet, codes []byte) {
	for i, code := range codes {
		if code < packets.ErrUnspecifiedError.Code {
			connOf(cl).subscribed(pk.Filters[i])
		}
	}
}

func (*hook) OnPacketProcessed(cl *mqtt.Client, pk packets.Packet, _ error) {
	if pk.FixedHeader.Type == packets.Subscribe {
		connOf(cl).resumeDelivery()
	}
}

func (*hook) OnUnsubscribe(cl *mqtt.Client, pk packets.Packet) packets.Packet {
	c := connOf(cl)
	c.b.mu.Lock()
	defer c.b.mu.Unlock()
	for _, sub := range pk.Filters {
		c.b.removeFilter(c.session, sub.Filter)
	}
	return pk
}
