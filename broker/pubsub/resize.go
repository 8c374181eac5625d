package pubsub

import (
	"context"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

// While the number of shards changes, the hub keeps what its clients do, and finds the shards for it afterwards. Notices and
// the word that a will was sent go on: they are bound to the shard that has made them.

// Hold keeps publishes and operations of sessions, in their order, until Resume.
func (h *Hub) Hold() { h.gate.Close() }

// Resume lets them go on.
func (h *Hub) Resume() {
	h.quiet.Store(false)
	h.gate.Open()
}

// Quiet reports whether the shards have everything from before Hold, and every notice of those led here has arrived.
func (h *Hub) Quiet() bool {
	if !h.gate.Empty() {
		return false
	}
	h.waitMu.Lock() // in the order in which a message goes
	waiting := h.waiting.busy() || h.unrouted.busy()
	h.waitMu.Unlock()
	quiet := !waiting && h.lines.turns.Load() == 0 && !slices.ContainsFunc(h.notices.all(), (*noticeBox).busy) && h.idle()
	h.quiet.Store(quiet && h.gate.Closed())
	return quiet
}

func (b *noticeBox) busy() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.leads && (len(b.kept) > 0 || b.told < b.delivered)
}

// submitFor is submit to the shard of a client's session.
func (h *Hub) submitFor(client string, body []byte, done func(session.Answer, error)) {
	h.queueFor(ofSessions, client, operation{body: body, done: done})
}

func (h *Hub) queueFor(kind int, client string, op operation) {
	if h.gate.Enter() {
		defer h.gate.Leave()
		h.queue(kind, h.ShardOf(client), op)
	} else if !h.gate.Hold(int64(len(op.body)), heldOperationsMax, func() { h.queue(kind, h.ShardOf(client), op) }) {
		fail(op.done, ErrBusy)
	}
}

// Bytes that are kept. Operations have room when publishes have none.
const (
	heldPublishesMax  = 4 * laneBytesMax
	heldOperationsMax = heldPublishesMax + laneBytesMax
)

func (h *Hub) publishAtGate(m *session.Message, key session.Key, chosen takers, done func(error)) {
	if h.gate.Enter() {
		defer h.gate.Leave()
		h.publishNow(m, key, chosen, done)
	} else if !h.gate.Hold(int64(m.Bytes()), heldPublishesMax, func() { h.publishNow(m, key, chosen, done) }) {
		go done(ErrBusy)
	}
}

// between puts a question to shards before or after a change of their number, and again if one has begun meanwhile.
func (h *Hub) between(ctx context.Context, ask func() error) error {
	for {
		if err := h.gate.Pass(ctx); err != nil {
			return err
		}
		h.gate.Leave() // nothing has to wait for a question
		if err := ask(); err == nil || !h.gate.Closed() {
			return err
		}
	}
}

// Resized implements shard.Sessions: what is announced for a shard becomes these filters, as they are covered among count shards.
func (h *Hub) Resized(id telemetry.ShardID, count uint32, filters []session.FilterChange) {
	h.leadMu.Lock()
	defer h.leadMu.Unlock()
	h.counts[id] = count
	term, ok := h.led[id]
	if !ok {
		return
	}
	source, changes := shardSource(id), h.changes(id, filters)
	gone := h.board.filters(source)
	for _, c := range changes {
		delete(gone, c.filter)
	}
	for _, filter := range slices.Sorted(maps.Keys(gone)) {
		changes = append(changes, change{filter, 0})
	}
	if m, ok := h.board.set(source, term, changes); ok {
		h.routes.apply(source, m, false, changes)
	}
}

// filters are those that a source announces.
func (b *board) filters(id string) map[string]bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := map[string]bool{}
	if s := b.sources[id]; s != nil {
		for filter, e := range s.entries {
			if e.weight > 0 {
				out[filter] = true
			}
		}
	}
	return out
}
