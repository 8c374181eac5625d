package fleet

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/query/promql/engine"
)

// Lookup tells the names that concern the devices of a caller from those of other devices. A lookup can scan the fleet, so
// its result is kept for the request. After an error all results are false, and the caller must return err.
type Lookup struct {
	*httpapi.GroupScope
	ctx     context.Context
	fleet   *Service
	lookups *lookups
}

// lookups is the state of scopeLookup for one request.
type lookups struct {
	results   map[string]bool
	allGroups []string // nil before the first use
	failure   error
}

// Lookup begins the lookups of a request, or continues them.
func (b *Service) Lookup(ctx context.Context, g *httpapi.GroupScope) Lookup {
	return Lookup{g, ctx, b, httpapi.Memo[lookups](g)}
}

// Err returns the first error of the lookups.
func (l Lookup) Err() error { return l.lookups.failure }

// Once calls ask only for the first lookup of a key.
func (l Lookup) Once(key string, ask func() (bool, error)) bool {
	state := l.lookups
	if result, known := state.results[key]; known || state.failure != nil {
		return result
	}
	if state.results == nil {
		state.results = map[string]bool{}
	}
	state.results[key], state.failure = ask()
	return state.results[key]
}

// Selects reports whether a selector matches any device of the caller.
func (l Lookup) Selects(selector string) bool {
	return l.Once("devices "+selector, func() (bool, error) { return l.fleet.SelectsAny(l.ctx, l.GroupScope, selector) })
}

// HasSeries reports whether any series of some groups, or of the fleet for nil, fulfils all matchers.
func (l Lookup) HasSeries(groups []string, matchers ...*labels.Matcher) bool {
	return l.Once(fmt.Sprint("series ", groups, matchers), func() (bool, error) {
		anySensor := labels.MustNewMatcher(labels.MatchNotEqual, model.MetricNameLabel, "")
		selection := engine.Selection{Selectors: [][]*labels.Matcher{append(slices.Clip(matchers), anySensor)}, Scope: engine.ScopeOf(groups), Limit: 1}
		found, _, err := l.fleet.PromQL.Series(l.ctx, selection)
		return len(found) > 0, err
	})
}

// IsOtherSensor reports whether only devices outside the groups have a sensor.
func (l Lookup) IsOtherSensor(name string) bool {
	matcher := labels.MustNewMatcher(labels.MatchEqual, model.MetricNameLabel, name)
	return !l.HasSeries(l.Names, matcher) && l.HasSeries(nil, matcher)
}

// OtherGroupsIn returns the groups that a text names, and that have no device of the caller.
func (l Lookup) OtherGroupsIn(text string) (named []string) {
	state := l.lookups
	if state.allGroups == nil {
		list, err := l.fleet.Groups(l.ctx)
		state.failure = cmp.Or(state.failure, err)
		state.allGroups = []string{}
		for _, group := range list.Groups {
			state.allGroups = append(state.allGroups, group.Name)
		}
	}
	lower := strings.ToLower(text)
	for _, name := range state.allGroups {
		mentioned := strings.Contains(lower, strings.ToLower(name)) && WholeWord(name).MatchString(text)
		if mentioned && !slices.Contains(l.Names, name) && !l.Selects("group = "+filter.Quote(name)) {
			named = append(named, name)
		}
	}
	return named
}

// WholeWord matches a text in any case, unless it is part of a longer word. The two submatches are its neighbours.
func WholeWord(text string) *regexp.Regexp {
	return regexp.MustCompile(`(?i)(^|[^\pL\pN])` + regexp.QuoteMeta(strings.ToValidUTF8(text, "")) + `($|[^\pL\pN])`)
}

// SelectsAny reports whether a selector matches any device of the groups.
func (b *Service) SelectsAny(ctx context.Context, g *httpapi.GroupScope, selector string) (bool, error) {
	q := DeviceQuery{Where: g.Where() + " and (" + selector + ")", Now: clock.Micros(time.Now()), Registered: true, Limit: 1}
	if _, err := filter.Parse(q.Where, time.Now()); err != nil {
		return true, nil // too long for a query; the caller sees no selector anyway
	}
	found, err := b.Devices(ctx, q)
	return len(found) > 0, err
}
