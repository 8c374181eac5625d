package local

import (
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/edge"
)

// messageOverhead and deliveryOverhead are the sizes of the structs, with their entries in maps and slices.
const (
	messageOverhead  = 240
	deliveryOverhead = 72
)

// message is shared by its subscribers. Only refs changes after it is distributed.
type message struct {
	edge.Packet
	qos     byte
	text    bool   // the payload format indicator
	origin  string // client ID
	created time.Time
	refs    int // deliveries
}

func newMessage(topic string, payload []byte, props *packets.Properties) *message {
	m := &message{text: props.PayloadFormat == 1, Packet: edge.Packet{Topic: topic, Payload: payload, ContentType: props.ContentType,
		ResponseTopic: props.ResponseTopic, CorrelationData: props.CorrelationData, ExpirySeconds: props.MessageExpiryInterval}}
	for _, p := range props.User {
		m.UserProperties = append(m.UserProperties, [2]string{p.Key, p.Val})
	}
	return m
}

func (m *message) cost() int {
	const pairBytes = 32
	n := messageOverhead + len(m.Topic) + len(m.Payload) + len(m.ContentType) + len(m.ResponseTopic) + len(m.CorrelationData)
	for _, p := range m.UserProperties {
		n += pairBytes + len(p[0]) + len(p[1])
	}
	return n
}

func (m *message) secondsLeft() int64 {
	return int64(m.ExpirySeconds) - int64(time.Since(m.created)/time.Second)
}

func (m *message) expired() bool { return m.ExpirySeconds > 0 && m.secondsLeft() <= 0 }

// delivery is a message on its way to one session.
type delivery struct {
	*message               // nil once it is settled
	identifiers []int      // of the subscriptions
	done        func(bool) // of a command
	packetID    uint16     // 0 until it is sent
	qos         byte
	retain      bool
	released    bool // PUBREC has arrived
}

func newDelivery(m *message, sub packets.Subscription) *delivery {
	d := &delivery{message: m, qos: min(m.qos, sub.Qos), retain: m.Retain && sub.RetainAsPublished}
	for _, id := range sub.Merge(sub).Identifiers {
		if id > 0 {
			d.identifiers = append(d.identifiers, id)
		}
	}
	return d
}

func (d *delivery) packet(dup bool) packets.Packet {
	if d.released {
		return packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Pubrel, Qos: 1}, PacketID: d.packetID}
	}
	props := packets.Properties{ContentType: d.ContentType, ResponseTopic: d.ResponseTopic, CorrelationData: d.CorrelationData,
		SubscriptionIdentifier: d.identifiers, PayloadFormat: 1, PayloadFormatFlag: d.text}
	if d.ExpirySeconds > 0 {
		props.MessageExpiryInterval = uint32(max(d.secondsLeft(), 1))
	}
	for _, p := range d.UserProperties {
		props.User = append(props.User, packets.UserProperty{Key: p[0], Val: p[1]})
	}
	return packets.Packet{FixedHeader: packets.FixedHeader{Type: packets.Publish, Qos: d.qos, Retain: d.retain, Dup: dup},
		PacketID: d.packetID, TopicName: d.Topic, Payload: d.Payload, Properties: props}
}
