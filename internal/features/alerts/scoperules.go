package alerts

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/redact"
	"github.com/sluice-iot/sluice/store/alertquery"
)

// RuleKind names the kind of setting.
const RuleKind = "rule"

// RequireConfined refuses a selector that can match devices outside the groups. g may be nil.
func RequireConfined(g *httpapi.GroupScope, selector string) error {
	if g == nil || g.Confines(selector) {
		return nil
	}
	return httpapi.Problemf(http.StatusForbidden, "a rule may select only your device groups: set devices to %s, and add further conditions with and", g.Where())
}

func selectorOf(rule *v1.Setting) string {
	var spec v1.RuleDefinition
	_ = json.Unmarshal(rule.Spec, &spec) // a selector that cannot be read is empty, and so not confined
	return spec.Devices
}

// Owns reports whether a stored rule is the team's to change. An owner protects a rule, such as a shutdown, unless it is named
// after one of the groups.
func Owns(g *httpapi.GroupScope, rule *v1.Setting) bool {
	foreign := func(owner string) bool { return !slices.Contains(g.Names, owner) }
	return g.Confines(selectorOf(rule)) && !slices.ContainsFunc(rule.Owners, foreign)
}

// RequireOwnRules refuses a change that affects any rule of others.
func RequireOwnRules(ctx context.Context, g *httpapi.GroupScope, settings httpapi.Reviewer, affects func(*v1.Setting) bool) error {
	stored, err := settings.Export(ctx, RuleKind)
	for i := range stored {
		if affects(&stored[i]) && !Owns(g, &stored[i]) {
			return httpapi.Problemf(http.StatusForbidden, "rule %s applies beyond your device groups, or has another owner: choose another name", stored[i].Name)
		}
	}
	return err
}

func (s *routes) byOwnRule(g *httpapi.GroupScope, r *http.Request) error {
	return RequireOwnRules(r.Context(), g, s.Settings, func(rule *v1.Setting) bool { return rule.Name == httpapi.FirstPathValue(r) })
}

// scopedRules shows callers with groups the rules that select any of their devices, with the alerts of those devices.
type scopedRules struct {
	*Service
	alerts scopedAlerts
}

func (s scopedRules) ListRules(ctx context.Context) ([]v1.Rule, error) {
	all, err := s.Service.ListRules(ctx)
	if g := httpapi.GroupScopeOf(ctx); g != nil && err == nil {
		return s.visibleRules(ctx, g, all)
	}
	return all, err
}

func (s scopedRules) AlertRule(ctx context.Context, name string) (v1.Rule, error) {
	rule, err := s.Service.AlertRule(ctx, name)
	g := httpapi.GroupScopeOf(ctx)
	if g == nil {
		return rule, err
	}
	var found []v1.Rule
	if err == nil {
		found, err = s.visibleRules(ctx, g, []v1.Rule{rule})
	}
	switch {
	case len(found) > 0:
		return found[0], nil
	case err == nil || errors.Is(err, v1.ErrNotFound):
		err = httpapi.Problemf(http.StatusNotFound, "rule %.140q does not exist, or selects no device of the groups %s", name, strings.Join(g.Names, ", "))
	}
	return v1.Rule{}, err
}

// unevaluatedPage is large, because the shards examine all devices for each page.
const unevaluatedPage = 20_000

func (s scopedRules) UnevaluatedDevices(ctx context.Context, q UnevaluatedQuery) (own []v1.UnevaluatedDevice, _ error) {
	g := httpapi.GroupScopeOf(ctx)
	if g == nil {
		return s.Service.UnevaluatedDevices(ctx, q)
	}
	if _, err := s.AlertRule(ctx, q.Rule); err != nil {
		return nil, err
	}
	limit := q.Limit
	for q.Limit = unevaluatedPage; len(own) < limit; {
		page, err := s.Service.UnevaluatedDevices(ctx, q)
		if err != nil {
			return nil, err
		}
		ids := make([]string, len(page))
		for i := range page {
			ids[i] = page[i].DeviceID
		}
		if _, err := g.FirstOutsider(ctx, ids); err != nil {
			return nil, err
		}
		own = append(own, slices.DeleteFunc(page, func(d v1.UnevaluatedDevice) bool { return !g.Members[d.DeviceID] })...)
		if len(ids) < unevaluatedPage {
			break
		}
		q.After = ids[len(ids)-1]
	}
	return own[:min(limit, len(own))], nil
}

func (s scopedRules) SetRule(ctx context.Context, name string, rule v1.RuleDefinition) (v1.Rule, error) {
	if err := RequireConfined(httpapi.GroupScopeOf(ctx), rule.Devices); err != nil {
		return v1.Rule{}, err
	}
	saved, err := s.Service.SetRule(ctx, name, rule)
	if httpapi.GroupScopeOf(ctx) != nil {
		saved.ActionError = ""
	}
	return saved, err
}

func (s scopedRules) TestRule(ctx context.Context, req v1.RuleTestRequest) (v1.Backtest, error) {
	if err := RequireConfined(httpapi.GroupScopeOf(ctx), req.Devices); err != nil {
		return v1.Backtest{}, err
	}
	return s.Service.TestRule(ctx, req)
}

// visibleRules returns the rules as the caller sees them.
func (s scopedRules) visibleRules(ctx context.Context, g *httpapi.GroupScope, all []v1.Rule) (visible []v1.Rule, _ error) {
	q := alertquery.All(1)
	q.Open = new(true)
	open, err := s.alerts.Summary(ctx, q)
	if err != nil {
		return nil, err
	}
	applies := map[string]bool{"": true} // by selector
	for _, rule := range all {
		if g.Confines(rule.Devices) {
			rule.Warnings = nil   // they depend on the sensors of all devices
			rule.ActionError = "" // its device may have left the groups
			visible = append(visible, rule)
			continue
		}
		rule = v1.Rule{Name: rule.Name, RuleDefinition: rule.RuleDefinition, Firing: open.Rules[rule.Name]}
		if _, known := applies[rule.Devices]; !known {
			if applies[rule.Devices], err = s.Fleet.SelectsAny(ctx, g, rule.Devices); err != nil {
				return nil, err
			}
		}
		if !applies[rule.Devices] {
			continue
		}
		if err := hideOthers(ctx, g, &rule); err != nil {
			return nil, err
		}
		visible = append(visible, rule)
	}
	return visible, nil
}

// hideOthers removes the selector of a shared rule, and any other part that names a device outside the groups.
func hideOthers(ctx context.Context, g *httpapi.GroupScope, rule *v1.Rule) error {
	rule.Warnings = []string{"shared with other teams: only your firing devices are counted"}
	if rule.Devices != "" {
		rule.Devices = redact.Hide(rule.Devices)
	}
	for _, text := range []*string{&rule.Condition, &rule.Clear} {
		if names, err := g.NamesOutsider(ctx, *text); err != nil {
			return err
		} else if names {
			*text = redact.Hide(*text)
		}
	}
	for _, action := range []**v1.RuleAction{&rule.OnOpen, &rule.OnClear} {
		if names, err := g.NamesOutsider(ctx, *action); err != nil {
			return err
		} else if names {
			*action = &v1.RuleAction{Command: redact.Hide("")}
		}
	}
	return nil
}
