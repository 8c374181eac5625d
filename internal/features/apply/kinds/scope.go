package kinds

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/alerts"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/redact"
)

func onlyRules(_ *httpapi.GroupScope, r *http.Request) error {
	return requireRuleKind(httpapi.FirstPathValue(r))
}

func requireRuleKind(kinds ...string) error {
	for _, kind := range kinds {
		if kind != alerts.RuleKind {
			return httpapi.Problemf(http.StatusForbidden, "kind %.40s: with access that is limited to device groups, only rules are available", kind)
		}
	}
	return nil
}

// ownKinds removes the kinds that the caller may not use. g may be nil.
func ownKinds(g *httpapi.GroupScope, kinds []v1.SettingKind) []v1.SettingKind {
	return slices.DeleteFunc(slices.Clone(kinds), func(k v1.SettingKind) bool { return g != nil && k.Name != alerts.RuleKind })
}

// ownSettings removes the rules that the caller may not change. g may be nil.
func ownSettings(g *httpapi.GroupScope, rules []v1.Setting) []v1.Setting {
	return slices.DeleteFunc(rules, func(rule v1.Setting) bool { return g != nil && !alerts.Owns(g, &rule) })
}

// checkApply admits a request that changes only the caller's own rules. g may be nil.
func (s *routes) checkApply(ctx context.Context, g *httpapi.GroupScope, req *v1.ApplyRequest, kinds []string) error {
	if g == nil {
		return nil
	}
	prunes := len(req.Prune) > 0
	if (req.Owner != "" || prunes) && !slices.Contains(g.Names, req.Owner) {
		return httpapi.Problemf(http.StatusForbidden, "the owner must be one of your device groups: use --owner %s", g.Names[0])
	}
	if err := requireRuleKind(kinds...); err != nil {
		return err
	}
	named := map[string]bool{}
	for i := range req.Settings {
		rule := &req.Settings[i]
		if err := checkSpec(g, rule); err != nil {
			return httpapi.Problemf(http.StatusForbidden, "rule %.140s: %v", rule.Name, err)
		}
		named[rule.Name] = true
		named[rule.RenamedFrom] = true
	}
	for _, id := range req.Delete {
		named[id.Name] = true
	}
	return alerts.RequireOwnRules(ctx, g, s.service, func(rule *v1.Setting) bool {
		return named[rule.Name] || prunes && slices.Contains(rule.Owners, req.Owner)
	})
}

// checkSpec reads the selector by its exact key, as apply does. A variable could change the meaning of the selector after this check.
func checkSpec(g *httpapi.GroupScope, rule *v1.Setting) error {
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
	if problem, ok := errors.AsType[*v1.Problem](alerts.RequireConfined(g, selector)); ok {
		return errors.New(problem.Detail)
	}
	return nil
}
