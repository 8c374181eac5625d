package broker

import (
	"github.com/sluice-iot/sluice/broker/pubsub"
	"github.com/sluice-iot/sluice/shard/device/session"
)

// acknowledge removes a delivered message from its durable queue. Further deliveries do not wait for that, but the message
// takes room until then. So it is deferred only if such messages can fill no more than a quarter of the queue.
func (b *Broker) acknowledge(ref session.Ref, o *outgoing) {
	const room = 4 * pubsub.DeferredMax
	if b.cfg.QueueMax >= room && b.cfg.QueueBytesMax >= room*o.m.Bytes() && !o.m.Urgent() {
		b.cluster.AckLater(ref, o.seq)
		return
	}
	b.cluster.Ack(ref, o.seq)
}
