package flush

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store/window"
	"github.com/sluice-iot/sluice/telemetry"
)

// LocalStore is a store that every replica writes for itself.
type LocalStore interface {
	// Write makes the batch durable under the name of its range and returns the
	// digest of its rows. Repeating a range writes nothing. It keeps nothing of the
	// batch: the memory of its rows is used again.
	Write(ctx context.Context, b *telemetry.Batch) (digest [16]byte, err error)
	// Digest returns what Write returned for the range, if it was ever written; zero if the rows are not those of then,
	// because devices were deleted.
	Digest(shard telemetry.ShardID, from, to uint64) (digest [16]byte, ok bool)
	// Known reports which rows of b equal one that was written in a range up to b.From.
	// They are sorted by device, sensor, time and bits of the value, and no two are equal.
	Known(ctx context.Context, b *telemetry.Batch) ([]bool, error)
	// Lost describes rows that no replica has any more, "" when there are none. It does not block.
	Lost(shard telemetry.ShardID) string
	// AcceptLoss gives them up for all replicas; device.ErrNotFound if there are none.
	AcceptLoss(shard telemetry.ShardID) error
}

// SharedStore is one database for all replicas; the leader writes.
type SharedStore interface {
	// Write commits the batch and moves the shard's watermark from Batch.From to
	// Batch.To in one transaction, or fails and changes nothing: with a
	// *store.WatermarkError when the watermark is elsewhere. Any other error
	// leaves the outcome unknown until Confirm returns. Batch.GapEnd leaves a
	// gap in the live lane, or drains it, in the same transaction.
	Write(ctx context.Context, b *telemetry.Batch) error
	// Watermarks reads how far each lane of a shard is committed, from one snapshot.
	// A commit that nobody was told of may not have reached the standbys yet.
	Watermarks(ctx context.Context, shard telemetry.ShardID) (telemetry.Watermarks, error)
	// Confirm is Watermarks as durable as what Write returns nil for: on the synchronous
	// standbys too. It fails while they do not answer.
	Confirm(ctx context.Context, shard telemetry.ShardID) (telemetry.Watermarks, error)
	// NoteComplete records that the messages which a shard has acknowledged before a time are stored, unless the database has
	// not reached the watermarks. shards is the number of shards in the cluster.
	NoteComplete(ctx context.Context, shard telemetry.ShardID, shards uint32, until time.Time, at telemetry.Watermarks) error
	// BatchWindow returns how long rows may wait, or 0. It does not block.
	BatchWindow() time.Duration
	// WriteWindow is Write for a flush of any size. It does not use the flush after it has returned.
	WriteWindow(context.Context, *window.Flush) error
	// UpdateDevices commits the Updates of a batch without rows, if the live watermark is at its From and To.
	UpdateDevices(ctx context.Context, b *telemetry.Batch) error
}

// Replica is the replica of a shard whose rows are flushed.
type Replica interface {
	// Leading is the term in which it leads and has applied everything before it; 0
	// when it does not. It does not block.
	Leading() (term uint64)
	// Call puts an entry into the log and waits for the machine's answer.
	Call(ctx context.Context, entry []byte) (any, error)
}

// Config says when a shard flushes.
type Config struct {
	Interval time.Duration // the oldest reading waits this long at most (embedded 5 min, database 1 s)
	RowsMax  int           // a flush holds about this many rows; reaching it flushes at once (0: 100,000, or RowsOfFile)
	// AtOnce is how many flushes a node runs at a time (default 2): more only compete
	// for the disk or for the database's connections.
	AtOnce int
	// GapAfter is how long the live lane of a database may be behind before it leaves
	// the waiting rows to the backlog lane; default 10 s.
	GapAfter time.Duration
	// AdaptInterval allows a longer Interval for the files of a large shard.
	AdaptInterval bool
	// Migration can hold all flushes; it may be nil.
	Migration Migration
}

