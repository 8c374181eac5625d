package broker

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// willAuthor is kept with a will that its client may publish, but whose readings were not authorized at CONNECT: they were
// denied, or no mapping produced any.
type willAuthor struct {
	identity string
	address  string
	// restricted means that the rights belonged to the connection, and cannot be determined later.
	restricted bool
}

// authorMark begins the properties of a will that has an author. No MQTT property has this identifier.
const authorMark = 0

// prependTo returns the properties unchanged if a is nil.
func (a *willAuthor) prependTo(props []byte) []byte {
	if a == nil {
		return props
	}
	b := wire.AppendString([]byte{authorMark}, a.identity)
	b = wire.AppendString(b, a.address)
	b = wire.AppendBool(b, a.restricted)
	return append(b, props...)
}

// cutAuthor returns the message for subscribers, and its author or nil.
func cutAuthor(will *session.Message) (*session.Message, *willAuthor) {
	if len(will.Props) == 0 || will.Props[0] != authorMark {
		return will, nil
	}
	r := wire.NewReader(will.Props[1:])
	author := &willAuthor{identity: r.String(), address: r.String(), restricted: r.Bool()}
	m := *will
	m.Props = r.Rest()
	return &m, author
}

// authorizeWill reports whether c may leave a will. The author is nil unless the will needs another check when it is due.
func (c *conn) authorizeWill(will *packets.ConnectParams) (author *willAuthor, ok bool) {
	if c.b.cfg.Authorizer == nil {
		return nil, true
	}
	if !c.mayPublish(will.WillTopic, will.WillRetain) {
		return nil, false
	}
	as := c.b.ingestTopic(will.WillTopic)
	p := &telemetry.Publish{Client: c.client, Topic: cmp.Or(as, will.WillTopic), Payload: bytes.Clone(will.WillPayload)}
	switch topic := telemetry.ParseTopic(p.Topic); {
	case topic.Kind == telemetry.TopicGateway:
		return nil, denialOf(p, c.mayWrite) == nil
	case topic.Kind == telemetry.TopicDevice:
		return c.willAuthor(), as == "" || c.rights.Writes(topic.ID)
	case topic.Kind != telemetry.TopicOther || c.b.cfg.Mapper == nil || !c.b.cfg.Mapper.Map(p, c.user):
		return c.willAuthor(), true
	case denialOf(p, mayStore(c.rights, will.WillTopic, c.mayWrite)) == nil:
		return nil, true
	}
	return c.willAuthor(), as == ""
}

func (c *conn) willAuthor() *willAuthor {
	who := c.who()
	return &willAuthor{identity: who.Identity, address: who.Address.String(), restricted: who.Policies != nil || who.Claim != ""}
}

// denialOf returns nil if p has telemetry only of devices that may accepts.
func denialOf(p *telemetry.Publish, may func(device string) bool) *telemetry.DeniedError {
	trial := *p
	trial.May = may
	_, err := trial.Messages(telemetry.NewScanner(), nil)
	denied, _ := errors.AsType[*telemetry.DeniedError](err)
	return denied
}

// mapAuthorizedWill is Mapper.MapWill, but sends the will to the quarantine if its author may not store the readings.
func (b *Broker) mapAuthorizedWill(p *telemetry.Publish, author *willAuthor) (bool, error) {
	if b.cfg.Mapper == nil {
		return false, nil
	}
	topic := p.Topic
	payload := p.Payload
	mapped, err := b.cfg.Mapper.MapWill(p)
	if err != nil || !mapped || author == nil || b.cfg.Authorizer == nil {
		return mapped, err
	}
	ctx, cancel := context.WithTimeout(b.requests.ctx, b.cfg.ConnectTimeout)
	defer cancel()
	rights, err := b.cfg.Authorizer.Open(ctx, author.client(p.Client))
	if err != nil {
		return false, fmt.Errorf("determine the permissions of client %s: %w", p.Client, err)
	}
	defer rights.Close()
	writes := mayStore(rights, topic, rights.Writes)
	if denied := denialOf(p, func(device string) bool { return !author.restricted && writes(device) }); denied != nil {
		p.Device = denied.Device
		p.Quarantine = denied.Error()
		p.Payload = payload
		p.Source = nil
	}
	return true, nil
}

func (a *willAuthor) client(id string) auth.Client {
	who := auth.Client{Identity: a.identity, ID: id}
	who.Address, _ = netip.ParseAddr(a.address) // the zero address stands for an unknown one
	if telemetry.ValidDeviceID(a.identity) {
		who.Device = a.identity
	}
	return who
}
