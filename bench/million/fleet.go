package million

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// fleet is the generator: all senders, and what they count.
type fleet struct {
	shape
	addrs   []string
	senders []*sender
	start   time.Time     // set before begun is closed
	begun   chan struct{} // closed when publishing begins
	latency latency

	dial       func(ctx context.Context, c *schedule, addr string) (*link, error)
	ackTimeout time.Duration // after which a sender reconnects; 0 is never

	draining    atomic.Bool // nothing new is sent
	running     atomic.Int64
	resent      atomic.Int64 // messages
	disconnects atomic.Int64
}

func newFleet(s shape, addrs []string) *fleet {
	f := &fleet{shape: s, addrs: addrs, begun: make(chan struct{}), dial: dialDurable}
	f.latency.second, f.latency.phase = newHistogram(), newHistogram()
	for i := range s.connections() {
		f.senders = append(f.senders, &sender{schedule: s.schedule(i), fleet: f, home: i % len(addrs)})
	}
	return f
}

// connect starts the senders, which wait for begin.
func (f *fleet) connect(ctx context.Context, wg *sync.WaitGroup, fail func(error)) {
	f.running.Store(int64(len(f.senders)))
	for _, s := range f.senders {
		wg.Go(func() {
			defer f.running.Add(-1)
			if err := s.run(ctx); err != nil {
				fail(err)
			}
		})
	}
}

func (f *fleet) begin() {
	f.start = time.Now()
	close(f.begun)
}

// drain lets every sender end once what it has sent is acknowledged.
func (f *fleet) drain() {
	f.draining.Store(true)
	for _, s := range f.senders {
		s.wake()
	}
}

// drop resets all connections.
func (f *fleet) drop() {
	for _, s := range f.senders {
		s.drop()
	}
}

func (f *fleet) connected() (n int) {
	for _, s := range f.senders {
		if s.conn.Load() != nil {
			n++
		}
	}
	return n
}

// completed reports whether every device's message of a round is acknowledged.
func (f *fleet) completed(round int64) bool {
	for _, s := range f.senders {
		if s.acked.Load() < (round+1)*s.batches {
			return false
		}
	}
	return true
}

// counts are messages since the start.
type counts struct {
	at               time.Duration
	due, sent, acked int64
	lateness         time.Duration // the age of the oldest one that is due and not acknowledged
}

func (f *fleet) count() counts {
	c := counts{at: time.Since(f.start)}
	for _, s := range f.senders {
		acked := s.acked.Load()
		c.due += s.messages(s.due(c.at))
		c.acked += s.messages(acked)
		c.sent += s.messages(s.sent.Load())
		c.lateness = max(c.lateness, c.at-s.at(acked))
	}
	return c
}

// latency is the time from when a message was due to its acknowledgement.
type latency struct {
	mu            sync.Mutex
	second, phase *hdrhistogram.Histogram // microseconds
}

const latencyMax = 24 * time.Hour

func newHistogram() *hdrhistogram.Histogram {
	return hdrhistogram.New(1, latencyMax.Microseconds(), 2)
}

func (l *latency) record(d time.Duration, messages int64) {
	micros := min(max(d, 0), latencyMax).Microseconds()
	l.mu.Lock()
	defer l.mu.Unlock()
	_ = l.second.RecordValues(micros, messages) // both are within the range
	_ = l.phase.RecordValues(micros, messages)
}

// Latency of messages, from when they were due to their acknowledgement.
type Latency struct {
	P50 float64 `json:"p50_ms"`
	P99 float64 `json:"p99_ms"`
	Max float64 `json:"max_ms"`
}

// take reads one of the two histograms and empties it.
func (l *latency) take(h *hdrhistogram.Histogram) Latency {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer h.Reset()
	return Latency{P50: float64(h.ValueAtQuantile(50)) / 1e3, P99: float64(h.ValueAtQuantile(99)) / 1e3, Max: float64(h.Max()) / 1e3}
}
