package ingest

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/internal/lib/gate"
	"github.com/sluice-iot/sluice/internal/protocol/bridge"
	"github.com/sluice-iot/sluice/internal/protocol/stamp"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/shard/trace"
	"github.com/sluice-iot/sluice/telemetry"
)

// Router sends a block to the leader of its shard. done is called exactly once,
// from any goroutine, possibly before Propose returns.
type Router interface {
	Propose(id telemetry.ShardID, p rpc.Proposal, done func(rpc.Answer, error))
}

// Config of a Pipeline.
type Config struct {
	Origin string // peer id of this node
	Epoch  uint64 // of this process: larger than that of every earlier one with this Origin
	Shards uint32 // of the cluster
	// BytesOpenMax bounds the payload bytes of publishes without an outcome on this
	// node (default 256 MiB). They pile up when a shard has no leader.
	BytesOpenMax int64
	// Linger is how often a busy node closes the blocks of all its shards (default 2 ms).
	// It does so less often when commits take long. On an idle node messages
	// do not wait for it.
	Linger time.Duration
	// RoundPeriod makes a busy node close its blocks only at multiples of this period on RoundClock.
	// 0 disables these common rounds.
	RoundPeriod time.Duration
	// RoundClock is a clock that all nodes share. It must not block; nil means the local clock.
	RoundClock func() time.Time
	// Target is how long a commit should take under load. Allowance follows from it. With
	// 0, what is in flight is not bounded.
	Target time.Duration
	// Trace hears of every block and of every refusal; it may be nil.
	Trace *trace.Recorder
	// Replayed is that of the broker, whose clients wait during a replay: nothing is given up then. It may be nil.
	Replayed func() time.Time
	// RetentionMin returns the shortest period of the retention rules, or 0 if there is none. It may be nil.
	RetentionMin func() time.Duration
	// TimeRetention returns the age of its timestamp at which the store removes a reading, or 0. It may be nil.
	TimeRetention func() time.Duration
	// FromMetadata returns the metadata keys whose numbers are also readings. It may be nil.
	FromMetadata func() []string
	// TakesHints reports whether the shards are at the feature level of telemetry.Message.AddHints. It may be nil.
	TakesHints func() bool
}

// Validate returns every problem of the configuration.
func (c *Config) Validate() error {
	var errs []error
	if c.Origin == "" {
		errs = append(errs, errors.New("origin: peer id is empty"))
	}
	if c.Epoch == 0 || c.Epoch > epochMax {
		errs = append(errs, fmt.Errorf("epoch is %d, want 1 to %d", c.Epoch, uint64(epochMax)))
	}
	if c.Shards == 0 {
		errs = append(errs, errors.New("shards is 0: the cluster is not initialised"))
	}
	if c.BytesOpenMax <= 0 {
		errs = append(errs, fmt.Errorf("bytes_open_max is %d: use 268435456 for 256 MiB", c.BytesOpenMax))
	}
	if c.Linger < 0 || c.Linger > time.Second {
		errs = append(errs, fmt.Errorf("linger is %v: use 0 to 1s", c.Linger))
	}
	if c.RoundPeriod < 0 || c.RoundPeriod > time.Second {
		errs = append(errs, fmt.Errorf("round period is %v: use 0 to 1s", c.RoundPeriod))
	}
	if c.Target < 0 || c.Target > TargetMax {
		errs = append(errs, fmt.Errorf("target is %v: use 0 for no limit, or up to %v", c.Target, TargetMax))
	}
	return errors.Join(errs...)
}

// TargetMax is the largest Target: less than what the front ends let a client wait for a commit.
const TargetMax = 5 * time.Second

// An origin's epoch has the process epoch in its upper bits and a count of resets in the
// lower ones. A shard that has forgotten this origin gets blocks of the next count.
const (
	resetBits = 16
	epochMax  = 1<<(64-resetBits) - 1
	resetsMax = 1<<resetBits - 1
)

