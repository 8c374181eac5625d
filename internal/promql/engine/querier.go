package engine

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/annotations"
	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/internal/background"
	"github.com/sluice-iot/sluice/internal/promql/pushdown"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	shardsAtOnce     = 8    // each may have a page in flight
	seriesPerRequest = 4096 // of a SampleRequest
)

// querier is the storage of one query.
type querier struct {
	storage.LabelQuerier // answers nothing: the evaluation does not call it

	engine    *Engine
	lookback  int64 // milliseconds; 0 is adaptive
	selectors map[*labels.Matcher]selector
	named     []string // labels that the expression mentions
	work      *background.Work
	err       error // of the first selector that failed

	extents map[*labels.Matcher]extent // of the selectors that are loaded
	plan    *plan                      // nil unless an expression is evaluated
	cancel  context.CancelFunc         // ends the evaluation

	mu       sync.Mutex // guards the rest while shards answer
	devices  map[string][]labels.Label
	series   int
	samples  int
	bytes    int // of the loaded labels and samples
	warnings annotations.Annotations
}

// selector holds what storage.SelectHints does not tell. It is found by its first matcher.
type selector struct {
	anchored, smoothed bool
	subquery           bool // its evaluation times are not those of the hints
}

func newQuerier(e *Engine, lookback time.Duration) *querier {
	return &querier{
		LabelQuerier: storage.NoopQuerier(), engine: e, lookback: lookback.Milliseconds(), work: background.Query(),
		selectors: map[*labels.Matcher]selector{}, extents: map[*labels.Matcher]extent{}, devices: map[string][]labels.Label{},
	}
}

// Querier implements storage.Queryable.
func (q *querier) Querier(_, _ int64) (storage.Querier, error) { return q, nil }

// inspect records the selectors of an expression and the labels that it names.
func (q *querier) inspect(expr parser.Expr) {
	parser.Inspect(expr, func(node parser.Node, path []parser.Node) error {
		switch n := node.(type) {
		case *parser.VectorSelector:
			subquery := slices.ContainsFunc(path, func(n parser.Node) bool { _, ok := n.(*parser.SubqueryExpr); return ok })
			q.selectors[n.LabelMatchers[0]] = selector{anchored: n.Anchored, smoothed: n.Smoothed, subquery: subquery}
			for _, m := range n.LabelMatchers {
				q.named = append(q.named, m.Name)
			}
		case *parser.AggregateExpr:
			q.named = append(q.named, n.Grouping...)
		case *parser.BinaryExpr:
			if m := n.VectorMatching; m != nil {
				q.named = append(append(q.named, m.MatchingLabels...), m.Include...)
			}
		case *parser.StringLiteral: // an argument of label_replace or label_join
			q.named = append(q.named, n.Val)
		}
		return nil
	})
	slices.Sort(q.named)
	q.named = slices.Compact(q.named)
}

// window narrows the period of the hints, which includes the whole look-back, to the samples that a selector can see.
func (q *querier) window(hints *storage.SelectHints, s selector) pushdown.Window {
	w := pushdown.Window{From: hints.Start, To: hints.End}
	extended := s.anchored || s.smoothed
	if hints.Range > 0 && !extended {
		return w
	}
	if w.Lookback = q.lookback; w.Lookback == 0 {
		w.Lookback, w.Adaptive = pushdown.LookbackMax, !extended
	}
	w.From += w.Lookback - 1
	if s.smoothed {
		w.To, w.Lookahead = w.To-w.Lookback, true
	}
	if !extended && !s.subquery {
		w.Step = hints.Step
	}
	return w
}

// Select implements storage.Querier. The series are always sorted, so that results do not depend on the number of shards.
func (q *querier) Select(ctx context.Context, _ bool, hints *storage.SelectHints, matchers ...*labels.Matcher) storage.SeriesSet {
	if q.err != nil {
		return storage.ErrSeriesSet(q.err)
	}
	w := q.window(hints, q.selectors[matchers[0]])
	var all []*series
	q.err = q.engine.cluster.WithShards(ctx, func(shards uint32) error {
		found, err := q.list(ctx, shards, pushdown.ListRequest{Matchers: matchers, Named: q.named, Since: math.MinInt64})
		if err != nil {
			return err
		}
		all = slices.Concat(found...)
		return eachShard(ctx, shards, matchers, func(ctx context.Context, id telemetry.ShardID) error { return q.load(ctx, id, w, found[id]) })
	})
	all = slices.DeleteFunc(all, func(s *series) bool { return s.samples.Count == 0 })
	q.extents[matchers[0]] = measure(all, q.named)
	if q.err == nil && len(q.extents) == len(q.selectors) { // the evaluation begins after the last selector
		q.err = q.plan.check(ctx)
	}
	if q.err != nil {
		q.cancel() // Prometheus would first evaluate the operations before this selector
		return storage.ErrSeriesSet(q.err)
	}
	slices.SortFunc(all, func(a, b *series) int { return labels.Compare(a.labels, b.labels) })
	return &seriesSet{rest: all}
}

