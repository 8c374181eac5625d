package alerts

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/internal/lib/zone"
	"github.com/sluice-iot/sluice/shard/device/health"
)

// ruleSeverity is the default. It is the severity of missing data.
const ruleSeverity = 60

// CompileCurrent compiles a request to /api/v1/rules. Only a rule that converts values gets that version, which old edge agents lack.
func (b *Service) CompileCurrent(name string, req *v1.RuleDefinition) (*rules.Rule, error) {
	r, err := b.compileRule(name, req, rules.ConvertingVersion)
	if err != nil || r.Converts() {
		return r, err
	}
	return b.compileRule(name, req, rules.CurrentVersion)
}

// compileRule compiles a request as a version of rules.Spec.
func (b *Service) compileRule(name string, req *v1.RuleDefinition, version int) (*rules.Rule, error) {
	if _, err := b.ShardCount(); err != nil {
		return nil, err
	}
	spec, invalid := b.specOf(req)
	spec.Version = version
	r, err := rules.Compile(name, spec)
	if err = cmp.Or(invalid, err); err != nil {
		return nil, coordinator.WithKind(err, v1.ErrInvalid)
	}
	return r, nil
}

func (b *Service) specOf(req *v1.RuleDefinition) (spec rules.Spec, invalid error) {
	parse := func(field, text string) time.Duration {
		d, err := duration.Parse(cmp.Or(text, "0s"))
		if err != nil {
			invalid = cmp.Or(invalid, fmt.Errorf("%s: %w", field, err))
		}
		return d
	}
	action := func(field string, a *v1.RuleAction) *rules.Action {
		if a == nil {
			return nil
		}
		out := &rules.Action{Command: a.Command, Payload: a.Payload, Timeout: parse(field+": timeout", a.Timeout), Desired: a.Desired, Shadow: a.Shadow}
		if a.Command != "" && a.Timeout == "" {
			out.Timeout = commandstate.DefaultTimeout(a.Payload)
		}
		out.TimeoutChosen = out.EffectiveTimeout() != out.Timeout
		if len(a.Desired) > 0 {
			out.ShadowBytesMax = b.ShadowBytesMax
		}
		return out
	}
	spec = rules.Spec{
		Condition: req.Condition, Clear: req.Clear, Devices: req.Devices, Severity: cmp.Or(req.Severity, ruleSeverity), Within: parse("within", req.Within),
		For: parse("for", req.For), ClearAfter: parse("clear_after", req.ClearAfter), OnOpen: action("on_open", req.OnOpen), OnClear: action("on_clear", req.OnClear),
		Schedule: req.Schedule, TimeZone: req.TimeZone,
	}
	if req.NoData != v1.NoDataNever {
		spec.NoData = parse("no_data", req.NoData)
	}
	spec.IgnoresNoData = req.NoData != "" && spec.NoData == 0
	if req.TimeZone != "" && invalid == nil {
		spec.Offsets, invalid = zone.Offsets(req.TimeZone, time.Now())
	}
	return spec, invalid
}

// definitionOf is the inverse of compileRule.
func definitionOf(r *rules.Rule) v1.RuleDefinition {
	action := func(a *rules.Action) *v1.RuleAction {
		if a == nil {
			return nil
		}
		out := &v1.RuleAction{Command: a.Command, Payload: a.Payload, Desired: a.Desired, Shadow: a.Shadow}
		if a.Command != "" {
			out.Timeout = a.EffectiveTimeout().String()
		}
		return out
	}
	format := func(d time.Duration) string {
		if d == 0 {
			return ""
		}
		return duration.Format(d)
	}
	noData := format(r.NoData)
	if r.IgnoresNoData {
		noData = v1.NoDataNever
	}
	return v1.RuleDefinition{
		Condition: r.Condition, Clear: r.Clear, Devices: r.Devices, Severity: r.Severity, Schedule: r.Schedule, TimeZone: r.TimeZone,
		For: format(r.For), ClearAfter: format(r.ClearAfter), Within: format(r.Within), NoData: noData,
		OnOpen: action(r.OnOpen), OnClear: action(r.OnClear),
	}
}

// SetRule returns when every shard evaluates the rule.
func (b *Service) SetRule(ctx context.Context, name string, definition v1.RuleDefinition) (v1.Rule, error) {
	r, err := b.CompileCurrent(name, &definition)
	if err != nil {
		return v1.Rule{}, err
	}
	warnings, err := b.storeRule(ctx, r)
	if err != nil {
		return v1.Rule{}, err
	}
	saved, err := b.AlertRule(ctx, name)
	saved.Warnings = warnings
	return saved, err
}

func (b *Service) storeRule(ctx context.Context, r *rules.Rule) (warnings []string, err error) {
	survey, err := b.SurveyRule(ctx, r)
	if err != nil {
		return nil, err
	}
	err = b.ChangeRule(ctx, r.Name, coordinator.ReplaceWith(r.Text))
	if warnings = survey.Warnings(r); err == nil && r.Within > 0 {
		warnings = append(warnings, b.SeedRule(ctx, r, survey.Devices)...)
	}
	return warnings, err
}

// askRules queries the rules of all shards, and passes each decoded answer to add.
func askRules[T any](ctx context.Context, b *Service, query []byte, add func(*T)) error {
	parts, err := b.Shards.QueryAll(ctx, rules.Kind, query)
	if err != nil {
		return err
	}
	for id, part := range parts {
		var answer T
		if err := json.Unmarshal(part, &answer); err != nil {
			return fmt.Errorf("decode rules of shard %d: %w", id, err)
		}
		add(&answer)
	}
	return nil
}

// SurveyRule asks all shards which devices a rule selects.
func (b *Service) SurveyRule(ctx context.Context, r *rules.Rule) (*rules.Survey, error) {
	var sum rules.Survey
	return &sum, askRules(ctx, b, rules.SurveyQuery(r), sum.Add)
}

// RemoveRule deletes a rule and closes its alerts.
func (b *Service) RemoveRule(ctx context.Context, name string) error {
	return b.ChangeRule(ctx, name, coordinator.RemoveOr(noSuchRule(name)))
}

// ChangeRule edits the document of a rule.
func (b *Service) ChangeRule(ctx context.Context, name string, edit func(string) (string, error)) error {
	if _, err := b.ShardCount(); err != nil {
		return err
	}
	return b.ChangeDocument(ctx, health.Settings, name, edit)
}