// Pipeline is the ingest path of one node.
type Pipeline struct {
	logger   *slog.Logger
	metrics  *metrics
	cfg      Config
	router   Router
	started  time.Time
	homes    atomic.Pointer[homes]
	gate     gate.Gate // see Pause
	rounds   *rounds   // of this node alone
	common   *rounds   // see Config.RoundPeriod
	parsers  sync.Pool
	open     atomic.Int64 // payload bytes without an outcome
	pending  atomic.Int64 // publishes without an outcome
	refused  atomic.Uint64
	draining atomic.Bool
	stamper  stamp.Stamper
	pace     *pace
	watched  atomic.Int64 // unix ms when stalled shards were last looked for
	busyAt   atomic.Int64 // since started: when a block of a round, or of several messages, was last answered

	publishers  publishers
	disconnects *disconnects
}

// parser is a scanner with the memory it fills.
type parser struct {
	scanner  *telemetry.Scanner
	messages []telemetry.Message

	shards    []telemetry.ShardID // of each message
	remaining []int32             // messages for each shard; all zero between publishes
}

// New returns a Pipeline; it starts no goroutine.
func New(logger *slog.Logger, reg prometheus.Registerer, cfg Config, router Router) (*Pipeline, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("configure ingest: %w", err)
	}
	p := &Pipeline{logger: logger, metrics: newMetrics(reg), cfg: cfg, router: router, started: time.Now(), pace: newPace(cfg.Target, cfg.Shards)}
	p.pace.period = cfg.RoundPeriod
	p.parsers.New = func() any { return &parser{scanner: telemetry.NewScanner()} }
	p.rounds = &rounds{linger: p.localLinger, pending: p.pendingLocal, timeout: p.roundTimeout}
	p.common = &rounds{linger: p.roundLinger, pending: p.pending.Load, timeout: p.roundTimeout, align: p.alignRound}
	p.disconnects = &disconnects{router: router, open: map[telemetry.ShardID]*disconnectReport{}, dropped: p.metrics.disconnectsDropped.Inc}
	p.publishers.seed = maphash.MakeSeed()
	p.registerGauges(reg)
	p.place(cfg.Shards)
	return p, nil
}

// Publish takes one publish. done is called exactly once, from any goroutine,
// possibly before Publish returns; it must not block.
func (p *Pipeline) Publish(pub *telemetry.Publish, done func(telemetry.Result)) {
	p.pending.Add(1) // before the gate and draining are read, so that Quiet and Drain cannot miss this publish
	if p.gate.Closed() {
		p.pending.Add(-1)
		p.hold(pub, done)
		return
	}
	p.publish(pub, 0, done)
}

// publish takes one that counts as pending. began is 0 unless it has waited.
func (p *Pipeline) publish(pub *telemetry.Publish, began time.Duration, done func(telemetry.Result)) {
	size := pub.Cost()
	if p.draining.Load() {
		p.pending.Add(-1)
		turnAway(p.cfg.Trace, pub, done, telemetry.Result{Unknown: 1, Reason: "this node is stopping or draining: use another node"})
		return
	}
	if p.open.Add(size) > p.cfg.BytesOpenMax {
		t := &publication{pipeline: p, size: size, done: done}
		t.result.Reason = "the node has reached its limit of unacknowledged data"
		t.refuse(pub, telemetry.RefusalQuota)
		return
	}
	ps := p.parsers.Get().(*parser)
	defer p.parsers.Put(ps)
	msgs, err := p.parse(ps, pub)
	t := &publication{pipeline: p, size: size, done: done, open: len(msgs), token: pub.Token, began: began}
	switch {
	case err != nil:
		t.result.Reason = err.Error()
		if errors.As(err, new(*telemetry.DeniedError)) {
			t.refuse(pub, telemetry.RefusalDenied)
			return
		}
		t.refuse(pub, telemetry.RefusalTopic)
		return
	case len(msgs) == 0: // an empty array: nothing to store, nothing to refuse
		t.finish()
		return
	}
	t.publish = pub
	pub.Readings = 0
	for i := range msgs {
		pub.Readings += int32(msgs[i].CountValues())
	}
	if period := p.cfg.RoundPeriod; period > 0 {
		t.ticket = p.publishers.begin(pub, time.Since(p.started), period)
		t.result.InRound = t.ticket.urgency == urgencyRound
	}
	if pub.Token { // no other publisher can be told
		t.result.Expired = p.countExpired(msgs)
	}
	t.shared = isShared(pub, len(msgs))
	t.via, t.span = trace.ViaOf(pub), p.cfg.Trace.Begin(pub)
	for i := range msgs {
		if i+1 == len(msgs) || msgs[i+1].Device != msgs[i].Device { // earlier ones may be a backlog
			p.cfg.Trace.CheckClock(&msgs[i])
		}
		if msgs[i].Packet.ID != 0 {
			t.result.PacketShards |= telemetry.MaskOf(p.homes.Load().of(pub, &msgs[i]).id)
		}
		if t.result.Reason == "" {
			t.result.Reason = msgs[i].Reason
		}
		if msgs[i].Warning() != "" {
			p.warn(t, &msgs[i])
		}
	}
	if homes := p.homes.Load(); len(msgs) == 1 {
		homes.of(pub, &msgs[0]).add(&msgs[0], t, false)
	} else {
		ps.distribute(homes, pub, msgs, t)
	}
}

