package pubsub

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/mutate"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// missedBytesMax bounds the topics that are remembered for one peer. Beyond it, all topics count as missed.
	missedBytesMax = 128 << 10
	// LossShownFor is how long a possible loss is reported.
	LossShownFor = time.Hour
	// crashedAfter is how long a peer may be silent before the telemetry in its memory counts as lost.
	crashedAfter = 10 * time.Second
)

// Missed describes acknowledged messages of QoS 1 or 2 that may not have reached the clients of a node.
type Missed struct {
	All       bool
	Telemetry bool // on the topic of any device or gateway
	Topics    []string
}

func (m *Missed) empty() bool { return !m.All && !m.Telemetry && len(m.Topics) == 0 }

// Connections closes the connections of clients that the cluster has failed. Neither method blocks.
type Connections interface {
	// Missed closes the connections without a durable session that subscribe to such messages with QoS 1 or 2.
	Missed(m Missed)
	// Interrupt closes the connection of a session, so that its client connects again.
	Interrupt(ref session.Ref)
}

// Supervise sets the connections of this node. It precedes Start.
func (h *Hub) Supervise(c Connections) { h.connections.Store(&c) }

func (h *Hub) closeMissing(m Missed) {
	if c := h.connections.Load(); c != nil && !m.empty() {
		(*c).Missed(m)
	}
}

func (h *Hub) interrupt(ref session.Ref) {
	if c := h.connections.Load(); c != nil {
		(*c).Interrupt(ref)
	} else {
		h.client().Fence(ref)
	}
}

// missedSet collects the messages that a peer may have missed, until the next frame tells it.
type missedSet struct {
	telemetry atomic.Bool
	restarted atomic.Bool // the messages may concern an earlier process of the peer

	mu     sync.Mutex
	all    bool
	topics map[string]struct{}
	bytes  int
}

// add takes a message that may be nil.
func (s *missedSet) add(m *session.Message) {
	switch {
	case m == nil || m.QoS == 0:
	case committed(m):
		s.telemetry.Store(true)
	default:
		s.merge(Missed{Topics: []string{m.Topic}})
	}
}

func (s *missedSet) merge(m Missed) {
	if m.Telemetry {
		s.telemetry.Store(true)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, topic := range m.Topics {
		if _, known := s.topics[topic]; known || s.all {
			continue
		}
		if s.topics == nil {
			s.topics = map[string]struct{}{}
		}
		s.topics[strings.Clone(topic)] = struct{}{}
		s.bytes += len(topic) + framingBytes
	}
	if m.All || s.bytes > missedBytesMax {
		s.all = true
		s.topics = nil
	}
}

func (s *missedSet) empty() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.all && len(s.topics) == 0 && !s.telemetry.Load()
}

func (s *missedSet) take() Missed {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := Missed{All: s.all, Telemetry: s.telemetry.Swap(false)}
	if len(s.topics) > 0 {
		m.Topics = slices.Collect(maps.Keys(s.topics))
	}
	s.all = false
	s.topics = nil
	s.bytes = 0
	return m
}

// appendMissed encodes a report for the process of a peer with the given epoch, which is 0 if it is unknown.
func appendMissed(dst []byte, epoch uint64, m Missed) []byte {
	dst = wire.AppendUint(append(dst, pieceMissed), epoch)
	dst = wire.AppendBool(wire.AppendBool(dst, m.All), m.Telemetry)
	dst = wire.AppendUint(dst, uint64(len(m.Topics)))
	for _, topic := range m.Topics {
		dst = wire.AppendString(dst, topic)
	}
	return dst
}

func (h *Hub) acceptMissed(r *wire.Reader) {
	epoch := r.Uint()
	m := Missed{All: r.Bool(), Telemetry: r.Bool()}
	for range r.Count(1) {
		m.Topics = append(m.Topics, r.String())
	}
	if r.Err() != nil || mutate.On(mutate.SilentDrop) {
		return
	}
	// Until the first lease could have expired, every SUBACK of this process has waited for the sender.
	started := h.started.Load()
	if epoch == h.cfg.Epoch || started != nil && time.Since(*started) > leaseMax+leaseMargin {
		h.closeMissing(m)
	}
}

