package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/sluice-iot/sluice/shard/query/promql/pushdown"
	"github.com/sluice-iot/sluice/telemetry"
)

// entryBytes is the memory of a label name or value in a result, without its text.
const entryBytes = 64

// errEnough ends a listing that exceeds the limit of series, but has those that the caller wants.
var errEnough = errors.New("enough series are listed")

// Selection selects series. Only devices with untracked sensors need the store.
type Selection struct {
	Selectors [][]*labels.Matcher // a series must match one of them; none selects all
	Since     int64               // milliseconds; omits series whose latest reading is older
	Scope     Scope
	Limit     int // unless 0, Series may stop once it has more than this
}

// Series returns the sorted label sets of the selected series.
func (e *Engine) Series(ctx context.Context, sel Selection) ([]labels.Labels, annotations.Annotations, error) {
	var out []labels.Labels
	var named []string
	for _, m := range slices.Concat(sel.Selectors...) {
		named = append(named, m.Name)
	}
	warnings, err := e.eachSelector(ctx, sel, func(ctx context.Context, q *querier, shards uint32, matchers []*labels.Matcher) error {
		if sel.Limit > 0 && sel.Limit <= e.limits.Series {
			q.enough = q.series + sel.Limit
		}
		found, err := q.list(ctx, shards, pushdown.ListRequest{Matchers: matchers, Named: named, Since: sel.Since})
		for _, s := range slices.Concat(found...) {
			out = append(out, s.Labels)
		}
		if errors.Is(err, errEnough) {
			return nil
		}
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	slices.SortFunc(out, labels.Compare)
	return slices.CompactFunc(out, labels.Equal), warnings, nil
}

// LabelNames returns the sorted label names of the selected series, including those that are labels only when named.
func (e *Engine) LabelNames(ctx context.Context, sel Selection) ([]string, annotations.Annotations, error) {
	return e.distinct(ctx, sel, pushdown.ListRequest{Kind: pushdown.ListLabelNames})
}

// LabelValues returns the sorted values that a label has in the selected series.
func (e *Engine) LabelValues(ctx context.Context, name string, sel Selection) ([]string, annotations.Annotations, error) {
	return e.distinct(ctx, sel, pushdown.ListRequest{Kind: pushdown.ListLabelValues, Label: name})
}

func (e *Engine) distinct(ctx context.Context, sel Selection, request pushdown.ListRequest) ([]string, annotations.Annotations, error) {
	set := map[string]struct{}{}
	warnings, err := e.eachSelector(ctx, sel, func(ctx context.Context, q *querier, shards uint32, matchers []*labels.Matcher) error {
		request.Matchers, request.Since = matchers, sel.Since
		return q.pages(ctx, shards, request, func(_ telemetry.ShardID, page *pushdown.ListResponse) error {
			for _, s := range page.Strings {
				if _, ok := set[s]; !ok {
					set[s] = struct{}{}
					q.bytes += entryBytes + len(s)
				}
			}
			if len(set) > e.limits.Series {
				return fmt.Errorf("the result has more than %d entries: narrow it with match[]", e.limits.Series)
			}
			return nil
		})
	})
	if err != nil {
		return nil, nil, err
	}
	return slices.Sorted(maps.Keys(set)), warnings, nil
}

func (e *Engine) eachSelector(ctx context.Context, sel Selection, list func(context.Context, *querier, uint32, []*labels.Matcher) error) (warnings annotations.Annotations, err error) {
	if len(sel.Selectors) == 0 {
		sel.Selectors = [][]*labels.Matcher{nil}
	}
	err = e.Admit(ctx, func(ctx context.Context) error {
		q := e.newQuerier(e.newEvaluation(allowance(ctx), 0, nil))
		return e.cluster.WithShards(ctx, func(shards uint32) error {
			for _, matchers := range sel.Selectors {
				if err := list(ctx, q, shards, sel.Scope.restrict(matchers)); err != nil {
					return err
				}
			}
			warnings = q.warnings
			return nil
		})
	})
	return warnings, err
}
