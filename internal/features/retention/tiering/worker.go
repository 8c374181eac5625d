package tiering

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/internal/features/retention"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/slowlock"
	"github.com/sluice-iot/sluice/store/bucket"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/store/postgres"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

// Config has the node's settings.
type Config struct {
	Prefix         string        // of all keys in the bucket
	URL            string        // of the bucket, for manifests: s3://NAME
	LocalRetention time.Duration // 0 starts no tier, and releases nothing to an existing one
	Retention      time.Duration // 0 is forever
	EraseAfter     time.Duration // how long deletions are collected before objects are rewritten
	TakeOver       []string      // folders of clusters that no longer exist
	AcceptLoss     []string      // prefixes of the keys of unreadable objects that are given up
}

// interval is the pause between rounds, and between renewals of ownership.
func (c *Config) interval() time.Duration {
	return min(cmp.Or(c.LocalRetention, time.Hour), 5*time.Minute)
}

// Bucket is an object store. Its methods block until ctx ends at the latest.
type Bucket interface {
	Objects(ctx context.Context, prefix string) ([]bucket.Info, error)
	// Get fails with fs.ErrNotExist for a missing object.
	Get(ctx context.Context, key string, w io.Writer) error
	// Put makes an object durable, whole or not at all.
	Put(ctx context.Context, key string, body io.Reader, size int64) error
	Remove(ctx context.Context, key string) error
}

// Catalogs keeps the catalogs. That of a database counts as shard 0.
type Catalogs interface {
	// Led lists the catalogs that this node should maintain. It may be outdated.
	Led() []telemetry.ShardID
	Catalog(context.Context, telemetry.ShardID) (*tier.Catalog, error)
	// Commit returns when the change is durable and visible to Catalog.
	Commit(context.Context, telemetry.ShardID, *tier.Change) error
	// Deletions ascend by index.
	Deletions(context.Context, telemetry.ShardID) ([]tier.Deletion, error)
}

// Deps are the dependencies of a Worker.
type Deps struct {
	Bucket   Bucket // nil if the node has none
	Catalogs Catalogs
	Files    *parquet.Store // with a database, the store that only reads objects
	Database *postgres.DB   // nil with the embedded store
	Fleet    retention.Fleet
	Cluster  func() string
	// Hold fails while rows must stay where they are.
	Hold func(context.Context) error
	// CheckRetention fails if nodes differ in their retention, so that a mistake on one does not remove the only copy.
	CheckRetention func(context.Context) error
}

// Worker maintains the tier.
type Worker struct {
	Deps
	logger  *slog.Logger
	cfg     Config
	metrics *metrics
	now     func() time.Time
	started time.Time
	turn    chan struct{} // held during a job
	devices time.Time     // when the table of devices was written; guarded by turn

	mu     sync.Mutex
	shards map[telemetry.ShardID]*shardState
}

// shardState is the memory of a Worker about a catalog that it leads.
type shardState struct {
	renewing slowlock.Mutex

	// Guarded by Worker.turn.
	published string            // location and catalog version of the tables
	rejected  map[string]error  // objects that are not adopted, by key; nil if they are past the retention
	damaged   map[string]damage // by key

	// Guarded by Worker.mu.
	failure  error
	failures int // in a row
	alarms   []alarm.Alarm
	usage    usage
}

// damage is a fault in one version of an object, which need not be downloaded again.
type damage struct {
	bucket.Info
	err error
}

// New returns a Worker that does nothing until Run. reg may be nil.
func New(logger *slog.Logger, reg prometheus.Registerer, cfg Config, deps Deps) *Worker {
	w := &Worker{
		Deps: deps, logger: logger, cfg: cfg, now: time.Now, started: time.Now(),
		turn: make(chan struct{}, 1), shards: map[telemetry.ShardID]*shardState{},
	}
	w.metrics = newMetrics(reg, w.ledUsage)
	return w
}

// Manages reports whether the objects of a shard belong to the tier, and not to the plain archive.
func (w *Worker) Manages(ctx context.Context, id telemetry.ShardID) bool {
	if w.cfg.LocalRetention > 0 {
		return true
	}
	c, err := w.Catalogs.Catalog(ctx, id)
	return err == nil && c.Enabled()
}

// Led lists the tiers that this node maintains.
func (w *Worker) Led(ctx context.Context) []telemetry.ShardID {
	return slices.DeleteFunc(w.Catalogs.Led(), func(id telemetry.ShardID) bool { return !w.Manages(ctx, id) })
}

func (w *Worker) state(id telemetry.ShardID) *shardState {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.shards[id] == nil {
		w.shards[id] = &shardState{rejected: map[string]error{}, damaged: map[string]damage{}}
	}
	return w.shards[id]
}

