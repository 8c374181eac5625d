package trace

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/telemetry"
)

// Config of a Recorder.
type Config struct {
	BytesMax int      // of the ring; 0: nothing is remembered, not even refusals
	Sample   float64  // share of the publishes without a trace context that are exported
	Exporter Exporter // nil: none is
}

// Recorder is the memory of one node.
type Recorder struct {
	cfg      Config
	ring     ring
	refusals [kinds]refusals
	samples  [oddities]sample

	clocks, losses, ignoredKeys throttle
	asked                       *rate.Limiter // of spans that publishers ask for
	searched                    *rate.Limiter // of refused payloads that are searched for devices

	mu       sync.Mutex // a leaf
	replicas map[telemetry.ShardID]*Replica
}

// New returns an empty Recorder; nil if it would neither remember nor export.
func New(reg prometheus.Registerer, cfg Config) *Recorder {
	if cfg.BytesMax == 0 && cfg.Exporter == nil {
		return nil
	}
	r := &Recorder{cfg: cfg, replicas: map[telemetry.ShardID]*Replica{}, asked: rate.NewLimiter(askedPerSecond, askedPerSecond)}
	r.searched = rate.NewLimiter(searchedPerSecond, searchedPerSecond)
	r.ring.bytesMax, r.ring.since = cfg.BytesMax, now()
	for i := range r.refusals {
		r.refusals[i].since = r.ring.since
	}
	reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "sluice_trace_horizon_seconds", Help: "Time span covered by the message traces kept on this node.",
	}, func() float64 {
		_, since := r.ring.view()
		return float64(max(now()-since, 0)) / 1e6
	}))
	return r
}

func now() int64 { return clock.Micros(time.Now()) }

func (r *Recorder) remembers() bool { return r != nil && r.cfg.BytesMax > 0 }

// Query selects the latest messages of a device.
type Query struct {
	Device   string
	Shard    telemetry.ShardID // for Report.Replica; messages are found in all shards
	From, To int64             // of receipt, microseconds, inclusive and exclusive
	Limit    int
}

func (q *Query) covers(t int64) bool { return q.From <= t && t < q.To }

// Report is what one node knows of a device. Times are in microseconds since 1970.
type Report struct {
	Off           bool      // it remembers nothing
	Replica       bool      // it has one of the shard
	Since         int64     // it has forgotten no message since; with a replica, it has seen all of the shard
	RefusalsSince int64     // the same for refused logins and publishes
	Messages      []Message // the latest first; one more than the limit, if there are more
	Refusals      []Refusal
}

// Find looks for a device. open are the blocks of this node that have no answer yet. It may read the whole ring
// (BenchmarkFind).
func (r *Recorder) Find(q Query, open ...[]byte) Report {
	if !r.remembers() {
		return Report{Off: true}
	}
	chunks, since := r.ring.view()
	out := Report{Since: since}
	r.mu.Lock()
	if p := r.replicas[q.Shard]; p != nil {
		out.Replica, out.Since = true, max(since, p.since.Load())
	}
	r.mu.Unlock()
	for _, data := range open {
		out.Messages = appendMatches(out.Messages, unanswered(data, flagOpen), &q)
	}
	first := len(chunks)
	for found := 0; first > 0 && found <= q.Limit; first-- {
		before := len(out.Messages)
		for body := range chunks[first-1].records(recordBlock) {
			out.Messages = appendMatches(out.Messages, body, &q)
		}
		found += len(out.Messages) - before
	}
	slices.SortFunc(out.Messages, func(x, y Message) int { return x.Compare(&y) })
	out.Messages = out.Messages[:min(len(out.Messages), q.Limit+1)]
	findFlushes(chunks[first:], out.Messages)
	for kind := range r.refusals {
		list, since := r.refusals[kind].of(&q)
		out.Refusals = append(out.Refusals, list...)
		if Kind(kind) == Login || Kind(kind) == Publish {
			out.RefusalsSince = max(out.RefusalsSince, since)
		}
	}
	return out
}

// Compare puts the latest message first.
func (m *Message) Compare(o *Message) int {
	return cmp.Or(cmp.Compare(o.Received, m.Received), cmp.Compare(o.Index, m.Index), cmp.Compare(o.Position, m.Position))
}