// Validate returns every problem of the configuration.
func (c *Config) Validate() error {
	var errs []error
	if c.Interval <= 0 {
		errs = append(errs, fmt.Errorf("flush.interval is %v: use a positive duration, 30s for the embedded store, 1s for a database", c.Interval))
	}
	if c.RowsMax < 0 {
		errs = append(errs, fmt.Errorf("flush.rows_max is %d: use 0 or a positive number, 100000 for example", c.RowsMax))
	}
	if c.AtOnce <= 0 {
		errs = append(errs, fmt.Errorf("flushes_max is %d: use 1 to 8", c.AtOnce))
	}
	return errors.Join(errs...)
}

// decidedMax is how many decided ranges may wait for the disk before the leader
// decides no more: the log keeps the rest.
const decidedMax = 4

// writtenMax is how many digests of written ranges are remembered for
// comparison with the leader's.
const writtenMax = 8

// Node is what the flushers of a node have in common.
type Node struct {
	logger  *slog.Logger
	metrics *metrics
	cfg     Config
	sized   bool // flushes into files grow with the shard
	local   LocalStore
	shared  SharedStore

	any     chan struct{} // turns of gathering and writing; of a shared database the live lanes
	late    chan struct{} // the late lanes: one at a time
	backlog chan struct{} // the backlog lanes: one at a time
	windows chan struct{} // batch windows that are being written: one at a time
	sorting chan struct{} // runs that are being sorted: one at a time
	pace    pace          // of the late lanes
	stagger stagger       // of the live lanes
	back    atomic.Pointer[chan struct{}]
	memory  rowMemory

	deciding atomic.Int32 // see Deciding
	// incidents counts the signs of a database failover. After each, all lanes compare their watermarks.
	incidents atomic.Uint64

	rowWrites, windowWrites writeTime
}

// New prepares the flushers of a node; exactly one of the stores is not nil.
func New(logger *slog.Logger, reg prometheus.Registerer, cfg Config, local LocalStore, shared SharedStore) *Node {
	if cfg.GapAfter == 0 {
		cfg.GapAfter = gapAfterDefault
	}
	n := &Node{
		logger: logger, metrics: newMetrics(reg), cfg: cfg, local: local, shared: shared,
		any: make(chan struct{}, cfg.AtOnce), late: make(chan struct{}, 1), backlog: make(chan struct{}, 1),
		windows: make(chan struct{}, 1), sorting: make(chan struct{}, 1),
	}
	if cfg.RowsMax == 0 {
		n.cfg.RowsMax, n.sized = rowsDefault, true
	}
	n.answered()
	return n
}

// answered is called when the database has answered a lane. It ends the pauses of the lanes
// of this node that got no answer before.
func (n *Node) answered() {
	next := make(chan struct{})
	if was := n.back.Swap(&next); was != nil {
		close(*was)
	}
}

// Flusher moves a shard's rows from the log to the store. On every replica it
// writes decided ranges to the local store; on the leader of a shard whose
// store is shared it writes and moves the watermarks.
type Flusher struct {
	node    *Node
	id      telemetry.ShardID
	logger  *slog.Logger
	machine *machine.Machine
	replica Replica
	signal  chan struct{}
	since   time.Time     // when the rows now pending began to wait, as the leader saw it
	full    bool          // the latest range was due by its size
	retry   time.Duration // pause after an error; 0 after success
	lanes   [telemetry.LaneBacklog + 1]lane

	// Earlier marks the rows of a batch that are in the files of other shards, which their devices have left. It is set before
	// Run, and may be nil.
	Earlier func(ctx context.Context, b *telemetry.Batch, known []bool) error
	// Claim makes sure that the watermarks of a database refer to this log, for the leader of a term. It is set before Run, and
	// may be nil.
	Claim func(ctx context.Context, term uint64) error
	// Window sorts the rows that a WindowStore lets wait. It is set before Run; nil disables the batch window.
	Window *window.Buffer
	// Layout returns the number of shards, or 0 while that changes. It is set before Run, and may be nil.
	Layout func() (count uint32, earlier []uint32)
	// OnFallback, if not nil, is called when the database has lost rows, before they are refilled. It must not block.
	OnFallback func()
	hurry      atomic.Uint64 // see Hurry

	mu      sync.Mutex // a leaf but for the machine's
	written []writtenRange
	search  search

	writingWindow atomic.Bool
}

