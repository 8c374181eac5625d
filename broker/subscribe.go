package broker

import (
	"context"
	"encoding/binary"
	"errors"
	"strings"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/protocol/mqttingest"
	"github.com/sluice-iot/sluice/shard/device/session"
)

// handleSubscribe answers SUBSCRIBE when every node knows the new filters, and then
// sends the retained messages that the new subscriptions are owed. mochi does not
// see it: a SUBSCRIBE whose packet id equals that of a message on its way to the
// client is lost there.
func (c *conn) handleSubscribe(pk *packets.Packet) verdict {
	if code := pk.SubscribeValidate(); code != packets.CodeSuccess {
		return c.reject(code)
	}
	c.session.expectRetained()
	codes := make([]byte, len(pk.Filters))
	granted := make([]grant, 0, len(pk.Filters))
	var announced func(context.Context) error // of the last new filter: all before it are known then
	for i := range pk.Filters {
		code, g := c.subscribe(c.subscriptionOf(&pk.Filters[i]))
		codes[i] = code.Code
		if code.Code >= packets.ErrUnspecifiedError.Code {
			c.b.metrics.refused.WithLabelValues("subscription", reasonLabel(code)).Inc()
			if c.version < 5 {
				codes[i] = packets.ErrUnspecifiedError.Code
			}
			continue
		}
		granted = append(granted, g)
		if g.announced != nil {
			announced = g.announced
		}
	}
	if err := c.keepSubscriptions(granted); errors.Is(err, session.ErrNoMemory) {
		return c.reject(codeNoMemory)
	} else if err != nil {
		c.b.log.Debug("timeout saving subscriptions", "client", c.client, "err", err)
		return c.reject(packets.ErrServerUnavailable)
	}
	c.announce(announced)
	if c.send(c.appendSubAck(packets.Suback, pk.PacketID, codes)) != nil {
		return refuse
	}
	filters := make([]string, len(granted))
	for i := range granted {
		filters[i] = granted[i].sub.Filter
		c.sendRetained(&granted[i])
	}
	c.tell(Subscribed, filters)
	c.session.openMailboxes()
	c.session.feedRetained(c.b, c)
	c.awaitRetained()
	if !c.subscribed(filters, false) {
		return c.reject(packets.ErrServerUnavailable)
	}
	return handled
}

// keepSubscriptions brings the subscriptions of a durable session into its shard.
func (c *conn) keepSubscriptions(granted []grant) error {
	if !c.session.durable {
		return nil
	}
	add := make([]session.Subscription, 0, len(granted))
	repeated := true
	for i := range granted {
		if !c.b.answers(granted[i].sub.Filter) {
			add = append(add, granted[i].sub)
			repeated = repeated && granted[i].repeated
		}
	}
	if len(add) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), announceMax)
	defer cancel()
	if repeated {
		return c.b.cluster.Confirm(ctx, c.ref, add)
	}
	return c.b.cluster.Change(ctx, c.ref, add, nil)
}

// announce waits until all nodes know of a subscription. A node that cannot be told
// in time may not route by what it knew before.
func (c *conn) announce(announced func(context.Context) error) {
	if announced == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), announceMax)
	defer cancel()
	if err := announced(ctx); err != nil {
		c.b.log.Debug("timeout announcing subscription to all nodes", "client", c.client, "err", err)
	}
}

// announceMax bounds the wait of a SUBACK for other nodes.
const announceMax = 10 * time.Second

// grant is a subscription that was granted; fresh: the session had none with its filter.
type grant struct {
	sub      session.Subscription
	fresh    bool
	repeated bool // the session had the same subscription, with the same options

	announced func(context.Context) error
}

func (c *conn) subscriptionOf(s *packets.Subscription) session.Subscription {
	_, shared := session.SplitShared(s.Filter)
	return session.Subscription{Filter: s.Filter, QoS: s.Qos, NoLocal: s.NoLocal || c.bridge && !shared, RetainAsPublished: s.RetainAsPublished || c.bridge,
		RetainHandling: s.RetainHandling, ID: uint32(max(s.Identifier, 0))}
}

