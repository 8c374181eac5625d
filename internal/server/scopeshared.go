package server

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/redact"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/telemetry"
)

// wordPatterns find possible device IDs. The second ends them at the characters that are also operators.
var wordPatterns = []*regexp.Regexp{regexp.MustCompile(`[\w.:@=~-]+`), regexp.MustCompile(`\w+(?:[.-]\w+)*`)}

// namesOutsider reports whether any text in a value, such as a title or a PromQL expression, has the ID of a device outside the groups.
// The caller must not be able to write the value, or it could test whether devices exist.
func (g *groupScope) namesOutsider(ctx context.Context, value any) (bool, error) {
	encoded, err := json.Marshal(value)
	if err != nil {
		return false, err
	}
	var decoded any
	_ = json.Unmarshal(encoded, &decoded) // it has just been encoded
	var words []string
	redact.Strings(decoded, "", func(_, text string) string {
		for _, pattern := range wordPatterns {
			words = append(words, pattern.FindAllString(text, -1)...)
		}
		return text
	})
	words = slices.DeleteFunc(words, func(word string) bool { return !telemetry.ValidDeviceID(word) })
	if _, err := g.outsider(ctx, words); err != nil {
		return false, err
	}
	return slices.ContainsFunc(words, func(word string) bool { return g.others[word] }), nil
}

// scopedSilences confines the silences of a caller with groups to those groups.
type scopedSilences struct{ Notifications }

// covers reports whether a matcher selects only alerts of the groups. No group has a wildcard in its name.
func (g *groupScope) covers(m *v1.AlertMatcher) bool {
	return len(m.Groups) > 0 && !slices.ContainsFunc(m.Groups, func(name string) bool { return !slices.Contains(g.names, name) })
}

// Silences also lists those of others that apply to the groups, without the groups and comments of others.
func (s scopedSilences) Silences(ctx context.Context) (visible []v1.Silence, _ error) {
	all, err := s.Notifications.Silences(ctx)
	g := groupsOf(ctx)
	if g == nil || err != nil {
		return all, err
	}
	for _, silence := range all {
		if g.covers(&silence.Match) {
			visible = append(visible, silence)
			continue
		}
		applies, err := g.narrow(ctx, &silence.Match)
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
func (g *groupScope) narrow(ctx context.Context, m *v1.AlertMatcher) (bool, error) {
	if _, err := g.outsider(ctx, m.Devices); err != nil {
		return false, err
	}
	lookup := g.lookup(ctx)
	applies := true
	keep := func(patterns []string, concerns func(string) bool) []string {
		kept := slices.DeleteFunc(slices.Clone(patterns), func(pattern string) bool { return !concerns(pattern) })
		applies = applies && (len(patterns) == 0 || len(kept) > 0)
		return kept
	}
	m.Devices = keep(m.Devices, func(id string) bool {
		return g.members[id] || strings.Contains(id, "*") && lookup.selects("id like "+filter.Quote(id))
	})
	m.Sensors = keep(m.Sensors, func(name string) bool { return !lookup.isOtherSensor(name) })
	m.Rules = keep(m.Rules, func(name string) bool { return !lookup.isOtherRule(name) })
	m.Attributes = maps.Clone(m.Attributes)
	for key, patterns := range m.Attributes {
		m.Attributes[key] = keep(patterns, func(pattern string) bool {
			return lookup.selects("attributes." + filter.Quote(key) + " like " + filter.Quote(pattern))
		})
	}
	patterns := m.Groups
	m.Groups = slices.DeleteFunc(slices.Clone(g.names), func(name string) bool {
		return !slices.ContainsFunc(patterns, func(pattern string) bool { return filter.Like(pattern, name) })
	})
	return applies && (len(patterns) == 0 || len(m.Groups) > 0), lookup.err()
}

// CreateSilence adds the groups to the matcher, so that a silence does not follow a device to another team.
func (s scopedSilences) CreateSilence(ctx context.Context, user string, req v1.SilenceRequest) (v1.Silence, error) {
	g := groupsOf(ctx)
	if g == nil {
		return s.Notifications.CreateSilence(ctx, user, req)
	}
	m := &req.Match
	if len(m.Groups) == 0 && len(slices.Concat(m.Devices, m.Sensors, m.Rules, m.Causes, m.Kinds))+len(m.Attributes) > 0 {
		m.Groups = g.names
	}
	if !g.covers(m) {
		return v1.Silence{}, newProblem(http.StatusForbidden, "a silence may name only your device groups: %s", strings.Join(g.names, ", "))
	}
	return s.Notifications.CreateSilence(ctx, user, req)
}

func (s scopedSilences) RemoveSilence(ctx context.Context, id string) error {
	if g := groupsOf(ctx); g != nil {
		all, err := s.Notifications.Silences(ctx)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(all, func(silence v1.Silence) bool { return silence.ID == id && g.covers(&silence.Match) }) {
			return newProblem(http.StatusNotFound, "silence %.40q does not exist, or applies beyond your device groups", id)
		}
	}
	return s.Notifications.RemoveSilence(ctx, id)
}
