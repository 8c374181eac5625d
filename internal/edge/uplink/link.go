package uplink

import (
	"context"

	"github.com/eclipse/paho.golang/packets"

	"github.com/sluice-iot/sluice/internal/edge"
)

// Publish implements edge.Link.
func (c *client) Publish(ctx context.Context, m *edge.Packet) error {
	p := toPublish(m)
	return await(ctx, c.begin(ctx, p, &p.PacketID))
}

// Subscribe implements edge.Link.
func (c *client) Subscribe(ctx context.Context, filter string) error {
	p := &packets.Subscribe{Subscriptions: []packets.SubOptions{{Topic: filter, QoS: 1, NoLocal: true}}, Properties: &packets.Properties{}}
	return await(ctx, c.begin(ctx, p, &p.PacketID))
}

// Unsubscribe implements edge.Link.
func (c *client) Unsubscribe(ctx context.Context, filter string) error {
	p := &packets.Unsubscribe{Topics: []string{filter}, Properties: &packets.Properties{}}
	return await(ctx, c.begin(ctx, p, &p.PacketID))
}

func toPublish(m *edge.Packet) *packets.Publish {
	properties := &packets.Properties{ContentType: m.ContentType, ResponseTopic: m.ResponseTopic, CorrelationData: m.CorrelationData}
	if m.ExpirySeconds > 0 {
		properties.MessageExpiry = &m.ExpirySeconds
	}
	for _, pair := range m.UserProperties {
		properties.User = append(properties.User, packets.User{Key: pair[0], Value: pair[1]})
	}
	return &packets.Publish{Topic: m.Topic, Payload: m.Payload, Retain: m.Retain, QoS: 1, Properties: properties}
}

func fromPublish(p *packets.Publish) *edge.Packet {
	m := &edge.Packet{
		Topic: p.Topic, Payload: p.Payload, Retain: p.Retain,
		ContentType: p.Properties.ContentType, ResponseTopic: p.Properties.ResponseTopic, CorrelationData: p.Properties.CorrelationData,
	}
	if expiry := p.Properties.MessageExpiry; expiry != nil {
		m.ExpirySeconds = max(*expiry, 1)
	}
	for _, pair := range p.Properties.User {
		m.UserProperties = append(m.UserProperties, [2]string{pair.Key, pair.Value})
	}
	return m
}
