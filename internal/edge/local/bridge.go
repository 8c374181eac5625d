package local

import (
	"bytes"
	"context"
	"sync"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/protocol/bridge"
	"github.com/sluice-iot/sluice/telemetry"
)

// bridgedTopicsMax bounds the memory of bridgedTopics to about 1 MB. Replays on further topics are stored.
const bridgedTopicsMax = 16_384

// bridgedTopics recognizes the retained messages that bridges replay. It is not saved, which would cost flash writes.
type bridgedTopics struct {
	mu      sync.Mutex // a leaf
	history map[uint64]bridge.History
}

// replayed reports whether m is a replay, and records it otherwise.
func (t *bridgedTopics) replayed(m *telemetry.Bridged, now int64, superseded bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	history, known := t.history[m.Topic]
	if history.IsReplay(m, now, superseded) {
		return true
	}
	if t.history == nil {
		t.history = map[uint64]bridge.History{}
	}
	if known || len(t.history) < bridgedTopicsMax {
		history.Record(m, now)
		t.history[m.Topic] = history
	}
	return false
}

func (t *bridgedTopics) forget(m *telemetry.Bridged) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.history, m.Topic)
}

// noteBridged returns nil unless pk is a retained publish of a client that has announced itself as a bridge.
func (c *conn) noteBridged(pk *packets.Packet) *telemetry.Bridged {
	if bridge.IsStateTopic(pk.TopicName) && c.replays.Load() == nil {
		c.replays.Store(bridge.NewDetector(c.client.ID))
	}
	return c.replays.Load().Publish(pk, time.Now())
}

// storeUnlessReplayed leaves a retransmission to the Intake, because its original may not be synced yet.
func (c *conn) storeUnlessReplayed(ctx context.Context, p *publish, t *telemetry.Publish) {
	if p.bridged == nil || t.Quarantine != "" {
		c.store(ctx, p, t)
		return
	}
	result := make(chan telemetry.Result, 1)
	p.result = result
	if c.b.bridged.replayed(p.bridged, t.Received, c.b.retainsOther(p.message)) && !p.dup {
		c.b.counters.addReplayed()
		result <- telemetry.Result{Duplicate: 1}
		return
	}
	c.b.intake.Publish(ctx, t, func(r telemetry.Result) {
		if r.Applied+r.Duplicate == 0 {
			c.b.bridged.forget(p.bridged)
		}
		result <- r
	})
}

// retainsOther reports whether another client has retained a different payload on the topic of m.
func (b *broker) retainsOther(m *message) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	current := b.retained[m.Topic]
	return current != nil && current.origin != m.origin && !bytes.Equal(current.Payload, m.Payload)
}
