package models

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/anomaly/scoring"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/feed"
	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/shard/query/interpret"
)

const (
	// A page shrinks while the model needs more than evaluationMax for it, so that a slow model still stores outputs regularly.
	pageRecordsMin, pageRecordsMax = 100, 10_000
	evaluationMax                  = 2 * time.Second
	// batchInterval spaces the batches of a model that keeps up, and commitInterval its commits, which cost a log entry per shard.
	batchInterval  = 100 * time.Millisecond
	commitInterval = time.Second
	// sweepInterval is how soon an anomaly closes after its device has left a group.
	sweepInterval = 10 * time.Second
	// requestTimeout bounds each wait for the cluster. Scoring has no limit.
	requestTimeout = 30 * time.Second

	backoffMin = 250 * time.Millisecond
	backoffMax = 5 * time.Second
)

// worker runs one model on the shards that this node leads.
type worker struct {
	*Deps
	manager *Manager
	name    string
	stop    context.CancelFunc
	status  *status

	text   string // of doc
	doc    *document
	series []string
	models map[int]*scoring.Model // the assigned versions
	cache  cache

	declared uint64             // the declarationsKey of the cache
	validity interpret.Validity // of the current batch

	query            feed.Query
	shardCount       uint32
	uncommitted      bool
	committed, swept time.Time
}

func newWorker(m *Manager, deps *Deps, name string, stop context.CancelFunc) *worker {
	m.metrics.begin(name)
	return &worker{
		Deps: deps, manager: m, name: name, stop: stop,
		status: &status{logger: m.logger.With("model", name), metrics: m.metrics, model: name},
		query:  feed.Query{Consumer: consumerOf(name), Limit: pageRecordsMin, Wait: commitInterval},
	}
}

func (w *worker) run(ctx context.Context) {
	for failures := 0; ; {
		pause, err := w.step(ctx)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			w.status.fail(err)
			pause, failures = retry.Jitter(retry.Delay(failures, backoffMin, backoffMax)), failures+1
		default:
			w.status.succeed()
			failures = 0
		}
		if pause > 0 && !retry.Wait(ctx, pause) {
			return
		}
	}
}

// step scores one page of the feed. After an error, the next step reads the same records.
func (w *worker) step(ctx context.Context) (pause time.Duration, err error) {
	if led, count := w.Feed.Led(), w.ShardCount(); !slices.Equal(led, w.query.Shards) || count != w.shardCount {
		_ = w.commit(ctx) // otherwise the records are read again
		w.rewind()
		w.query.Shards, w.shardCount = led, count
	}
	if len(w.query.Shards) == 0 {
		return backoffMin, nil
	}
	page, err := w.readFeed(ctx)
	if err != nil {
		return 0, err
	}
	if len(page.Records) > 0 {
		if err := w.score(ctx, page.Records); err != nil {
			w.cache.clear() // its streams have passed the records
			if errors.Is(err, errDeposed) {
				return 0, nil
			}
			return 0, err
		}
	}
	w.query.Cursor, w.uncommitted = page.Cursor, w.uncommitted || page.Moved
	if time.Since(w.committed) >= commitInterval {
		err = w.commit(ctx)
	}
	if w.query.Shards[0] == 0 && time.Since(w.swept) >= sweepInterval { // one node does it for all
		w.sweep(ctx)
	}
	if !page.More || !page.Moved {
		pause = batchInterval
	}
	return pause, err
}

// rewind returns to the committed position.
func (w *worker) rewind() {
	w.query.Cursor, w.uncommitted = feed.Cursor{}, false
	w.cache.clear()
}

func (w *worker) readFeed(ctx context.Context) (feed.Page, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	page, err := w.Feed.Read(ctx, w.query)
	switch {
	case err == nil:
		return page, nil
	case errors.Is(err, feed.ErrStale), errors.Is(err, feed.ErrForked): // an operator has moved the consumer
		w.rewind()
		return feed.Page{}, nil
	case errors.Is(err, feed.ErrDropped):
		_ = w.commit(ctx) // accept-loss starts at the committed position
		w.rewind()
	case errors.Is(err, v1.ErrNotFound): // creating it here would hide the gap
		w.rewind()
		return page, fmt.Errorf("the feed consumer %s does not exist: assign the model again", w.query.Consumer)
	}
	return page, fmt.Errorf("read the feed: %w", err)
}

func (w *worker) commit(ctx context.Context) error {
	if !w.uncommitted {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := w.Feed.Commit(ctx, w.query.Consumer, w.query.Cursor); err != nil {
		return fmt.Errorf("commit the position in the feed: %w", err)
	}
	w.uncommitted, w.committed = false, time.Now()
	return nil
}

// refresh loads the assigned versions. It asks the meta leader, or a node that lags would skip the first readings after an assignment.
func (w *worker) refresh(ctx context.Context) error {
	text := w.Settings.Texts(ctx, Kind)[w.name]
	if text == w.text && w.doc != nil {
		return nil
	}
	doc, err := parse(w.name, text)
	if err != nil {
		return err
	}
	models := map[int]*scoring.Model{}
	for _, a := range doc.Assignments {
		if models[a.Version] == nil {
			if models[a.Version], err = w.load(ctx, doc, a.Version); err != nil {
				return err
			}
		}
	}
	if !maps.Equal(models, w.models) {
		w.status.resetAlerts()
	}
	w.text, w.doc, w.series, w.models = text, doc, doc.series(), models
	return nil
}

func (w *worker) load(ctx context.Context, doc *document, number int) (model *scoring.Model, err error) {
	v, err := doc.version(number)
	if err != nil {
		return nil, err
	}
	if model := w.models[number]; model != nil {
		if before, _ := w.doc.version(number); before.Created == v.Created { // the model may have been deleted and added again
			return model, nil
		}
	}
	file, err := w.readFile(ctx, v)
	if err != nil {
		return nil, err
	}
	if stopped := w.manager.compute(ctx, w.name, func(*background.Work) { model, err = scoring.Load(file, scoring.Spec(v.ModelSpec)) }); stopped != nil {
		return nil, stopped
	}
	if err != nil {
		return nil, fmt.Errorf("load version %d: %w", number, err)
	}
	return model, nil
}

func (w *worker) sweep(ctx context.Context) {
	if w.swept = time.Now(); ctx.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := w.closeAbandoned(ctx, w.name); err != nil {
		w.status.logger.Debug("cannot close the anomalies of unassigned devices", "err", err)
	}
}
