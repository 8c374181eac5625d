package patterns

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// Kind determines which subscribers receive a message. Every publisher has a topic of its own.
type Kind int

// Kinds of patterns.
const (
	PointToPoint Kind = iota // subscriber i receives from publisher i
	FanOut                   // every subscriber receives from the only publisher
	FanIn                    // the subscribers share one subscription to all publishers
)

// Pattern describes the clients of a run.
type Pattern struct {
	Kind                    Kind
	Publishers, Subscribers int
	Durable                 bool // subscribers have durable sessions
}

// Config describes a run.
type Config struct {
	Pattern
	Window             int // unfinished messages per publisher
	Addrs              []string
	Username, Password string
	Prefix             string // of client IDs and topics; unique to the run
	// Partitioned gives each subscriber of FanIn a fixed part of the topics, for brokers without shared subscriptions.
	Partitioned      bool
	WarmUp, Duration time.Duration
	Timeout          time.Duration // for the last deliveries
	// Around is called after the warm-up, with a function that returns when Duration is over.
	Around func(measure func()) error
}

// Result describes the measured period, except for Acked.
type Result struct {
	Acked     uint64 // publishes of the whole run
	Delivered int64
	Elapsed   time.Duration
	P50, P99  time.Duration // from publish to delivery
}

const (
	// settleTime is for clusters that send SUBACK before all nodes know the filter, and for late duplicates.
	settleTime     = 500 * time.Millisecond
	connectTimeout = 30 * time.Second
	dialsMax       = 32
)

type run struct {
	Config
	start       time.Time
	publishers  []*publisher
	subscribers []*client
	stopping    atomic.Bool
	acked       atomic.Uint64

	mu      sync.Mutex
	latency *hdrhistogram.Histogram // microseconds
}

// Run connects the clients, publishes for WarmUp and Duration, and verifies every delivery.
func Run(ctx context.Context, cfg Config) (res Result, err error) {
	r := &run{
		Config:      cfg,
		start:       time.Now(),
		publishers:  make([]*publisher, cfg.Publishers),
		subscribers: make([]*client, cfg.Subscribers),
		latency:     hdrhistogram.New(1, time.Hour.Microseconds(), 3),
	}
	if err = r.connect(ctx); err == nil {
		err = r.exchange(ctx, &res)
	}
	r.disconnect()
	res.Acked = r.acked.Load()
	return res, cmp.Or(err, r.removeSessions(context.WithoutCancel(ctx)))
}

// exchange runs all clients until the last delivery or the first error.
func (r *run) exchange(ctx context.Context, res *Result) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var readers, writers sync.WaitGroup
	defer readers.Wait()
	defer r.disconnect()
	defer context.AfterFunc(ctx, r.disconnect)()
	for i := range r.subscribers {
		readers.Go(func() { fail(fmt.Errorf("subscriber %d: %w", i, r.receive(i))) })
	}
	retry.Wait(ctx, settleTime)
	for i, p := range r.publishers {
		readers.Go(func() { fail(fmt.Errorf("publisher %d: %w", i, p.readAcks())) })
		writers.Go(func() {
			if err := p.publish(ctx); err != nil {
				fail(fmt.Errorf("publisher %d: %w", i, err))
			}
		})
	}
	retry.Wait(ctx, r.WarmUp)
	err := r.Around(func() { r.measure(ctx, res) })
	r.stopping.Store(true)
	timeout := time.AfterFunc(r.Timeout, func() { fail(r.missing()) })
	writers.Wait()
	timeout.Stop()
	retry.Wait(ctx, settleTime)
	return cmp.Or(context.Cause(ctx), err)
}

func (r *run) measure(ctx context.Context, res *Result) {
	r.mu.Lock()
	r.latency.Reset()
	began := time.Now()
	r.mu.Unlock()

	retry.Wait(ctx, r.Duration)

	r.mu.Lock()
	defer r.mu.Unlock()
	res.Elapsed = time.Since(began)
	res.Delivered = r.latency.TotalCount()
	res.P50 = time.Duration(r.latency.ValueAtQuantile(50)) * time.Microsecond
	res.P99 = time.Duration(r.latency.ValueAtQuantile(99)) * time.Microsecond
}

func (r *run) missing() error {
	count := 0
	for _, p := range r.publishers {
		count += p.unfinished()
	}
	return fmt.Errorf("%d messages are missing an acknowledgement or a delivery after %v", count, r.Timeout)
}

// receivers returns the number of deliveries per message.
func (r *run) receivers() int {
	if r.Kind == FanOut {
		return r.Subscribers
	}
	return 1
}

func (r *run) topic(publisher int) string {
	return fmt.Sprintf("%s/%d/%d", r.Prefix, publisher%r.Subscribers, publisher)
}

func (r *run) filter(subscriber int) string {
	switch {
	case r.Kind == PointToPoint:
		return r.topic(subscriber)
	case r.Kind == FanOut:
		return r.topic(0)
	case r.Partitioned:
		return fmt.Sprintf("%s/%d/+", r.Prefix, subscriber)
	}
	return "$share/bench/" + r.Prefix + "/#"
}