// Flusher returns the flusher of one replica. It does nothing until Run.
func (n *Node) Flusher(id telemetry.ShardID, m *machine.Machine, replica Replica) *Flusher {
	f := &Flusher{node: n, id: id, logger: n.logger.With("shard", id), machine: m, replica: replica, signal: make(chan struct{}, 1)}
	for i := range f.lanes {
		f.lanes[i] = lane{lane: telemetry.Lane(i), signal: make(chan struct{}, 1)}
	}
	return f
}

// Run flushes until ctx ends.
func (f *Flusher) Run(ctx context.Context) {
	if f.node.local != nil {
		f.runLocal(ctx)
		return
	}
	var lanes sync.WaitGroup
	for i := range f.lanes {
		lanes.Go(func() { f.runLane(ctx, &f.lanes[i]) })
	}
	lanes.Wait()
}

type writtenRange struct {
	to     uint64
	digest [16]byte
}

// Applied tells that entries were applied. Most are blocks, which give a follower and a local store nothing to do. It does not block.
func (f *Flusher) Applied() {
	if f.node.shared != nil {
		for i := range f.lanes {
			if l := &f.lanes[i]; l.leading.Load() { // Lead wakes the lanes of a new leader
				l.wake()
			}
		}
		return
	}
	f.mu.Lock()
	searching := f.search.to > 0 && !f.search.done
	f.mu.Unlock()
	if searching || f.machine.Progress().Decided > 0 {
		f.Wake()
	}
}

// Wake tells that something may be due. It does not block.
func (f *Flusher) Wake() {
	if f.node.shared != nil {
		for i := range f.lanes {
			f.lanes[i].wake()
		}
		return
	}
	select {
	case f.signal <- struct{}{}:
	default:
	}
}

// Hurry lets what is in the log up to an index wait for no interval.
func (f *Flusher) Hurry(upTo uint64) { f.hurry.Store(upTo) }

// Expedite is like Hurry, and also suspends the pacing of late rows for some seconds, which can delay live rows.
// The suspension covers the whole node, because its late lanes take turns.
func (f *Flusher) Expedite(upTo uint64) {
	f.node.pace.suspend(time.Now())
	f.Hurry(upTo)
}

// due reports the range that should be decided now.
func (f *Flusher) due(now time.Time) (from, to uint64, ok bool) {
	p := f.machine.Progress()
	rows, from, to := p.Rows[telemetry.LaneLive]+p.Rows[telemetry.LaneLate], p.Watermarks.To[telemetry.LaneLive], p.Last // it leaves no gap
	// A range without rows is flushed, too. Otherwise repeats and quarantined messages
	// would keep the log for ever.
	if to == from {
		f.since = time.Time{}
		return 0, 0, false
	}
	if f.since.IsZero() {
		f.since = now
	}
	most := f.rowsDue(p.Devices, from)
	full := rows >= uint64(most)
	if p.Decided >= decidedMax || !full && from >= f.hurry.Load() && now.Before(f.deadline(p.Devices)) {
		return 0, 0, false
	}
	f.full = full
	return from, f.machine.Cut(from, to, most, (*machine.Block).AllRows), true
}

