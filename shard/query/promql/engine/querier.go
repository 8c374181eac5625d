package engine

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/sluice-iot/sluice/internal/lib/slowlock"
	"github.com/sluice-iot/sluice/shard/query/promql/partial"
	"github.com/sluice-iot/sluice/shard/query/promql/pushdown"
	"github.com/sluice-iot/sluice/telemetry"
)

// seriesPerRequest bounds a SampleRequest.
const seriesPerRequest = 4096

// querier collects all matching series on the answering node. It serves the series and label routes, and evaluates the
// queries that cannot be split.
type querier struct {
	enough int // unless 0, list may stop beyond this number of series
	*evaluation
	cluster Cluster

	mu      slowlock.Mutex // guards the rest and the evaluation while shards answer
	devices map[string][]labels.Label
	series  int
	samples int
}

// listed is a series and its latest reading.
type listed struct {
	*pushdown.Series
	latest pushdown.Sensor
}

func (e *Engine) newQuerier(v *evaluation) *querier {
	return &querier{evaluation: v, cluster: e.cluster, devices: map[string][]labels.Label{}}
}

// loadSelectors gives all selectors of an expression their series. They are sorted, so that results do not depend on the
// number of shards.
func (q *querier) loadSelectors(ctx context.Context, shards uint32, expr parser.Expr, g partial.Grid) error {
	selectors, _ := selectorsOf(expr, g, q.lookback.Milliseconds())
	for _, sel := range selectors {
		found, err := q.list(ctx, shards, pushdown.ListRequest{Matchers: sel.Matchers, Named: q.named, Since: math.MinInt64})
		if err != nil {
			return err
		}
		load := func(ctx context.Context, id telemetry.ShardID) error { return q.load(ctx, id, sel.Window, found[id]) }
		if err := eachShard(ctx, shards, shardsAtOnce, pushdown.DeviceIDs(sel.Matchers), load); err != nil {
			return err
		}
		all := slices.DeleteFunc(slices.Concat(found...), func(s listed) bool { return len(s.Samples) == 0 })
		slices.SortFunc(all, func(a, b listed) int { return labels.Compare(a.Labels, b.Labels) })
		for _, s := range all {
			q.data[sel.Matchers[0]] = append(q.data[sel.Matchers[0]], &series{s.Series, q.work})
		}
		if slices.ContainsFunc(sel.Matchers, func(m *labels.Matcher) bool { return m.Name == pushdown.InstanceLabel }) {
			q.Warn(errors.New("until all nodes are upgraded, select the series of remote write by device_id instead of instance"))
		}
	}
	return nil
}

// pages passes all pages of all shards to add, one at a time.
func (q *querier) pages(ctx context.Context, shards uint32, request pushdown.ListRequest, add func(telemetry.ShardID, *pushdown.ListResponse) error) error {
	return eachShard(ctx, shards, shardsAtOnce, pushdown.DeviceIDs(request.Matchers), func(ctx context.Context, id telemetry.ShardID) error {
		for request := request; ; {
			page, err := q.cluster.ListSeries(ctx, id, &request)
			if err != nil {
				return err
			}
			q.mu.Lock()
			if page.Unlisted != "" {
				q.Warn(pushdown.UnlistedWarning(page.Unlisted))
			}
			if err = add(id, page); err == nil {
				err = q.memory.Reserve(ctx, int64(q.bytes))
			}
			q.mu.Unlock()
			if request.Cursor = page.Next; err != nil || page.Next == 0 {
				return err
			}
		}
	})
}

// list returns the matching series of each shard, without samples.
func (q *querier) list(ctx context.Context, shards uint32, request pushdown.ListRequest) ([][]listed, error) {
	found := make([][]listed, shards)
	labeler := pushdown.NewLabeler(&request)
	var own []*pushdown.Series
	return found, q.pages(ctx, shards, request, func(id telemetry.ShardID, page *pushdown.ListResponse) error {
		for _, d := range page.Devices {
			if q.devices[d.ID] == nil {
				q.devices[d.ID] = d.Labels
				for _, l := range d.Labels {
					q.bytes += entryBytes + len(l.Name) + len(l.Value)
				}
			}
			d.Labels, own = q.devices[d.ID], own[:0]
			for _, sensor := range d.Sensors {
				s := &pushdown.Series{Ref: pushdown.Ref{Device: d.ID, Sensor: sensor.Name}, Labels: labeler.Labels(&d, sensor.Name)}
				own = append(own, s)
				found[id] = append(found[id], listed{s, sensor})
				q.bytes += seriesBytes + int(s.Labels.ByteSize())
			}
			pushdown.Separate(own, q.Warn)
			if err := q.memory.Reserve(ctx, int64(q.bytes)); err != nil { // each series repeats the labels, so a page can grow greatly
				return err
			}
			q.series += len(d.Sensors)
			q.work.Yield()
		}
		if q.enough > 0 && q.series > max(q.enough, q.limits.Series) {
			return errEnough
		}
		if q.enough == 0 && q.series > q.limits.Series {
			return fmt.Errorf("the query selects more than %d series: add label matchers", q.limits.Series)
		}
		return nil
	})
}

// load fills in the samples of series of one shard.
func (q *querier) load(ctx context.Context, id telemetry.ShardID, w pushdown.Window, list []listed) error {
	var missing []listed
	var refs []pushdown.Ref
	slices.SortStableFunc(list, func(a, b listed) int { return strings.Compare(a.Device, b.Device) }) // as in the store
	for _, s := range list {
		if w.NeedsOnlyLatest(&s.latest) {
			s.Samples = []pushdown.Sample{{Time: s.latest.Time, Value: s.latest.Value}}
		} else {
			missing, refs = append(missing, s), append(refs, s.Ref)
		}
	}
	for n := seriesPerRequest; len(missing) > 0; {
		page, err := q.cluster.ReadSamples(ctx, id, &pushdown.SampleRequest{Window: w, Series: refs[:min(len(refs), n)]})
		if err != nil {
			return err
		}
		if len(page) == 0 || len(page) > len(missing) {
			return errors.New("a shard returned the wrong number of series")
		}
		for i, samples := range page {
			missing[i].Samples = samples
		}
		if err := q.countSamples(ctx, page); err != nil {
			return err
		}
		missing, refs = missing[len(page):], refs[len(page):]
		n = min(2*len(page), seriesPerRequest) // the shard prepares all series, also those that do not fit into its response
	}
	return nil
}

func (q *querier) countSamples(ctx context.Context, page [][]pushdown.Sample) error {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, samples := range page {
		q.samples += len(samples)
		q.bytes += len(samples) * pushdown.SampleBytes
	}
	if q.samples > q.limits.Samples {
		return q.limits.errSamples()
	}
	return q.memory.Reserve(ctx, int64(q.bytes))
}
