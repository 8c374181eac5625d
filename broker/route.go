package broker

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// Cluster is what the brokers of all nodes have in common: the subscriptions, and the
// sessions of all clients, which live in the shards. Only methods that take a context
// may block.
type Cluster interface {
	// Subscribe announces a filter of a client of this node; announced waits until
	// every node holds it, and all filters announced before. Each call is undone by
	// one Unsubscribe.
	Subscribe(filter string) (announced func(context.Context) error)
	Unsubscribe(filter string)
	// Wanted reports whether anybody anywhere has subscribed to anything; it costs
	// next to nothing.
	Wanted() bool
	// Heard reports whether a message on a topic would go to another node or to a shard. It costs a look at the index.
	Heard(topic string) bool
	// Publish gives m to the durable sessions and the connected clients of all nodes,
	// those of this one through Broker.Deliver, and keeps it if it is retained. done is
	// called exactly once: with nil when m is safe, with session.ErrFull when it cannot
	// be retained and went nowhere, or with another error when its outcome is unknown. The
	// key is zero except for PublishOnce.
	Publish(m *session.Message, key session.Key, done func(error))
	// Pause slows down who publishes as a client of another node, so that those who read can
	// follow. It does not wait.
	Pause(client string, d time.Duration)
	// Retained reads the next retained messages where c is, and moves it. An error is about
	// shards that c comes to again.
	Retained(ctx context.Context, c *session.Cursor) ([]*session.Message, error)
	Sessions
	// Reassign does not wait. It may call Broker.Deliver before it returns.
	Reassign(m *session.Message, group string)
}

// Sessions operates on the sessions in their shards. If a session has another owner by
// now, operations with its Ref change nothing, and lead to a call of Broker.Fence.
type Sessions interface {
	// Connect takes over the session of a client id from its owner before. If ctx ends
	// first, late is called once with the outcome when it comes, on a goroutine of its own.
	// If late is nil, the session is given back.
	Connect(ctx context.Context, c session.Connect, late func(session.Connected, error)) (session.Connected, error)
	// Disconnect gives it back; see session.AppendDisconnect.
	Disconnect(ref session.Ref, will bool, minDelay, expiry time.Duration, sent uint64)
	// Attach says that the client is still connected.
	Attach(ref session.Ref)
	// Change adds and removes subscriptions of a durable session, and returns when every
	// node routes by them.
	Change(ctx context.Context, ref session.Ref, add []session.Subscription, remove []string) error
	// Fetch gets what is queued from a number on. done is called at most once, never
	// on the caller's goroutine.
	Fetch(ref session.Ref, from uint64, done func(items []session.Item, last uint64))
	// Enqueue puts a message into the queue if there is room, and then calls done.
	Enqueue(ref session.Ref, m *session.Message, qos byte, retain bool, ids []uint32, done func())
	// Ack and Release report the client's answers to a queued message (PUBACK or PUBCOMP,
	// and PUBREC). Release calls done when that is in the log.
	Ack(ref session.Ref, seq uint64)
	Release(ref session.Ref, seq uint64, done func())
	// Number gives a publish of QoS 2 from a durable session its number. Until Forget, a
	// publish with the same packet id is a repeat and has the same one, on whichever node it
	// arrives. PublishOnce is Publish for a message with a number. All three call done once.
	Number(ref session.Ref, id uint16, topic string, done func(session.Receipt, error))
	PublishOnce(ref session.Ref, id uint16, r session.Receipt, m *session.Message, done func(error))
	Forget(ref session.Ref, id uint16, done func(error))
	// ShardOf is the shard of a client id.
	ShardOf(client string) telemetry.ShardID
	// AckLater is Ack, but lets the commit wait for a common round.
	AckLater(ref session.Ref, seq uint64)
	// Confirm blocks until no node routes without subscriptions that the session already has.
	Confirm(ctx context.Context, ref session.Ref, subs []session.Subscription) error
}

// Deliver gives m to the matching sessions of this node, and for each of the
// shared groups to one member. It waits for nobody; a publisher that is too fast is
// slowed down afterwards.
func (b *Broker) Deliver(m *session.Message, groups []string) {
	now := time.Now()
	if strings.HasPrefix(m.Topic, "$") {
		b.ringAddresses(m.Topic)
	}
	var list []*subscriber
	reassigned := len(groups) > 0 && groups[0] == session.OnlyGroups
	if reassigned {
		groups = groups[1:]
	} else {
		list = b.subs.match(m)
	}
	if len(list) > 0 {
		m.Unwanted = false // the hub does not know the subscriptions of this node one by one
	}
	if m.Unclaimed && slices.ContainsFunc(list, func(v *subscriber) bool { return !session.IsCatchAll(v.sub.Filter) }) {
		m.Unclaimed = false
	}
	if !slices.ContainsFunc(list, func(v *subscriber) bool { return v.sub.Filter != list[0].sub.Filter }) {
		for i := range list { // a session has each filter once
			b.deliver(m, list[i:i+1], now)
		}
	} else {
		bySession := make(map[*live][]*subscriber, len(list))
		for _, v := range list {
			bySession[v.s] = append(bySession[v.s], v)
		}
		for _, own := range bySession {
			b.deliver(m, own, now)
		}
	}
	for _, group := range groups {
		if v := b.subs.next(group, m.Topic); v != nil {
			b.deliver(m, []*subscriber{v}, now)
		} else if !reassigned { // the member left while the message was on its way
			b.reassign(m, group)
		}
	}
}

// deliver gives m to the session of the subscriptions, which all match.
func (b *Broker) deliver(m *session.Message, list []*subscriber, now time.Time) {
	s := list[0].s
	if list[0].rings() || !s.rights.Allow(auth.Receive, m.Topic) {
		return
	}
	sub, ids := merge(list)
	if s.durable && min(m.QoS, sub.QoS) > 0 {
		return // comes from its shard
	}
	s.slow(b, m, s.deliver(b, m, &sub, ids, false, now))
}