func (c *conn) subscribe(sub session.Subscription) (packets.Code, grant) {
	filter := sub.Filter
	if rest, ok := strings.CutPrefix(filter, sharePrefix); ok {
		group, inner, found := strings.Cut(rest, "/")
		if !found || group == "" || strings.ContainsAny(group, "+#") {
			return packets.ErrTopicFilterInvalid, grant{}
		}
		filter = inner
	}
	bell, valid := c.b.bell(filter)
	switch {
	case !valid, bell != "" && filter != sub.Filter: // who listens to a mailbox shares it anyway
		return packets.ErrTopicFilterInvalid, grant{}
	case !mqttingest.ValidFilter(filter), c.b.unknown(filter), filter != sub.Filter && c.b.answers(filter): // a group asks nothing
		return packets.ErrTopicFilterInvalid, grant{}
	case !c.rights.Allow(auth.Subscribe, filter):
		return packets.ErrNotAuthorized, grant{}
	}
	sub.Filter = strings.Clone(sub.Filter) // the packet's string pins the packet
	repeated := bell == "" && c.session.has(sub)
	fresh, ok, announced := c.session.subscribe(c.b, sub)
	if !ok {
		return packets.ErrQuotaExceeded, grant{}
	}
	c.b.watchSys(filter)
	return packets.Code{Code: sub.QoS}, grant{sub, fresh, repeated, announced}
}

// sendRetained has what is retained under a subscription's filter sent, and for
// $SYS/... sends the node's figures of this moment.
func (c *conn) sendRetained(g *grant) {
	sub := &g.sub
	_, shared := session.SplitShared(sub.Filter)
	if sub.RetainHandling == 2 || sub.RetainHandling == 1 && !g.fresh || shared {
		return
	}
	if strings.HasPrefix(sub.Filter, sysPrefix) {
		now := time.Now()
		var ids []uint32
		if sub.ID > 0 {
			ids = []uint32{sub.ID}
		}
		for _, m := range c.b.sysMessages(sub.Filter) {
			if c.rights.Allow(auth.Receive, m.Topic) {
				c.session.deliver(c.b, m, sub, ids, true, now)
			}
		}
		return
	}
	if !strings.HasPrefix(sub.Filter, "$") {
		c.session.owe(sub)
	}
}

func (c *conn) handleUnsubscribe(pk *packets.Packet) verdict {
	if code := pk.UnsubscribeValidate(); code != packets.CodeSuccess {
		return c.reject(code)
	}
	codes := make([]byte, len(pk.Filters))
	var ended, gone []string // gone are those of which the shard knows
	for i := range pk.Filters {
		if filter := pk.Filters[i].Filter; !c.session.unsubscribe(c.b, filter) {
			codes[i] = packets.CodeNoSubscriptionExisted.Code
		} else {
			ended = append(ended, filter)
			if !c.b.answers(filter) {
				gone = append(gone, filter)
			}
		}
	}
	if err := c.b.unsubscribed(c, gone); err != nil {
		c.b.log.Debug("timeout removing subscriptions", "client", c.client, "err", err)
		return c.reject(packets.ErrServerUnavailable)
	}
	if c.send(c.appendSubAck(packets.Unsuback, pk.PacketID, codes)) != nil {
		return refuse
	}
	c.tell(Unsubscribed, ended)
	return handled
}

// appendSubAck encodes SUBACK or UNSUBACK; the latter has codes in MQTT 5 only.
func (c *conn) appendSubAck(kind byte, id uint16, codes []byte) []byte {
	if kind == packets.Unsuback && c.version < 5 {
		codes = nil
	}
	size := 2 + len(codes)
	if c.version == 5 {
		size++
	}
	dst := binary.BigEndian.AppendUint16(appendVarint([]byte{kind << 4}, size), id)
	if c.version == 5 {
		dst = append(dst, 0)
	}
	return append(dst, codes...)
}

const (
	sharePrefix = "$share/"
	sysPrefix   = "$SYS/"
)