// eachShard calls ask concurrently for the shards that can have matching series.
func eachShard(ctx context.Context, shards uint32, matchers []*labels.Matcher, ask func(context.Context, telemetry.ShardID) error) error {
	ids, needed := pushdown.DeviceIDs(matchers), make([]bool, shards)
	for _, id := range ids {
		needed[telemetry.ShardOf(id, shards)] = true
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(shardsAtOnce)
	for id := range shards {
		if ids == nil || needed[id] {
			g.Go(func() error { return ask(ctx, telemetry.ShardID(id)) })
		}
	}
	return g.Wait()
}

// pages passes all pages of all shards to add, one at a time.
func (q *querier) pages(ctx context.Context, shards uint32, request pushdown.ListRequest, add func(telemetry.ShardID, *pushdown.ListResponse) error) error {
	return eachShard(ctx, shards, request.Matchers, func(ctx context.Context, id telemetry.ShardID) error {
		for request := request; ; {
			page, err := q.engine.cluster.ListSeries(ctx, id, &request)
			if err != nil {
				return err
			}
			q.mu.Lock()
			if page.Unlisted != "" {
				q.warnings.Add(fmt.Errorf("device %s has reached the limit of %d sensors: further ones are found only by their exact names", page.Unlisted, device.SeriesMax))
			}
			if err = add(id, page); err == nil {
				err = allowance(ctx).Reserve(ctx, int64(q.bytes))
			}
			q.mu.Unlock()
			if request.Cursor = page.Next; err != nil || page.Next == 0 {
				return err
			}
		}
	})
}

// list returns the matching series of each shard, without samples.
func (q *querier) list(ctx context.Context, shards uint32, request pushdown.ListRequest) ([][]*series, error) {
	found := make([][]*series, shards)
	var scratch []labels.Label
	return found, q.pages(ctx, shards, request, func(id telemetry.ShardID, page *pushdown.ListResponse) error {
		for _, d := range page.Devices {
			if q.devices[d.ID] == nil {
				q.devices[d.ID] = d.Labels
				for _, l := range d.Labels {
					q.bytes += entryBytes + len(l.Name) + len(l.Value)
				}
			}
			for _, s := range d.Sensors {
				scratch = pushdown.ParseMetric(s.Name).AppendLabels(scratch[:0], q.devices[d.ID])
				set := labels.New(scratch...)
				found[id] = append(found[id], &series{device: d.ID, sensor: s, labels: set, work: q.work})
				q.bytes += seriesBytes + int(set.ByteSize())
			}
			q.separate(found[id][len(found[id])-len(d.Sensors):])
			if err := allowance(ctx).Reserve(ctx, int64(q.bytes)); err != nil { // each series repeats the labels, so a page can grow greatly
				return err
			}
			q.series += len(d.Sensors)
			q.work.Yield()
		}
		if q.series > q.engine.limits.Series {
			return fmt.Errorf("the query selects more than %d series: add label matchers", q.engine.limits.Series)
		}
		return nil
	})
}

// load fills in the samples of series of one shard.
func (q *querier) load(ctx context.Context, id telemetry.ShardID, w pushdown.Window, list []*series) error {
	var missing []*series
	var refs []pushdown.Ref
	slices.SortStableFunc(list, func(a, b *series) int { return strings.Compare(a.device, b.device) }) // as in the store
	for _, s := range list {
		var ok bool
		if s.samples, ok = w.FromLatest(&s.sensor); !ok {
			missing, refs = append(missing, s), append(refs, pushdown.Ref{Device: s.device, Sensor: s.sensor.Name})
		}
	}
	for n := seriesPerRequest; len(missing) > 0; {
		page, err := q.engine.cluster.ReadSamples(ctx, id, &pushdown.SampleRequest{Window: w, Series: refs[:min(len(refs), n)]})
		if err != nil {
			return err
		}
		if len(page) == 0 || len(page) > len(missing) {
			return errors.New("a shard returned the wrong number of series")
		}
		for i, samples := range page {
			missing[i].samples = samples
		}
		if err := q.countSamples(ctx, page); err != nil {
			return err
		}
		missing, refs = missing[len(page):], refs[len(page):]
		n = min(2*len(page), seriesPerRequest) // the shard prepares all series, also those that do not fit into its response
	}
	return nil
}

func (q *querier) countSamples(ctx context.Context, page []pushdown.Samples) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, samples := range page {
		q.samples += samples.Count
		q.bytes += len(samples.Data)
	}
	if q.samples > q.engine.limits.Samples {
		return fmt.Errorf("the query loads more than %d samples: select fewer series or a shorter period, or use sluice query --step", q.engine.limits.Samples)
	}
	return allowance(ctx).Reserve(ctx, int64(q.bytes))
}
