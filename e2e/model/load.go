package model

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/protocol/publisher"
)

// Pauses between two writes of a kind. They grow during a step, so that a slow machine does not get more work.
const (
	pauseMin = 100 * time.Millisecond
	pauseMax = 5 * time.Second
)

// load writes in the background, with one goroutine for each kind.
type load struct {
	publishers []*publisher.Publisher // one prefers each node
	writers    []*writer
	pause      chan struct{}      // closed to end the writers after their current write
	abort      context.CancelFunc // ends them at once
	wg         sync.WaitGroup
}

// writer is the argument of a kind's write function.
type writer struct {
	*run
	publisher     *publisher.Publisher
	publishers    []*publisher.Publisher // of the load, including publisher
	rng           *rand.Rand
	wake          chan struct{} // asks for a write now
	written       chan struct{} // answers wake
	done          chan struct{} // closed when the writer has ended
	hasRule       bool          // see saveRule
	hasDeparted   bool
	hasSensor     bool
	hasEndpoint   bool
	hasEndAfter   bool
	hasCleanup    bool
	hasWideView   bool
	hasRestraints bool
	hasTeam       bool
	hasToken      bool  // see writeAccess
	err           error // set before done is closed

	unacknowledged *wakeUp // see publishWithoutClock
}

// online returns the devices that write. After the loss of a cluster, half of them stay offline until the next resend, so that
// the cluster knows their latest data only from the database.
func (r *run) online() []string {
	if r.halfOffline.Load() {
		return devices[:len(devices)/2]
	}
	return devices
}

// device returns a random device that is online.
func (w *writer) device() string {
	online := w.online()
	return online[w.rng.IntN(len(online))]
}

// unique returns a number that no other write has.
func (r *run) unique() int64 { return r.sequence.Add(1) }

// set repeats an idempotent request until it is acknowledged, and records it in the model.
func (r *run) set(ctx context.Context, k key, value string, do request) error {
	return r.setAll(ctx, []key{k}, value, do)
}

// setAll is set for a request that changes several keys.
func (r *run) setAll(ctx context.Context, keys []key, value string, do request) error {
	for _, k := range keys {
		r.model.begin(k, value)
	}
	if err := r.call(ctx, do); err != nil {
		return fmt.Errorf("write %v: %w", keys[0], err)
	}
	for _, k := range keys {
		r.model.acknowledge(k, value)
	}
	return nil
}

func (r *run) newPublisher(preferred string) (*publisher.Publisher, error) {
	brokers := []string{preferred}
	for _, n := range r.members() { // including those that are down
		brokers = append(brokers, n.MQTT)
	}
	return publisher.New(slog.New(slog.DiscardHandler), publisher.Config{
		Brokers: brokers, ClientID: fmt.Sprint("gateway-", r.unique()), BufferBytes: 64 << 10,
	})
}

func (r *run) startLoad(ctx context.Context) error {
	l := &load{pause: make(chan struct{})}
	ctx, l.abort = context.WithCancel(ctx)
	r.load = l
	for _, n := range r.members() {
		p, err := r.newPublisher(n.MQTT)
		if err != nil {
			r.abortLoad()
			return err
		}
		l.publishers = append(l.publishers, p)
	}
	p := l.publishers[len(r.plan.Steps)%len(l.publishers)]
	for i, k := range kindsOf(r.postgres) {
		if k.write == nil {
			continue
		}
		w := &writer{
			run: r, publisher: p, publishers: l.publishers, rng: rand.New(rand.NewPCG(r.plan.Seed, uint64(len(r.plan.Steps)<<8+i))),
			wake: make(chan struct{}, 1), written: make(chan struct{}, 1), done: make(chan struct{}),
		}
		l.writers = append(l.writers, w)
		l.wg.Go(func() {
			defer close(w.done)
			w.err = w.loop(ctx, l.pause, k.write)
		})
	}
	return nil
}

func (w *writer) loop(ctx context.Context, stop <-chan struct{}, write func(*writer, context.Context) error) error {
	for pause := pauseMin; ; pause = retry.Next(pause, pauseMin, pauseMax) {
		woken := false
		select {
		case <-stop:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-w.wake:
			woken, pause = true, pauseMin/2
		case <-time.After(pause):
		}
		if err := write(w, ctx); err != nil {
			return err
		}
		if woken {
			w.written <- struct{}{}
		}
	}
}

// work starts the load if it is paused, and waits until a new write of every kind is acknowledged.
func (r *run) work(ctx context.Context) error {
	if r.load == nil {
		if err := r.startLoad(ctx); err != nil {
			return err
		}
	}
	for _, w := range r.load.writers {
		w.wake <- struct{}{}
	}
	for _, w := range r.load.writers {
		select {
		case <-w.written:
		case <-w.done:
			return w.err
		}
	}
	return nil
}

// pauseLoad ends the load once all its writes are acknowledged.
func (r *run) pauseLoad() (err error) {
	if r.load == nil {
		return nil
	}
	close(r.load.pause)
	r.load.wg.Wait()
	for _, w := range r.load.writers {
		err = errors.Join(err, w.err)
	}
	r.abortLoad()
	return err
}

// abortLoad ends the load at once. The outcome of its last writes stays unknown.
func (r *run) abortLoad() {
	if r.load != nil {
		r.load.abort()
		r.load.wg.Wait()
		for _, p := range r.load.publishers {
			_ = p.Close() // the nodes may be gone
		}
		r.load = nil
	}
}
