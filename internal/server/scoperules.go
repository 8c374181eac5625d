package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/redact"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/store/alertquery"
)

const ruleKind = "rule"

// confines reports whether a selector can match only devices of the groups, now and in the future.
func (g *groupScope) confines(selector string) bool {
	parsed, err := filter.ParseSelector(selector)
	return err == nil && parsed.Within(g.names)
}

func (g *groupScope) requireConfined(selector string) error {
	if g == nil || g.confines(selector) {
		return nil
	}
	return newProblem(http.StatusForbidden, "a rule may select only your device groups: set devices to %s, and add further conditions with and", g.where())
}

func selectorOf(rule *v1.Setting) string {
	var spec v1.RuleDefinition
	_ = json.Unmarshal(rule.Spec, &spec) // a selector that cannot be read is empty, and so not confined
	return spec.Devices
}

// owns reports whether a stored rule is the team's to change. An owner protects a rule, such as a shutdown, unless it is named
// after one of the groups.
func (g *groupScope) owns(rule *v1.Setting) bool {
	foreign := func(owner string) bool { return !slices.Contains(g.names, owner) }
	return g.confines(selectorOf(rule)) && !slices.ContainsFunc(rule.Owners, foreign)
}

// requireOwnRules refuses a change that affects any rule of others.
func (g *groupScope) requireOwnRules(ctx context.Context, affects func(*v1.Setting) bool) error {
	if g.server.backend.Settings == nil {
		return newProblem(http.StatusForbidden, "this server cannot check the owners of rules")
	}
	stored, err := g.server.backend.Settings.Export(ctx, ruleKind)
	for i := range stored {
		if affects(&stored[i]) && !g.owns(&stored[i]) {
			return newProblem(http.StatusForbidden, "rule %s applies beyond your device groups, or has another owner: choose another name", stored[i].Name)
		}
	}
	return err
}

func byOwnRule(g *groupScope, r *http.Request) error {
	return g.requireOwnRules(r.Context(), func(rule *v1.Setting) bool { return rule.Name == firstPathValue(r) })
}

func onlyRules(_ *groupScope, r *http.Request) error { return requireRuleKind(firstPathValue(r)) }

func requireRuleKind(kinds ...string) error {
	for _, kind := range kinds {
		if kind != ruleKind {
			return newProblem(http.StatusForbidden, "kind %.40s: with access that is limited to device groups, only rules are available", kind)
		}
	}
	return nil
}

// ownKinds removes the kinds that the caller may not use. g may be nil.
func (g *groupScope) ownKinds(kinds []v1.SettingKind) []v1.SettingKind {
	return slices.DeleteFunc(slices.Clone(kinds), func(k v1.SettingKind) bool { return g != nil && k.Name != ruleKind })
}

// ownSettings removes the rules that the caller may not change. g may be nil.
func (g *groupScope) ownSettings(rules []v1.Setting) []v1.Setting {
	return slices.DeleteFunc(rules, func(rule v1.Setting) bool { return g != nil && !g.owns(&rule) })
}

// checkApply admits a request that changes only the caller's own rules. g may be nil.
func (g *groupScope) checkApply(ctx context.Context, req *v1.ApplyRequest, kinds []string) error {
	if g == nil {
		return nil
	}
	prunes := len(req.Prune) > 0
	if (req.Owner != "" || prunes) && !slices.Contains(g.names, req.Owner) {
		return newProblem(http.StatusForbidden, "the owner must be one of your device groups: use --owner %s", g.names[0])
	}
	if err := requireRuleKind(kinds...); err != nil {
		return err
	}
	named := map[string]bool{}
	for i := range req.Settings {
		rule := &req.Settings[i]
		if err := g.checkSpec(rule); err != nil {
			return newProblem(http.StatusForbidden, "rule %.140s: %v", rule.Name, err)
		}
		named[rule.Name] = true
		named[rule.RenamedFrom] = true
	}
	for _, id := range req.Delete {
		named[id.Name] = true
	}
	return g.requireOwnRules(ctx, func(rule *v1.Setting) bool {
		return named[rule.Name] || prunes && slices.Contains(rule.Owners, req.Owner)
	})
}

// checkSpec reads the selector by its exact key, as apply does. A variable could change the meaning of the selector after this check.
func (g *groupScope) checkSpec(rule *v1.Setting) error {
	var members map[string]any
	_ = json.Unmarshal(rule.Spec, &members) // a selector that cannot be read is empty, and so not confined
	selector, _ := members["devices"].(string)
	if redact.Reference.MatchString(selector) {
		return errors.New("devices must not contain a variable")
	}
	for key := range members {
		if key != "devices" && strings.EqualFold(key, "devices") {
			return fmt.Errorf("unknown field %s", key)
		}
	}
	if problem, ok := errors.AsType[*v1.Problem](g.requireConfined(selector)); ok {
		return errors.New(problem.Detail)
	}
	return nil
}

// scopedRules shows callers with groups the rules that select any of their devices, with the alerts of those devices.
type scopedRules struct {
	Fleet
}

func (s scopedRules) ListRules(ctx context.Context) ([]v1.Rule, error) {
	all, err := s.Fleet.ListRules(ctx)
	if g := groupsOf(ctx); g != nil && err == nil {
		return g.visibleRules(ctx, all)
	}
	return all, err
}