// countExpired returns telemetry.Result.Expired.
func (p *Pipeline) countExpired(msgs []telemetry.Message) (count int) {
	if p.cfg.RetentionMin == nil {
		return 0
	}
	keep := p.cfg.RetentionMin().Microseconds()
	if keep == 0 {
		return 0
	}
	for i := range msgs {
		if m := &msgs[i]; len(m.Readings) > 0 && m.Time < m.Received-keep {
			count++
		}
	}
	return count
}

// distribute adds messages to their queues so that each shard's part can share a block, even if devices alternate.
func (ps *parser) distribute(h *homes, pub *telemetry.Publish, msgs []telemetry.Message, t waiter) {
	if len(ps.remaining) < len(h.queues) {
		ps.remaining = make([]int32, len(h.queues))
	}
	ps.shards = ps.shards[:0]
	for i := range msgs {
		id := h.of(pub, &msgs[i]).id
		ps.shards = append(ps.shards, id)
		ps.remaining[id]++
	}
	for i, id := range ps.shards {
		ps.remaining[id]--
		h.queues[id].add(&msgs[i], t, ps.remaining[id] > 0)
	}
}

func (p *Pipeline) parse(ps *parser, pub *telemetry.Publish) (msgs []telemetry.Message, err error) {
	if pub.Parsed != nil {
		return pub.Parsed, nil
	}
	if ps.messages, err = pub.Messages(ps.scanner, ps.messages[:0]); err == nil {
		if p.isExpired(pub, ps.messages) {
			ps.messages = quarantineExpired(pub, ps.messages)
		}
		if p.cfg.FromMetadata != nil {
			readMetadata(p.cfg.FromMetadata(), ps.messages)
		}
		p.stamper.Stamp(pub, ps.messages)
		if pub.Bridged != nil {
			bridge.Mark(pub.Bridged, ps.messages)
		}
		for i := range ps.messages {
			if m := &ps.messages[i]; len(m.Extents)+len(m.Spellings) > 0 && p.cfg.TakesHints != nil && p.cfg.TakesHints() {
				m.AddHints()
			}
		}
	}
	return ps.messages, err
}

// of is the queue of a message: that of its device, or of its topic if the device is not
// known.
func (h *homes) of(pub *telemetry.Publish, m *telemetry.Message) *queue {
	key := m.Device
	if key == "" {
		key = pub.Topic
	}
	return h.queues[telemetry.ShardOf(key, h.count)]
}

// Refused is how many messages this node has refused since it started.
func (p *Pipeline) Refused() uint64 { return p.refused.Load() }

// Open is how many publishes have no outcome yet.
func (p *Pipeline) Open() int64 { return p.pending.Load() }

