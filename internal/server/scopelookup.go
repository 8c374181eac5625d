package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/query/promql/engine"
)

// scopeLookup tells the names that concern the devices of a caller from those of other devices. A lookup can scan the fleet, so
// its result is kept for the request. After an error all results are false, and the caller must return err.
type scopeLookup struct {
	*groupScope
	ctx context.Context
}

// lookups is the state of scopeLookup for one request.
type lookups struct {
	results   map[string]bool
	allGroups []string // nil before the first use
	failure   error
}

func (g *groupScope) lookup(ctx context.Context) scopeLookup { return scopeLookup{g, ctx} }

func (l scopeLookup) err() error { return l.lookups.failure }

func (l scopeLookup) once(key string, ask func() (bool, error)) bool {
	state := &l.lookups
	if result, known := state.results[key]; known || state.failure != nil {
		return result
	}
	if state.results == nil {
		state.results = map[string]bool{}
	}
	state.results[key], state.failure = ask()
	return state.results[key]
}

// selects reports whether a selector matches any device of the caller.
func (l scopeLookup) selects(selector string) bool {
	return l.once("devices "+selector, func() (bool, error) { return l.selectsAny(l.ctx, selector) })
}

// hasSeries reports whether any series of some groups, or of the fleet for nil, fulfils all matchers.
func (l scopeLookup) hasSeries(groups []string, matchers ...*labels.Matcher) bool {
	return l.once(fmt.Sprint("series ", groups, matchers), func() (bool, error) {
		anySensor := labels.MustNewMatcher(labels.MatchNotEqual, model.MetricNameLabel, "")
		selection := engine.Selection{Selectors: [][]*labels.Matcher{append(slices.Clip(matchers), anySensor)}, Scope: engine.ScopeOf(groups), Limit: 1}
		found, _, err := l.server.promQL.Series(l.ctx, selection)
		return len(found) > 0, err
	})
}

// isOtherSensor reports whether only devices outside the groups have a sensor.
func (l scopeLookup) isOtherSensor(name string) bool {
	matcher := labels.MustNewMatcher(labels.MatchEqual, model.MetricNameLabel, name)
	return !l.hasSeries(l.names, matcher) && l.hasSeries(nil, matcher)
}

// isOtherRule reports whether a rule exists, and selects no device of the caller.
func (l scopeLookup) isOtherRule(name string) bool {
	return l.once("rule "+name, func() (bool, error) {
		rule, err := l.server.backend.Fleet.AlertRule(l.ctx, name)
		switch {
		case errors.Is(err, v1.ErrNotFound):
			return false, nil
		case err != nil || rule.Devices == "" || l.confines(rule.Devices):
			return false, err
		}
		selects, err := l.selectsAny(l.ctx, rule.Devices)
		return !selects, err
	})
}

// otherGroupsIn returns the groups that a text names, and that have no device of the caller.
func (l scopeLookup) otherGroupsIn(text string) (named []string) {
	state := &l.lookups
	if state.allGroups == nil {
		list, err := l.server.backend.Fleet.Groups(l.ctx)
		state.failure = cmp.Or(state.failure, err)
		state.allGroups = []string{}
		for _, group := range list.Groups {
			state.allGroups = append(state.allGroups, group.Name)
		}
	}
	lower := strings.ToLower(text)
	for _, name := range state.allGroups {
		mentioned := strings.Contains(lower, strings.ToLower(name)) && wholeWord(name).MatchString(text)
		if mentioned && !slices.Contains(l.names, name) && !l.selects("group = "+filter.Quote(name)) {
			named = append(named, name)
		}
	}
	return named
}

// wholeWord matches a text in any case, unless it is part of a longer word. The two submatches are its neighbours.
func wholeWord(text string) *regexp.Regexp {
	return regexp.MustCompile(`(?i)(^|[^\pL\pN])` + regexp.QuoteMeta(strings.ToValidUTF8(text, "")) + `($|[^\pL\pN])`)
}
