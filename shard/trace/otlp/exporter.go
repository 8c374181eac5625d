package otlp

import (
	"context"
	"encoding/hex"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"

	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/shard/trace"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	every        = time.Second      // between two rounds, while there is something to do
	queuedMax    = 1 << 16          // spans between two rounds: 1 % of a million messages a second, about 6 MiB
	unflushedMax = 1 << 16          // messages that wait for their flush, 80 bytes each: 1 % of 100,000 a second for a minute
	flushWaitMax = 15 * time.Minute // three times the longest that a flush is put off
	batchMax     = 2048             // spans in a request: about 400 KiB, a tenth of what collectors take
	stopMax      = time.Second      // that a node which stops waits for the collector
)

// Flushes asks replicas of shards for their latest flushes. Shards that do not tell in time are left out.
type Flushes func(context.Context, []telemetry.ShardID) map[telemetry.ShardID][]trace.Flush

// Exporter sends spans.
type Exporter struct {
	logger                *slog.Logger
	cfg                   Config
	client                *http.Client
	sent, dropped, failed prometheus.Counter
	wake                  chan struct{}

	mu     sync.Mutex // a leaf
	queue  []*trace.Span
	queued int // spans that it will make

	// Owned by Run.
	unflushed []unflushed
	batch     []*tracepb.Span
	down      bool      // a request of this round has failed
	notBefore time.Time // the end of the collector's latest Retry-After
}

// New returns an Exporter for a valid configuration. It sends nothing before Run.
func New(logger *slog.Logger, reg prometheus.Registerer, cfg Config) *Exporter {
	spans := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "sluice_trace_spans_total", Help: "Spans exported to the collector, by result: sent, failed, or dropped because the queue was full.",
	}, []string{obs.KeyOutcome})
	reg.MustRegister(spans)
	return &Exporter{
		logger: logger, cfg: cfg, client: newClient(), wake: make(chan struct{}, 1),
		sent: spans.WithLabelValues("sent"), dropped: spans.WithLabelValues("dropped"), failed: spans.WithLabelValues("failed"),
	}
}

// Export implements trace.Exporter.
func (e *Exporter) Export(s *trace.Span) {
	n := 1 + stepsOfPart*len(s.Parts)
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.queued+n > queuedMax {
		e.dropped.Add(float64(n))
		return
	}
	e.queue, e.queued = append(e.queue, s), e.queued+n
	if len(e.queue) == 1 {
		select {
		case e.wake <- struct{}{}:
		default: // it knows already
		}
	}
}

// Run sends until ctx ends, and then what is left, for stopMax at most.
func (e *Exporter) Run(ctx context.Context, flushes Flushes) {
	defer e.client.CloseIdleConnections()
	requests, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(stopMax, cancel) })()
	for last := false; !last; {
		if len(e.unflushed) == 0 {
			select {
			case <-ctx.Done():
			case <-e.wake:
			}
		}
		select {
		case <-ctx.Done():
			last = true
		case <-time.After(every):
		}
		e.down = false
		e.sendQueue(requests)
		if !last && len(e.unflushed) > 0 {
			e.sendFlushes(requests, flushes)
		}
		e.send(requests)
	}
}

func (e *Exporter) sendQueue(ctx context.Context) {
	e.mu.Lock()
	queue := e.queue
	e.queue, e.queued = nil, 0
	e.mu.Unlock()
	debug := e.logger.Enabled(ctx, slog.LevelDebug)
	for _, s := range queue {
		root := publishSpan(s)
		e.add(ctx, root)
		if debug {
			e.logger.Debug("publish traced", obs.KeyTrace, hex.EncodeToString(root.TraceId), obs.KeySpan, hex.EncodeToString(root.SpanId),
				obs.KeyDevice, deviceOf(s), obs.KeyClient, s.Client, obs.KeyOutcome, outcomeOf(&s.Result).String())
		}
		for _, p := range s.Parts {
			e.add(ctx, stepSpans(root, s, p)...)
			if p.Outcome != telemetry.Applied {
				continue
			}
			if len(e.unflushed) == unflushedMax {
				e.dropped.Inc()
				continue
			}
			e.unflushed = append(e.unflushed, unflushed{s.Trace, [8]byte(root.SpanId), p.Device, p.Index, p.Answered, p.Shard, p.Lane})
		}
	}
}

// unflushed is a message that waits for its flush.
type unflushed struct {
	trace  [16]byte
	parent [8]byte
	device string
	index  uint64
	since  int64
	shard  telemetry.ShardID
	lane   telemetry.Lane
}

func (e *Exporter) sendFlushes(ctx context.Context, flushes Flushes) {
	shards := map[telemetry.ShardID]bool{}
	for i := range e.unflushed {
		shards[e.unflushed[i].shard] = true
	}
	asking, cancel := context.WithTimeout(ctx, every)
	known := flushes(asking, slices.Collect(maps.Keys(shards)))
	cancel()
	old := clock.Micros(time.Now()) - flushWaitMax.Microseconds()
	e.unflushed = slices.DeleteFunc(e.unflushed, func(u unflushed) bool {
		list := known[u.shard]
		has := func(f trace.Flush) bool { return f.Stored.Has(u.lane, u.index) }
		if len(list) > 0 && has(list[len(list)-1]) {
			e.add(ctx, flushSpan(u, list[slices.IndexFunc(list, has)].At))
			return true
		}
		if u.since < old {
			e.dropped.Inc()
		}
		return u.since < old
	})
}

func (e *Exporter) add(ctx context.Context, spans ...*tracepb.Span) {
	if e.batch = append(e.batch, spans...); len(e.batch) >= batchMax {
		e.send(ctx)
	}
}

// send sends the batch. After a failure the rest of the round is not tried, so that a round ends however long the collector hangs.
func (e *Exporter) send(ctx context.Context) {
	n := len(e.batch)
	if n == 0 {
		return
	}
	lost := n
	if !e.down {
		var err error
		if lost, err = e.post(ctx); err != nil {
			e.down = lost == n
			e.logger.Warn("cannot export spans: check trace.endpoint and trace.headers", "err", err)
		}
	}
	e.sent.Add(float64(n - lost))
	e.failed.Add(float64(lost))
	clear(e.batch)
	e.batch = e.batch[:0]
}