// firstRound lets a new tier report a wrong bucket or missing permissions soon after the start.
const firstRound = 10 * time.Second

// Run works until ctx ends.
func (w *Worker) Run(ctx context.Context) {
	var renewals sync.WaitGroup
	defer renewals.Wait()
	renewals.Go(func() { // a round can take hours
		for retry.Wait(ctx, w.cfg.interval()) {
			for _, id := range w.Led(ctx) {
				_, _ = w.renew(ctx, id, false) // the next round reports a lasting failure
			}
		}
	})
	for pause := min(firstRound, w.cfg.interval()); retry.Wait(ctx, pause); {
		pause = min(2*pause, w.cfg.interval())
		for w.round(ctx) {
		}
	}
}

// round gives each catalog a turn, and reports whether work is left.
func (w *Worker) round(ctx context.Context) (more bool) {
	led := w.Led(ctx)
	w.mu.Lock()
	maps.DeleteFunc(w.shards, func(id telemetry.ShardID, _ *shardState) bool { return !slices.Contains(led, id) })
	w.mu.Unlock()
	for _, id := range led {
		err := w.run(ctx, id, func(ctx context.Context, j *job) error {
			err := j.maintain(ctx)
			more = more || j.unfinished && err == nil
			return err
		})
		if ctx.Err() != nil {
			return false
		}
		w.report(id, err)
		if c, err := w.Catalogs.Catalog(ctx, id); err == nil {
			w.recordUsage(id, c)
		}
	}
	return more
}

// jobTime is how long one kind of work may keep other work waiting.
const jobTime = time.Minute

// job is one turn at a catalog. Its commits fail if any other job has changed the catalog since it began.
type job struct {
	*Worker
	*shardState
	shard      telemetry.ShardID
	catalog    *tier.Catalog
	deletions  []tier.Deletion
	owned      map[string]bool        // by folder
	listed     map[string]bucket.Info // by key
	lost       map[string]error       // by key
	verified   map[string]bool        // by key
	unfinished bool
}

func (w *Worker) run(ctx context.Context, id telemetry.ShardID, do func(context.Context, *job) error) (err error) {
	select {
	case w.turn <- struct{}{}:
		defer func() { <-w.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	j := &job{Worker: w, shardState: w.state(id), shard: id, owned: map[string]bool{}, lost: map[string]error{}, verified: map[string]bool{}}
	if j.catalog, err = w.renew(ctx, id, true); err != nil {
		return err
	}
	if j.deletions, err = w.Catalogs.Deletions(ctx, id); err != nil {
		return err
	}
	if err := j.list(ctx); err != nil {
		return err
	}
	return do(background.BeginWithin(ctx, 10*jobTime), j)
}

// maintain continues after an error, so that a locked or damaged object does not stop uploads.
func (j *job) maintain(ctx context.Context) (first error) {
	steps := []func(context.Context) error{j.reclaim, j.expire, j.reconcile, j.addFiles, j.release, j.adoptEarlier}
	if j.Database != nil {
		steps = []func(context.Context) error{j.expire, j.reconcile, j.discardUnlisted, j.addPeriods}
	}
	for _, step := range append(steps, j.erase, j.publish, j.collect, j.publishDevices) {
		err := step(ctx)
		if errors.Is(err, tier.ErrConflict) || ctx.Err() != nil {
			return err
		}
		first = cmp.Or(first, err)
	}
	j.noteAlarms()
	return first
}

// inTime reports whether work that began at a time may continue in this job.
func (j *job) inTime(began time.Time) bool {
	late := time.Since(began) > jobTime
	j.unfinished = j.unfinished || late
	return !late
}

func (j *job) commit(ctx context.Context, edit func(*tier.Change)) error {
	change := j.catalog.Change()
	if edit(change); change.Progress == j.catalog.Progress && len(change.Put)+len(change.Discard)+len(change.Removed) == 0 {
		return nil
	}
	next, err := j.catalog.Apply(change)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := j.Catalogs.Commit(ctx, j.shard, change); err != nil {
		return err
	}
	j.catalog = next
	return nil
}

// add commits a new or changed object.
func (j *job) add(ctx context.Context, o *tier.Object) error {
	return j.commit(ctx, func(c *tier.Change) { c.End, c.Put = max(c.End, o.To), []*tier.Object{o} })
}

func (j *job) discard(ctx context.Context, keys ...string) error {
	return j.commit(ctx, func(c *tier.Change) { c.Discard = keys })
}

// ago returns the cluster's time minus a duration, in microseconds.
func (w *Worker) ago(d time.Duration) int64 { return clock.Micros(w.now()) - d.Microseconds() }
