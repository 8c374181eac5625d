package retention

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/slowlock"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// DelayDefault is the default of Config.Delay. It covers the retries of clients and importers.
const DelayDefault = time.Hour

const (
	// passEvery is the longest pause between passes that find little to do. Cutoffs move once an hour at most.
	passEvery = 30 * time.Minute
	// restFactor keeps passes to a tenth of the time.
	restFactor = 9
	retryEvery = time.Minute
	// alarmAfter is how long passes may fail without an alarm: they do during every election.
	alarmAfter  = 10 * time.Minute
	syncTimeout = 10 * time.Second
)

// Config has the node's settings.
type Config struct {
	Limit time.Duration // store.retention; 0 is forever
	Delay time.Duration // how long received readings are exempt; 0 is DelayDefault
}

// Cluster is what a pass asks of all nodes.
type Cluster interface {
	Fleet
	Status(ctx context.Context, digests bool) (map[string][]rpc.ReplicaStatus, error)
}

// Files is the embedded store.
type Files interface {
	ApplyRules(ctx context.Context, shard telemetry.ShardID, e *store.Expiry, stored, deleted uint64) (rows uint64, err error)
	HasExpired(ctx context.Context, shard telemetry.ShardID, e *store.Expiry, after uint64) (bool, error)
}

// Database is the shared store.
type Database interface {
	Followed(context.Context, telemetry.ShardID) (upTo uint64, err error)
	ApplyRules(context.Context, *store.Expiry) (rows uint64, err error)
}

// Deps has either Files, Stored and Consumers, or Database, Shards and Leads.
type Deps struct {
	Cluster Cluster
	// Rules returns the document with every change that was acknowledged before the call, or "" while the rules are paused.
	Rules func(context.Context) (string, error)
	// Spared, unless nil, returns the devices that are in a period of grace.
	Spared func(context.Context) (Spared, error)
	// Outline, unless nil, returns store.Expiry.Outline. It is called after Rules.
	Outline func() func(series string) store.Outline

	Files  Files
	Stored func() map[telemetry.ShardID]uint64 // up to which entry the rows of each local replica are stored and may expire
	// Consumers returns the last entry that each consumer of the feed has committed.
	Consumers func(telemetry.ShardID) map[string]uint64

	Database Database
	Shards   func() uint32
	Leads    func() bool // whether it is this node's turn; two at once do no harm
}

// Worker applies the rules to the store of a node.
type Worker struct {
	logger  *slog.Logger
	cfg     Config
	changed chan struct{}
	passing slowlock.Mutex // held during a pass

	mu      sync.Mutex
	rules   Rules
	paused  string             // the document Paused
	awaited []string           // consumers that kept expired readings in the latest pass
	cancel  context.CancelFunc // of the latest pass
	failure error
	since   time.Time // of the first of the failures in a row
}

// New returns a Worker that does nothing until Run.
func New(logger *slog.Logger, cfg Config) *Worker {
	cfg.Delay = cmp.Or(cfg.Delay, DelayDefault)
	return &Worker{logger: logger, cfg: cfg, changed: make(chan struct{}, 1), cancel: func() {}}
}

// Use takes new settings, and replaces a running pass by a new one.
func (w *Worker) Use(texts map[string]string) error {
	rules, err := Parse(texts[Kind])
	w.mu.Lock()
	defer w.mu.Unlock()
	w.rules, w.paused = rules, texts[Paused]
	w.failure, w.awaited = nil, nil
	w.cancel()
	select {
	case w.changed <- struct{}{}:
	default:
	}
	return err
}

// Run makes passes until ctx ends.
func (w *Worker) Run(ctx context.Context, deps Deps) {
	for {
		var next <-chan time.Time // without rules, only a change ends the wait
		if pass, cancel, ok := w.begin(ctx); ok {
			began := time.Now()
			w.passing.Lock()
			err := w.pass(pass, &deps, began)
			w.passing.Unlock()
			if pass.Err() == nil {
				w.end(err)
			}
			cancel()
			pause := min(w.cfg.Delay, passEvery)
			if err != nil || len(w.Holds()) > 0 {
				pause = min(pause, retryEvery)
			}
			next = time.After(max(pause, min(restFactor*time.Since(began), restFactor*w.cfg.Delay)))
		}
		select {
		case <-ctx.Done():
			return
		case <-w.changed:
		case <-next:
		}
	}
}

// SetLimit replaces Config.Limit.
func (w *Worker) SetLimit(limit time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cfg.Limit = limit
}

// Interrupt ends the running pass and waits for it. Later passes consult Deps.Rules again.
func (w *Worker) Interrupt() {
	w.mu.Lock()
	w.cancel()
	w.mu.Unlock()
	w.passing.Lock()
	defer w.passing.Unlock()
}

func (w *Worker) begin(ctx context.Context) (context.Context, context.CancelFunc, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.rules) == 0 {
		return nil, nil, false
	}
	ctx, w.cancel = context.WithCancel(ctx)
	return ctx, w.cancel, true
}

func (w *Worker) end(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil && w.failure == nil {
		w.since = time.Now()
		w.logger.Warn("cannot apply retention rules, retrying", "err", err)
	}
	w.failure = err
}

