package alerts

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/fleet"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/shard/device/filter"
)

// scopedSilences confines the silences of a caller with groups to those groups.
type scopedSilences struct {
	Notifications
	service *Service
}

// covers reports whether a matcher selects only alerts of the groups. No group has a wildcard in its name.
func covers(g *httpapi.GroupScope, m *v1.AlertMatcher) bool {
	return len(m.Groups) > 0 && !slices.ContainsFunc(m.Groups, func(name string) bool { return !slices.Contains(g.Names, name) })
}

// Silences also lists those of others that apply to the groups, without the groups and comments of others.
func (s scopedSilences) Silences(ctx context.Context) (visible []v1.Silence, _ error) {
	all, err := s.Notifications.Silences(ctx)
	g := httpapi.GroupScopeOf(ctx)
	if g == nil || err != nil {
		return all, err
	}
	for _, silence := range all {
		if covers(g, &silence.Match) {
			visible = append(visible, silence)
			continue
		}
		applies, err := s.narrow(ctx, g, &silence.Match)
		if err != nil {
			return nil, err
		}
		if applies {
			silence.Comment = "shared with other teams"
			visible = append(visible, silence)
		}
	}
	return visible, nil
}

// narrow keeps those patterns of a matcher that concern the caller's devices. It reports whether each list has one left.
func (s scopedSilences) narrow(ctx context.Context, g *httpapi.GroupScope, m *v1.AlertMatcher) (bool, error) {
	if _, err := g.FirstOutsider(ctx, m.Devices); err != nil {
		return false, err
	}
	lookup := s.service.Fleet.Lookup(ctx, g)
	applies := true
	keep := func(patterns []string, concerns func(string) bool) []string {
		kept := slices.DeleteFunc(slices.Clone(patterns), func(pattern string) bool { return !concerns(pattern) })
		applies = applies && (len(patterns) == 0 || len(kept) > 0)
		return kept
	}
	m.Devices = keep(m.Devices, func(id string) bool {
		return g.Members[id] || strings.Contains(id, "*") && lookup.Selects("id like "+filter.Quote(id))
	})
	m.Sensors = keep(m.Sensors, func(name string) bool { return !lookup.IsOtherSensor(name) })
	m.Rules = keep(m.Rules, func(name string) bool { return !s.isOtherRule(ctx, lookup, name) })
	m.Attributes = maps.Clone(m.Attributes)
	for key, patterns := range m.Attributes {
		m.Attributes[key] = keep(patterns, func(pattern string) bool {
			return lookup.Selects("attributes." + filter.Quote(key) + " like " + filter.Quote(pattern))
		})
	}
	patterns := m.Groups
	m.Groups = slices.DeleteFunc(slices.Clone(g.Names), func(name string) bool {
		return !slices.ContainsFunc(patterns, func(pattern string) bool { return filter.Like(pattern, name) })
	})
	return applies && (len(patterns) == 0 || len(m.Groups) > 0), lookup.Err()
}

// CreateSilence adds the groups to the matcher, so that a silence does not follow a device to another team.
func (s scopedSilences) CreateSilence(ctx context.Context, user string, req v1.SilenceRequest) (v1.Silence, error) {
	g := httpapi.GroupScopeOf(ctx)
	if g == nil {
		return s.Notifications.CreateSilence(ctx, user, req)
	}
	m := &req.Match
	if len(m.Groups) == 0 && len(slices.Concat(m.Devices, m.Sensors, m.Rules, m.Causes, m.Kinds))+len(m.Attributes) > 0 {
		m.Groups = g.Names
	}
	if !covers(g, m) {
		return v1.Silence{}, httpapi.Problemf(http.StatusForbidden, "a silence may name only your device groups: %s", strings.Join(g.Names, ", "))
	}
	return s.Notifications.CreateSilence(ctx, user, req)
}

func (s scopedSilences) RemoveSilence(ctx context.Context, id string) error {
	if g := httpapi.GroupScopeOf(ctx); g != nil {
		all, err := s.Notifications.Silences(ctx)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(all, func(silence v1.Silence) bool { return silence.ID == id && covers(g, &silence.Match) }) {
			return httpapi.Problemf(http.StatusNotFound, "silence %.40q does not exist, or applies beyond your device groups", id)
		}
	}
	return s.Notifications.RemoveSilence(ctx, id)
}

// isOtherRule reports whether a rule exists, and selects no device of the caller.
func (s scopedSilences) isOtherRule(ctx context.Context, l fleet.Lookup, name string) bool {
	return l.Once("rule "+name, func() (bool, error) {
		rule, err := s.service.AlertRule(ctx, name)
		switch {
		case errors.Is(err, v1.ErrNotFound):
			return false, nil
		case err != nil || rule.Devices == "" || l.Confines(rule.Devices):
			return false, err
		}
		selects, err := s.service.Fleet.SelectsAny(ctx, l.GroupScope, rule.Devices)
		return !selects, err
	})
}
