package connectors

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// queueHooks keeps records from overtaking a failed one. After a rejection, the Kafka client fails the records in the
// partition's queue, but sends those that reach the queue later. Manual flushing alone does not prevent that: the client
// queues records in the background until it knows the topic, and its sender can outlast the previous flush.
type queueHooks struct {
	queued   chan struct{} // signals that a record has reached its partition's queue
	queueing sync.Mutex    // held while a page is queued
}

var (
	_ kgo.HookProduceRecordPartitioned = (*queueHooks)(nil)
	_ kgo.HookBrokerRead               = (*queueHooks)(nil)
)

func (h *queueHooks) OnProduceRecordPartitioned(*kgo.Record, int32) {
	select {
	case h.queued <- struct{}{}:
	default:
	}
}

// OnBrokerRead delays a produce response until the whole page is queued.
func (h *queueHooks) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.Produce.Int16() {
		h.queueing.Lock()
		defer h.queueing.Unlock()
	}
}

// orderedProducer is a Kafka client with queueHooks. It must be closed after a record has failed.
type orderedProducer struct {
	*kgo.Client
	hooks *queueHooks
}

// enqueue queues messages until one fails or ctx ends. It calls done once for each message, with its index and result.
func (p *orderedProducer) enqueue(ctx context.Context, messages []message, done func(int, error)) {
	p.hooks.queueing.Lock()
	defer p.hooks.queueing.Unlock()
	healthy, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	for i, m := range messages {
		if healthy.Err() != nil {
			done(i, context.Cause(healthy))
			continue
		}
		record := &kgo.Record{Key: []byte(m.device), Value: m.value, Headers: []kgo.RecordHeader{{Key: idHeader, Value: []byte(m.id)}}}
		p.Produce(ctx, record, func(_ *kgo.Record, err error) {
			if err != nil {
				fail(err)
			}
			done(i, err)
		})
		select {
		case <-p.hooks.queued:
		case <-healthy.Done():
		}
	}
}