// pass takes now before it asks for anything else: a deletion that it does not hear of was checked against a later cutoff.
func (w *Worker) pass(ctx context.Context, deps *Deps, now time.Time) error {
	if deps.Database != nil && !deps.Leads() {
		return nil
	}
	if deps.Database != nil { // first, because the operator repairs rules and groups before accepting a loss
		if err := checkHistories(ctx, deps); err != nil {
			return err
		}
	}
	syncing, cancel := context.WithTimeout(ctx, syncTimeout)
	text, err := deps.Rules(syncing)
	cancel()
	if err != nil {
		return fmt.Errorf("read the rules: %w", err)
	}
	rules, err := Parse(text)
	if err != nil || len(rules) == 0 {
		return err
	}
	e, err := expiry(ctx, rules, deps.Cluster, now, w.cfg.Delay)
	if err != nil {
		return err
	}
	if deps.Spared != nil { // after the current groups, so that no change falls between the two
		spared, err := deps.Spared(ctx)
		if err != nil {
			return err
		}
		spared.extend(e, rules)
	}
	if deps.Outline != nil {
		e.Outline = deps.Outline()
	}
	deleted, err := latestDeletions(ctx, deps.Cluster)
	if err != nil {
		return err
	}
	apply := applyToFiles
	if deps.Database != nil {
		apply = applyToDatabase
	}
	rows, err := apply(ctx, deps, e, deleted)
	if rows > 0 {
		w.logger.Info("readings expired by retention rules", "rows", rows, "dur", time.Since(now))
	}
	if deps.Files != nil {
		err = errors.Join(err, w.findAwaited(ctx, deps, e))
	}
	return err
}

// latestDeletions returns the latest entry that deleted readings, for each shard that has a leader.
func latestDeletions(ctx context.Context, c Cluster) (map[telemetry.ShardID]uint64, error) {
	nodes, err := c.Status(ctx, false)
	if err != nil {
		return nil, fmt.Errorf("query the status of shards: %w", err)
	}
	out := map[telemetry.ShardID]uint64{}
	for _, replicas := range nodes {
		for i := range replicas {
			if r := &replicas[i]; r.Ready {
				out[r.Shard] = max(out[r.Shard], r.Deleted)
			}
		}
	}
	return out, nil
}

func errNoLeader(id telemetry.ShardID) error { return fmt.Errorf("shard %d has no leader", id) }

func applyToFiles(ctx context.Context, deps *Deps, e *store.Expiry, deleted map[telemetry.ShardID]uint64) (rows uint64, _ error) {
	var errs []error
	for id, stored := range deps.Stored() {
		upTo, ok := deleted[id]
		if !ok {
			errs = append(errs, errNoLeader(id))
			continue
		}
		n, err := deps.Files.ApplyRules(ctx, id, e, stored, upTo)
		rows, errs = rows+n, append(errs, err)
	}
	return rows, errors.Join(errs...)
}

func applyToDatabase(ctx context.Context, deps *Deps, e *store.Expiry, deleted map[telemetry.ShardID]uint64) (uint64, error) {
	if err := deps.checkFollowed(ctx, deleted); err != nil {
		return 0, err
	}
	return deps.Database.ApplyRules(ctx, e)
}

// CheckDeletions fails unless the database has applied all deletions so far.
func (deps *Deps) CheckDeletions(ctx context.Context) error {
	deleted, err := latestDeletions(ctx, deps.Cluster)
	if err != nil {
		return err
	}
	return deps.checkFollowed(ctx, deleted)
}

func (deps *Deps) checkFollowed(ctx context.Context, deleted map[telemetry.ShardID]uint64) error {
	for id := range telemetry.ShardID(deps.Shards()) {
		if _, ok := deleted[id]; !ok {
			return errNoLeader(id)
		}
	}
	for id, upTo := range deleted {
		followed, err := deps.Database.Followed(ctx, id)
		if err != nil {
			return err
		}
		if followed < upTo {
			return fmt.Errorf("deleted rows of shard %d are still in the database", id)
		}
	}
	return nil
}

// Alarms reports rules that cannot be kept.
func (w *Worker) Alarms() (out []alarm.Alarm) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range w.rules.Selectors() {
		if keep, limit := w.rules[s], store.Keep(w.cfg.Limit); limit > 0 && keep > limit {
			out = append(out, alarm.Newf(alarm.RetentionConflict, "",
				"store.retention deletes readings after %s, but the retention rule for %v is %s: raise store.retention, or change the rule",
				FormatKeep(limit), s, FormatKeep(keep)))
		}
	}
	return append(out, w.failures()...)
}

// Failures reports only that passes keep failing.
func (w *Worker) Failures() []alarm.Alarm {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.failures()
}

// Failing reports whether the latest pass has failed.
func (w *Worker) Failing() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.failure != nil
}

func (w *Worker) failures() (out []alarm.Alarm) {
	if w.failure != nil && time.Since(w.since) >= alarmAfter {
		out = append(out, alarm.New(alarm.RetentionFailing, "", "retention rules are not being applied: "+obs.OneLine(w.failure.Error())))
	}
	return out
}