// obligation is the acknowledged telemetry that a peer's process may have only in memory.
type obligation struct {
	epoch    uint64
	heard    time.Time
	holdings []telemetry.ShardID // the shards that it still has to send some to
	ended    bool                // it has delivered everything, or its loss has been reported
}

// hearObligation takes the response to a pull. A new process means that the previous one has ended.
func (p *peer) hearObligation(epoch uint64, holdings []telemetry.ShardID) {
	p.mu.Lock()
	before := p.obligation
	p.obligation = obligation{epoch: epoch, heard: time.Now(), holdings: holdings, ended: p.stoppedEpoch == epoch}
	p.mu.Unlock()
	if before.epoch != 0 && before.epoch != epoch {
		p.missed.restarted.Store(!p.missed.empty())
		p.hub.reportCrash(p.id, before)
	}
}

// endObligation reports a crash once, if the process has ended or has been silent for too long.
func (p *peer) endObligation(ended bool) {
	connected := p.hub.net.Connected(p.id) // an overloaded peer may respond to no pull in time
	p.mu.Lock()
	o := p.obligation
	ended = ended || !connected && time.Since(o.heard) > crashedAfter
	p.obligation.ended = o.ended || ended
	p.mu.Unlock()
	if ended {
		p.hub.reportCrash(p.id, o)
	}
}

// excuseSilence discounts the time in which this node could not have heard the peer.
func (p *peer) excuseSilence(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.obligation.heard = now
}

// stopped takes the last frame of a process that has delivered everything.
func (p *peer) stopped(epoch uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stoppedEpoch = epoch
	p.obligation.ended = p.obligation.ended || p.obligation.epoch == epoch
}

func (h *Hub) reportCrash(peer string, o obligation) {
	if o.epoch == 0 || o.ended {
		return
	}
	h.closeMissing(Missed{Telemetry: true})
	for _, id := range o.holdings {
		h.reportLoss(id, peer)
	}
}

// Loss says that durable sessions of a shard may lack telemetry that a node has acknowledged.
type Loss struct {
	session.Loss
	Shard telemetry.ShardID
	Node  string
	At    time.Time
}

// losses has at most one Loss for each shard.
type losses struct {
	mu      sync.Mutex
	asking  map[telemetry.ShardID]bool
	byShard map[telemetry.ShardID]Loss
}

// reportLoss asks a shard for the affected sessions, as soon as it has a leader again.
func (h *Hub) reportLoss(id telemetry.ShardID, node string) {
	if uint32(id) >= h.shards.Count() {
		return
	}
	h.losses.mu.Lock()
	repeated := h.losses.asking[id]
	h.losses.asking[id] = true
	h.losses.mu.Unlock()
	if repeated {
		return
	}
	h.submit(id, session.AppendTelemetryLost(nil), func(a session.Answer, err error) {
		h.losses.mu.Lock()
		defer h.losses.mu.Unlock()
		delete(h.losses.asking, id)
		loss, decodeErr := session.DecodeLoss(a.Body)
		if err = cmp.Or(err, decodeErr); err != nil {
			h.log.Warn("persistent sessions may lack acknowledged telemetry", "shard", id, "peer", node, "err", err)
		} else if loss.Sessions > 0 {
			h.log.Warn("persistent sessions may lack acknowledged telemetry", "shard", id, "peer", node, "clients", loss.Clients)
			h.losses.byShard[id] = Loss{Loss: loss, Shard: id, Node: node, At: time.Now()}
		}
	})
}

// Losses returns the possible losses of the last hour, ordered by shard.
func (h *Hub) Losses() []Loss {
	h.losses.mu.Lock()
	defer h.losses.mu.Unlock()
	maps.DeleteFunc(h.losses.byShard, func(_ telemetry.ShardID, l Loss) bool { return time.Since(l.At) > LossShownFor })
	return slices.SortedFunc(maps.Values(h.losses.byShard), func(a, b Loss) int { return cmp.Compare(a.Shard, b.Shard) })
}