func (s scopedRules) AlertRule(ctx context.Context, name string) (v1.Rule, error) {
	rule, err := s.Fleet.AlertRule(ctx, name)
	g := groupsOf(ctx)
	if g == nil {
		return rule, err
	}
	var found []v1.Rule
	if err == nil {
		found, err = g.visibleRules(ctx, []v1.Rule{rule})
	}
	switch {
	case len(found) > 0:
		return found[0], nil
	case err == nil || errors.Is(err, v1.ErrNotFound):
		err = newProblem(http.StatusNotFound, "rule %.140q does not exist, or selects no device of the groups %s", name, strings.Join(g.names, ", "))
	}
	return v1.Rule{}, err
}

// unevaluatedPage is large, because the shards examine all devices for each page.
const unevaluatedPage = 20_000

func (s scopedRules) UnevaluatedDevices(ctx context.Context, q UnevaluatedQuery) (own []v1.UnevaluatedDevice, _ error) {
	g := groupsOf(ctx)
	if g == nil {
		return s.Fleet.UnevaluatedDevices(ctx, q)
	}
	if _, err := s.AlertRule(ctx, q.Rule); err != nil {
		return nil, err
	}
	limit := q.Limit
	for q.Limit = unevaluatedPage; len(own) < limit; {
		page, err := s.Fleet.UnevaluatedDevices(ctx, q)
		if err != nil {
			return nil, err
		}
		ids := make([]string, len(page))
		for i := range page {
			ids[i] = page[i].DeviceID
		}
		if _, err := g.outsider(ctx, ids); err != nil {
			return nil, err
		}
		own = append(own, slices.DeleteFunc(page, func(d v1.UnevaluatedDevice) bool { return !g.members[d.DeviceID] })...)
		if len(ids) < unevaluatedPage {
			break
		}
		q.After = ids[len(ids)-1]
	}
	return own[:min(limit, len(own))], nil
}

func (s scopedRules) SetRule(ctx context.Context, name string, rule v1.RuleDefinition) (v1.Rule, error) {
	if err := groupsOf(ctx).requireConfined(rule.Devices); err != nil {
		return v1.Rule{}, err
	}
	saved, err := s.Fleet.SetRule(ctx, name, rule)
	if groupsOf(ctx) != nil {
		saved.ActionError = ""
	}
	return saved, err
}

func (s scopedRules) TestRule(ctx context.Context, req v1.RuleTestRequest) (v1.Backtest, error) {
	if err := groupsOf(ctx).requireConfined(req.Devices); err != nil {
		return v1.Backtest{}, err
	}
	return s.Fleet.TestRule(ctx, req)
}

// visibleRules returns the rules as the caller sees them.
func (g *groupScope) visibleRules(ctx context.Context, all []v1.Rule) (visible []v1.Rule, _ error) {
	q := alertquery.All(1)
	q.Open = new(true)
	open, err := g.server.backend.Alerts.Summary(ctx, q)
	if err != nil {
		return nil, err
	}
	applies := map[string]bool{"": true} // by selector
	for _, rule := range all {
		if g.confines(rule.Devices) {
			rule.Warnings = nil   // they depend on the sensors of all devices
			rule.ActionError = "" // its device may have left the groups
			visible = append(visible, rule)
			continue
		}
		rule = v1.Rule{Name: rule.Name, RuleDefinition: rule.RuleDefinition, Firing: open.Rules[rule.Name]}
		if _, known := applies[rule.Devices]; !known {
			if applies[rule.Devices], err = g.selectsAny(ctx, rule.Devices); err != nil {
				return nil, err
			}
		}
		if !applies[rule.Devices] {
			continue
		}
		if err := g.hideOthers(ctx, &rule); err != nil {
			return nil, err
		}
		visible = append(visible, rule)
	}
	return visible, nil
}

func (g *groupScope) selectsAny(ctx context.Context, selector string) (bool, error) {
	q := DeviceQuery{Where: g.where() + " and (" + selector + ")", Now: clock.Micros(time.Now()), Registered: true, Limit: 1}
	if _, err := filter.Parse(q.Where, time.Now()); err != nil {
		return true, nil // too long for a query; the caller sees no selector anyway
	}
	found, err := g.server.backend.Reader.Devices(ctx, q)
	return len(found) > 0, err
}

// hideOthers removes the selector of a shared rule, and any other part that names a device outside the groups.
func (g *groupScope) hideOthers(ctx context.Context, rule *v1.Rule) error {
	rule.Warnings = []string{"shared with other teams: only your firing devices are counted"}
	if rule.Devices != "" {
		rule.Devices = redact.Hide(rule.Devices)
	}
	for _, text := range []*string{&rule.Condition, &rule.Clear} {
		if names, err := g.namesOutsider(ctx, *text); err != nil {
			return err
		} else if names {
			*text = redact.Hide(*text)
		}
	}
	for _, action := range []**v1.RuleAction{&rule.OnOpen, &rule.OnClear} {
		if names, err := g.namesOutsider(ctx, *action); err != nil {
			return err
		} else if names {
			*action = &v1.RuleAction{Command: redact.Hide("")}
		}
	}
	return nil
}
