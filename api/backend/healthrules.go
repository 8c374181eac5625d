package backend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/device/filter"
	"github.com/sluice-iot/sluice/device/health"
	"github.com/sluice-iot/sluice/internal/alerting/rules"
	"github.com/sluice-iot/sluice/internal/lib/duration"
)

// This file serves /api/v1/health-rules, where the fields of a request decide whether its names are health fields or sensors.

// ruleClearAfter is the default of a health rule.
const ruleClearAfter = "1m"

// isHealthRule reports whether a request is for a rule on device health. If its expression is valid for neither kind, it picks
// the one that understands more of it, whose error is the more useful.
func isHealthRule(req *v1.HealthRuleRequest) bool {
	if req.For != "" || req.Within != "" || req.Clear != "" || req.Devices != "" || req.OnOpen != nil || req.OnClear != nil {
		return false
	}
	_, err := filter.Parse(req.Where, time.Time{})
	asHealth, invalid := errors.AsType[*filter.Error](err)
	if !invalid {
		return true
	}
	_, err = filter.ParseCondition(req.Where)
	asReadings, invalid := errors.AsType[*filter.Error](err)
	return invalid && asHealth.At > asReadings.At
}

// PutHealthRule implements api.Fleet.
func (b *Backend) PutHealthRule(ctx context.Context, name string, req v1.HealthRuleRequest) error {
	_, err := b.SaveRule(ctx, name, req)
	return err
}

func (b *Backend) putHealthRule(ctx context.Context, name string, req v1.HealthRuleRequest) error {
	after, err := duration.Parse(cmp.Or(req.ClearAfter, ruleClearAfter))
	if err != nil {
		return kindError{fmt.Errorf("clear_after: %w", err), v1.ErrInvalid}
	}
	rule := health.Rule{Name: name, Where: req.Where, Severity: cmp.Or(req.Severity, ruleSeverity), ClearAfter: int64(after / time.Second)}
	if err := rule.Check(); err != nil {
		return kindError{err, v1.ErrInvalid}
	}
	return b.changeRule(ctx, name, func(string) (string, error) { return rule.Text() })
}

// ambiguity warns of a rule whose names would mean something else with other options.
func ambiguity(r *rules.Rule) []string {
	qualified := filter.QualifySensors(r.Condition)
	if r.Version != 0 || r.Health || qualified == r.Condition {
		return nil
	}
	return []string{"the condition is ambiguous and means " + qualified + ", with sensors of exactly these names: use sluice rule set for health fields"}
}

// compileRequest compiles a request that is not a health rule. One that is valid only with health fields gets them.
func (b *Backend) compileRequest(name string, req *v1.HealthRuleRequest) (*rules.Rule, error) {
	definition := req.Definition()
	r, err := b.compileRule(name, &definition, 0)
	if err == nil {
		return r, nil
	}
	switch current, invalid := b.compileCurrent(name, &definition); {
	case invalid != nil:
		return nil, err
	case current.Polled():
		return current, nil
	}
	return nil, fmt.Errorf("%w; sluice rule and /api/v1/rules accept this condition", err)
}

// SaveRule implements api.Fleet.
func (b *Backend) SaveRule(ctx context.Context, name string, req v1.HealthRuleRequest) (saved v1.SavedRule, err error) {
	if _, err := b.fleetShards(); err != nil {
		return saved, err
	}
	saved = v1.SavedRule{HealthRuleRequest: req, Kind: v1.RuleKindReadings}
	r, err := rules.Parse(name, b.Documents.Texts(ctx, health.Settings)[name])
	switch {
	case err == nil && r.Version != 0 && r.Condition == req.Where: // an edit of a newer rule keeps its meaning and schedule
		definition := req.Definition()
		definition.Schedule, definition.TimeZone = r.Schedule, r.TimeZone
		definition.NoData = definitionOf(r).NoData
		r, err = b.compileCurrent(name, &definition)
	case isHealthRule(&req):
		if saved.Kind = v1.RuleKindHealth; filter.QualifySensors(req.Where) != req.Where {
			saved.Warnings = []string{"the condition is ambiguous: its names are health fields, but would be sensors with for, clear, " +
				"devices or an action; in sluice rule set they are always health fields"}
		}
		return saved, b.putHealthRule(ctx, name, req)
	default:
		r, err = b.compileRequest(name, &req)
	}
	if err != nil {
		return saved, err
	}
	warnings, err := b.storeRule(ctx, r)
	saved.Warnings = slices.Concat(warnings, ambiguity(r))
	return saved, err
}

// HealthRules implements api.Fleet.
func (b *Backend) HealthRules(ctx context.Context) (list []v1.HealthRule, err error) {
	states, err := b.ruleStates(ctx, "")
	for _, r := range states {
		s, definition := &r.status, definitionOf(r.Rule)
		rule := v1.HealthRule{
			Name: r.Name, HealthRuleRequest: definition.HealthRuleRequest(), Kind: v1.RuleKindHealth,
			Raised: s.Firing, Pending: s.Pending, Full: s.Full, Warning: cmp.Or(r.warning(), r.gapWarning()),
			Missed: s.Missed, Actions: s.Actions, ActionsFailed: s.ActionsFailed, ActionError: s.Error,
		}
		if rule.ClearAfter = r.ClearAfter.String(); !r.Health {
			rule.Kind, rule.For = v1.RuleKindReadings, r.For.String() // so that saving it again keeps its kind
		}
		list = append(list, rule)
	}
	return list, err
}

// gapWarning names a device that has the sensors of the rule, but cannot be evaluated.
func (r *ruleState) gapWarning() string {
	for _, reason := range rules.Reasons {
		if group := r.gaps[reason]; group != nil && reason != rules.NoSensor && reason != rules.Learning {
			return fmt.Sprintf("not evaluated for %s (%s): sluice rule show lists all such devices", group.First[0].Device, group.First[0].Detail)
		}
	}
	return ""
}

// Backtest implements api.Fleet.
func (b *Backend) Backtest(ctx context.Context, req v1.BacktestRequest) (v1.Backtest, error) {
	r, err := b.compileRequest("backtest", &req.HealthRuleRequest)
	if err != nil {
		return v1.Backtest{}, err
	}
	out, err := b.backtest(ctx, r, req.From, req.To)
	if isHealthRule(&req.HealthRuleRequest) {
		out.Warnings = append(out.Warnings, "this would be saved as a rule on device health, but was tested on the sensors of exactly these names: set for to save what was tested")
	}
	return out, err
}