// Lead is what the leader does now and then: for the embedded store it proposes the
// range that every replica writes.
func (f *Flusher) Lead(ctx context.Context, now time.Time) {
	if f.node.local == nil {
		f.Wake()
		return
	}
	f.node.deciding.Add(1)
	defer f.node.deciding.Add(-1)
	from, to, ok := f.due(now)
	if !ok || f.node.held() {
		return
	}
	known, to, ok := f.known(from, to, now)
	if !ok {
		return
	}
	e := machine.FlushEntry{From: from, To: to, Known: known}
	f.mu.Lock()
	if n := len(f.written); n > 0 {
		e.PreviousTo, e.Previous = f.written[n-1].to, f.written[n-1].digest
	}
	f.mu.Unlock()
	if _, err := f.replica.Call(ctx, e.Encode()); err != nil {
		f.logger.Debug("cannot commit flush decision", "err", err)
		return
	}
	f.since = time.Time{}
	f.node.metrics.repeats.Add(float64(known.Len()))
}

// flushRetryMax bounds the pause between attempts at a store that fails.
const flushRetryMax = 2 * time.Second

// runLocal flushes to the local store.
func (f *Flusher) runLocal(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.signal:
		}
		err := f.flushLocal(ctx)
		if err == nil {
			err = f.answer(ctx)
		}
		if err != nil && ctx.Err() == nil {
			f.pause(ctx, &f.retry, err)
			f.Wake()
		} else {
			f.retry = 0
		}
	}
}

func (f *Flusher) pause(ctx context.Context, delay *time.Duration, err error) {
	f.node.metrics.errors.Inc()
	f.logger.Warn("flush failed, rows remain in the log, retrying", "err", err)
	*delay = retry.Next(*delay, 100*time.Millisecond, flushRetryMax)
	var back chan struct{} // nil for an error of this shard alone: the success of others says nothing about it
	if errors.Is(err, errNoAnswer) {
		back = *f.node.back.Load()
	}
	select {
	case <-ctx.Done():
	case <-back:
	case <-time.After(retry.Jitter(*delay)): // the lanes of a node wait for different times, and the first one wakes the others
	}
}

// flushLocal writes the decided ranges in their order. Those that follow each other without a pause are one piece of
// work in the background, so a shard that falls behind yields less and less.
func (f *Flusher) flushLocal(ctx context.Context) error {
	for ctx.Err() == nil {
		d, blocks, ok := f.machine.Decided()
		if !ok {
			return nil
		}
		if background.Of(ctx) == nil {
			ctx = background.Begin(ctx)
		}
		if err := f.writeLocal(ctx, &d, blocks); err != nil {
			return err
		}
	}
	return nil
}

func (f *Flusher) writeLocal(ctx context.Context, d *machine.Decision, blocks machine.Blocks) error {
	start := time.Now()
	digest, ok := f.node.local.Digest(f.id, d.From, d.To)
	if !ok {
		if err := f.turn(ctx, f.node.any); err != nil {
			return err
		}
		b, err := f.batch(background.Of(ctx), d.From, d.To, slices.Collect(blocks.All()), bothLanes, d.Known)
		if err == nil {
			defer f.node.memory.give(b.Rows)
			b.Messages, b.Anomalies = d.Messages, d.Anomalies
			b.Updates, err = d.Updates()
		}
		if err == nil {
			digest, err = f.node.local.Write(ctx, b)
		}
		<-f.node.any
		if err != nil {
			return fmt.Errorf("write rows %d..%d of shard %d: %w", d.From, d.To, f.id, err)
		}
		f.node.metrics.flushed(len(b.Rows), time.Since(start))
	}
	f.compare(d)
	f.mu.Lock()
	if digest != ([16]byte{}) {
		f.written = append(f.written, writtenRange{d.To, digest})
	}
	if len(f.written) > writtenMax {
		f.written = f.written[1:]
	}
	f.mu.Unlock()
	f.machine.Stored(d.To)
	return nil
}

// compare compares the leader's digest of an earlier range with our own.
func (f *Flusher) compare(d *machine.Decision) {
	for _, w := range f.written {
		if w.to == d.CompareTo && w.digest != d.Compare {
			f.node.metrics.digestMismatches.Inc()
			f.logger.Error("rows differ from the leader's", "to", w.to)
		}
	}
}

// turn waits for the node's turn to flush.
func (f *Flusher) turn(ctx context.Context, kind chan struct{}) error {
	select {
	case kind <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