// Allowance is how many bytes of telemetry, by Publish.Cost, this node should have in flight
// at most. It follows the time that commits take. What waits for a shard that does not answer
// is added to it. Such shards are found by this method, so a caller that lets publishes wait
// must call it again and again.
func (p *Pipeline) Allowance() int64 {
	now := time.Now()
	if last := p.watched.Load(); now.UnixMilli()-last >= watchEvery && p.watched.CompareAndSwap(last, now.UnixMilli()) {
		for _, q := range p.homes.Load().queues {
			q.watch(now)
		}
	}
	return p.pace.allowance()
}

const watchEvery = 100 // ms

// drainPoll is how often Drain looks whether everything has an outcome.
const drainPoll = 5 * time.Millisecond

// Drain refuses new publishes and waits until every open one has its outcome,
// or ctx ends: then the rest stays unknown to its publishers.
func (p *Pipeline) Drain(ctx context.Context) error {
	p.draining.Store(true)
	tick := time.NewTicker(drainPoll)
	defer tick.Stop()
	for p.pending.Load() > 0 {
		select {
		case <-ctx.Done():
			return fmt.Errorf("drain ingest with %d publishes in flight: %w", p.pending.Load(), ctx.Err())
		case <-tick.C:
		}
	}
	return nil
}

// Close stops the timers and gives up all publishes without an outcome: they are reported as
// unknown.
func (p *Pipeline) Close() {
	p.draining.Store(true)
	p.gate.Open()
	p.rounds.stop()
	p.common.stop()
	p.disconnects.stop()
	for _, q := range p.homes.Load().queues {
		q.stop()
	}
}

// publication is one publish on its way; its messages may go to many shards.
type publication struct {
	pipeline *Pipeline
	publish  *telemetry.Publish
	size     int64
	done     func(telemetry.Result)
	began    time.Duration // after the start of the pipeline
	span     *trace.Span   // nil for nearly all
	ticket   publisherTicket

	mu         sync.Mutex
	open       int // messages without an outcome
	token      bool
	via        trace.Via
	held       bool   // a shard that it waits for is stalled
	shared     bool   // see isShared
	overBudget bool   // the memory budget has refused a message
	ignored    string // the note of the result if there is no other, see telemetry.Message.Ignored
	result     telemetry.Result
}

// settleAt is settle for a message whose block became durable at w.
func (t *publication) settleAt(o telemetry.Outcome, w telemetry.Write) {
	if t.token && w.Index > 0 {
		t.mu.Lock()
		t.result.Writes = telemetry.AddWrite(t.result.Writes, w)
		t.mu.Unlock()
	}
	t.settle(o)
}

// settle records the outcome of one message and reports with the last one.
func (t *publication) settle(o telemetry.Outcome) {
	t.mu.Lock()
	switch o {
	case telemetry.Applied:
		t.result.Applied++
	case telemetry.Duplicate:
		t.result.Duplicate++
	case telemetry.Quarantined:
		if t.result.Quarantined++; t.result.Reason == "" { // the scanner has found nothing, and a shard has no other reason
			t.result.Reason = telemetry.ReasonAfterDeletion
		}
	case telemetry.Refused:
		t.result.Refused++
	default:
		t.result.Unknown++
	}
	t.open--
	last := t.open == 0
	t.mu.Unlock()
	if last {
		t.finish()
	}
}

func (t *publication) refuse(pub *telemetry.Publish, r telemetry.Refusal) {
	t.result.Refused, t.result.Refusal = 1, r
	t.pipeline.cfg.Trace.Refused(pub, &t.result)
	t.finish()
}

func (t *publication) finish() {
	p := t.pipeline
	if t.overBudget && t.result.Refused > 0 {
		t.reportOverBudget()
	}
	p.open.Add(-t.size)
	p.refused.Add(uint64(t.result.Refused))
	p.metrics.result(&t.result)
	p.pace.finished(t)
	if t.ticket.urgency != urgencyUnset {
		p.publishers.end(t.ticket, time.Since(p.started))
	}
	p.cfg.Trace.End(t.span, &t.result)
	if t.result.Note == "" {
		t.result.Note = t.ignored
	}
	t.done(t.result)
	p.pending.Add(-1) // last: Drain returns when everybody has heard
}
