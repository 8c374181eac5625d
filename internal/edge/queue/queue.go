package queue

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/edge/disklog"
	"github.com/sluice-iot/sluice/internal/edge/edgeclock"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/telemetry"
)

// Deps are the surroundings of a Queue.
type Deps struct {
	Dir       string // the agent's data directory, which must exist
	FS        vfs.FS // of the log; nil is the machine's
	Clock     func() edgeclock.Sample
	NotBefore time.Time // is known to have passed
	Processor edge.Processor
	Announce  func(*edge.Packet) // publishes an alert locally, without blocking
	Panics    chan<- any         // is offered a recovered panic of the Processor; may be nil
}

// Queue implements edge.Intake. It is safe for concurrent use.
type Queue struct {
	*Outbox
	space   *space
	journal *journal
	worker  *worker
}

// Open recovers the queue. The caller must call Run, which closes it.
func Open(ctx context.Context, logger *slog.Logger, cfg Config, deps Deps) (*Queue, error) {
	log, err := disklog.Open(logger, disklog.Config{Dir: filepath.Join(deps.Dir, "queue"), FS: deps.FS, BytesMax: int64(cfg.MaxSize)})
	if err != nil {
		return nil, fmt.Errorf("open the queue: %w", err)
	}
	q := &Queue{Outbox: &Outbox{logger: logger, log: log, ready: newSignal(), wanted: newSignal()}}
	q.space = &space{log: log, outbox: q.Outbox}
	q.space.config.Store(&cfg)
	q.journal = &journal{
		log: log, outbox: q.Outbox, space: q.space, pending: newSignal(), written: newSignal(), scanner: telemetry.NewScanner(), next: newCommit(),
	}
	q.journal.stamper.Agent = true
	q.worker = &worker{
		logger: logger, log: log, journal: q.journal, outbox: q.Outbox, space: q.space, deps: deps, calls: make(chan func(context.Context) error),
	}
	if err := q.recover(ctx, deps); err != nil {
		return nil, errors.Join(fmt.Errorf("recover the queue: %w", err), log.Close())
	}
	return q, nil
}

func (q *Queue) recover(ctx context.Context, deps Deps) (err error) {
	stored := q.log.State()
	if q.state, err = decodeState(stored); err != nil {
		return err
	}
	if err := q.Outbox.recover(); err != nil {
		return err
	}
	missing := q.log.Missing()
	_, err = os.Stat(q.worker.snapshotPath())
	if deleted := err == nil && len(stored) == 0; deleted || missing > 0 { // a state precedes the first snapshot
		q.lose(edgeproto.LossDamaged, recordsMissing, cursor{}, cursor{Index: missing})
	}
	if err := q.journal.recover(max(q.state.Sealed, q.state.Alerted)); err != nil {
		return err
	}
	clock, last := q.state.Clock, q.journal.end.To
	clock.Confirmed = max(clock.Confirmed, deps.NotBefore.UnixMicro())
	clock.Start(deps.Clock(), last.Time, last.Epoch)
	q.clock = &sharedClock{sample: deps.Clock, clock: clock}
	if err := q.save(); err != nil {
		return err
	}
	if err := q.worker.recover(ctx, missing > 0); err != nil {
		return err
	}
	if missing > 0 {
		q.log.Forget()
	}
	return q.flush()
}

// Run stores and processes messages until ctx ends or the disk fails.
func (q *Queue) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return q.journal.run(ctx) })
	group.Go(func() error { return q.worker.run(ctx) })
	group.Go(func() error {
		select {
		case <-q.log.Failed():
			return q.log.Err()
		case <-ctx.Done():
			return nil
		}
	})
	err := group.Wait()
	if err == nil || errors.Is(err, context.Canceled) {
		err = q.flush()
	}
	return errors.Join(err, q.log.Close())
}

// Configure changes the settings. batchInterval is the longest time that a batch stays open while the uplink is connected.
func (q *Queue) Configure(cfg Config, batchInterval time.Duration) {
	q.space.config.Store(&cfg)
	q.log.SetBytesMax(int64(cfg.MaxSize))
	q.worker.interval.Store(int64(batchInterval))
	q.wanted.notify()
}

// ConfigureProcessor runs change on the processor's goroutine, and then takes a snapshot, because a replay would not
// repeat the change. Processing begins after the first call.
func (q *Queue) ConfigureProcessor(ctx context.Context, change func() error) error {
	result := make(chan error, 1)
	call := func(ctx context.Context) error {
		result <- change()
		return q.worker.checkpoint(ctx)
	}
	for {
		select {
		case q.worker.calls <- call:
			return <-result
		case <-time.After(configureWait):
			if q.log.Full() {
				return errors.New("the disk is full")
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// configureWait is as sealWait. The uplink cannot reconnect while it applies settings.
const configureWait = time.Minute

// sealWait limits the wait for a worker that is blocked by a full disk, which only sending can free.
const sealWait = time.Second

// Connected begins a connection to the cluster, whose first batch has the newest messages.
func (q *Queue) Connected() {
	q.setOnline(true)
	sealed, timeout := make(chan struct{}), time.After(sealWait)
	call := func(ctx context.Context) error {
		defer close(sealed)
		return q.worker.seal(ctx)
	}
	select {
	case q.worker.calls <- call:
		select {
		case <-sealed:
		case <-timeout:
		}
	case <-timeout:
	}
}

// Disconnected ends a connection. Its unsettled items will be handed out again.
func (q *Queue) Disconnected() { q.setOnline(false) }

// Now implements edge.Intake.
func (q *Queue) Now() int64 { return q.clock.now().Time }

// Publish implements edge.Intake.
func (q *Queue) Publish(ctx context.Context, p *telemetry.Publish, done func(telemetry.Result)) {
	q.journal.publish(ctx, p, done)
}

// Forward implements edge.Intake.
func (q *Queue) Forward(ctx context.Context, m *edge.Packet) error {
	body, err := json.Marshal(event{Packet: m})
	if err == nil {
		err = q.space.await(ctx)
	}
	if err != nil {
		return err
	}
	now := q.clock.now()
	return q.space.admit(ctx, func() error {
		return q.append(laneEvents, &record{cursor: cursor{To: now}, from: now, messages: 1, body: body})
	})
}

// Report fills in the queue's part of a status.
func (q *Queue) Report(status *edgeproto.Status) {
	// In the order of the flow, so that a message that moves on meanwhile is not missed.
	accounted := q.worker.accounted.Load()
	unsealed := max(int64(q.journal.position().Total-accounted), 0)
	q.report(status)
	status.Backlog += uint64(unsealed)
	cfg := q.space.config.Load()
	status.KeptBytes = q.keptBytes()
	status.QueueBytes, status.QueueBytesMax = max(q.space.used()-status.KeptBytes, 0), q.log.Capacity()
	problem := func(present bool, text string) {
		if present {
			status.Problems = append(status.Problems, text)
		}
	}
	loss := q.journal.losses.problem()
	problem(loss != "", loss)
	problem(q.log.Full(), "the disk is full: free some space, or lower queue.max_size")
	problem(cfg.WhenFull == Block && q.space.excess() >= status.KeptBytes, "the queue is full, so publishers must wait")
	problem(q.worker.snapshotFailed.Load(), "the state of the detectors cannot be saved: see the agent's log")
	problem(q.worker.bypassed.Load(), "processing failed, so messages are forwarded unprocessed until a restart: see the agent's log")
}
