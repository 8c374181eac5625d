package backend

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/api"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/device/health"
	"github.com/sluice-iot/sluice/internal/alerting/rules"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/zone"
	"github.com/sluice-iot/sluice/shard"
)

// ruleSeverity is the default. It is the severity of missing data.
const ruleSeverity = 60

// compileCurrent compiles a request to /api/v1/rules. During an upgrade, it accepts the rules that all nodes understand.
func (b *Backend) compileCurrent(name string, req *v1.RuleDefinition) (*rules.Rule, error) {
	if b.Meta.State().Feature >= feature.Version11 {
		r, err := b.compileRule(name, req, rules.ConvertingVersion)
		if err == nil && r.UsesIncrease() {
			err = b.require(feature.Version12, "rules with increase()")
		}
		if err != nil || r.Converts() {
			return r, err
		}
	}
	r, err := b.compileRule(name, req, rules.CurrentVersion)
	if err != nil {
		return nil, err
	}
	if r.UsesIncrease() {
		return r, b.require(feature.Version12, "rules with increase()")
	}
	if r.UsesAge() {
		return r, b.require(feature.Version11, "rules with age()")
	}
	switch err := feature.Require(b.Meta.State().Feature, feature.Alerting, "rules with health fields, expressions or schedules"); {
	case err == nil:
		return r, nil
	case r.Portable():
		return b.compileRule(name, req, 0)
	default:
		return nil, kindError{err, v1.ErrConflict}
	}
}

// compileRule compiles a request as a version of rules.Spec.
func (b *Backend) compileRule(name string, req *v1.RuleDefinition, version int) (*rules.Rule, error) {
	if _, err := b.fleetShards(); err != nil {
		return nil, err
	}
	if err := b.require(feature.Analytics, "rules on readings"); err != nil {
		return nil, err
	}
	if req.Within != "" {
		if err := b.require(feature.Prediction, "forecast rules"); err != nil {
			return nil, err
		}
	}
	spec, invalid := b.specOf(req)
	spec.Version = version
	if spec.NoData != 0 {
		if err := b.require(feature.Version12, "rules with no_data"); err != nil {
			return nil, err
		}
	}
	r, err := rules.Compile(name, spec)
	if err = cmp.Or(invalid, err); err != nil {
		return nil, kindError{err, v1.ErrInvalid}
	}
	return r, nil
}

func (b *Backend) specOf(req *v1.RuleDefinition) (spec rules.Spec, invalid error) {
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
			out.Timeout = api.CommandTimeoutDefault
		}
		if len(a.Desired) > 0 {
			out.ShadowBytesMax = b.ShadowBytesMax
		}
		return out
	}
	spec = rules.Spec{
		Condition: req.Condition, Clear: req.Clear, Devices: req.Devices, Severity: cmp.Or(req.Severity, ruleSeverity), Within: parse("within", req.Within),
		For: parse("for", req.For), ClearAfter: parse("clear_after", req.ClearAfter), OnOpen: action("on_open", req.OnOpen), OnClear: action("on_clear", req.OnClear),
		Schedule: req.Schedule, TimeZone: req.TimeZone, NoData: parse("no_data", req.NoData),
	}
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
			out.Timeout = a.Timeout.String()
		}
		return out
	}
	format := func(d time.Duration) string {
		if d == 0 {
			return ""
		}
		return duration.Format(d)
	}
	return v1.RuleDefinition{
		Condition: r.Condition, Clear: r.Clear, Devices: r.Devices, Severity: r.Severity, Schedule: r.Schedule, TimeZone: r.TimeZone,
		For: format(r.For), ClearAfter: format(r.ClearAfter), Within: format(r.Within), NoData: format(r.NoData),
		OnOpen: action(r.OnOpen), OnClear: action(r.OnClear),
	}
}

// SetRule implements api.AlertRules.
func (b *Backend) SetRule(ctx context.Context, name string, definition v1.RuleDefinition) (v1.Rule, error) {
	r, err := b.compileCurrent(name, &definition)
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

func (b *Backend) storeRule(ctx context.Context, r *rules.Rule) (warnings []string, err error) {
	survey, err := b.survey(ctx, r)
	if err != nil {
		return nil, err
	}
	err = b.changeRule(ctx, r.Name, replace(r.Text))
	if warnings = survey.Warnings(r); err == nil && r.Within > 0 {
		warnings = append(warnings, b.seedRule(ctx, r, survey.Devices)...)
	}
	return warnings, err
}

// askRules queries the rules of all shards, and passes each decoded answer to add.
func askRules[T any](ctx context.Context, b *Backend, query []byte, add func(*T)) error {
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

func (b *Backend) survey(ctx context.Context, r *rules.Rule) (*rules.Survey, error) {
	var sum rules.Survey
	return &sum, askRules(ctx, b, rules.SurveyQuery(r), sum.Add)
}

// ruleInstallMax is how long a change waits for the shards, whose leaders check four times a second.
const ruleInstallMax = 20 * time.Second

// awaitRule returns when every shard has the cluster's current version of a rule, or has removed it.
func (b *Backend) awaitRule(ctx context.Context, name string) error {
	answer := func(state *meta.State) []byte {
		text := state.Settings[health.Settings].Texts[name]
		if !b.hasAlerting() && !rules.OnReadings(text) {
			return nil
		}
		return []byte(text)
	}
	return b.awaitAllShards(ctx, &shard.CopyCheck{Component: rules.Kind, Query: rules.TextQuery(name), Answer: answer})
}

// awaitRules is awaitRule for all rules. The shards of earlier releases lack that query, so changeRule waits for them.
func (b *Backend) awaitRules(ctx context.Context, check *shard.CopyCheck) error {
	if !b.current() {
		return nil
	}
	return b.awaitAllShards(ctx, check)
}

// RemoveHealthRule implements api.Fleet.
func (b *Backend) RemoveHealthRule(ctx context.Context, name string) error {
	return b.changeRule(ctx, name, remove(noSuchRule(name)))
}

func (b *Backend) changeRule(ctx context.Context, name string, edit func(string) (string, error)) error {
	if _, err := b.fleetShards(); err != nil {
		return err
	}
	inShards := false // the old or the new version is in the logs of the shards
	err := b.changeDocument(ctx, health.Settings, name, func(old string) (string, error) {
		text, err := edit(old)
		inShards = b.hasAlerting() || rules.OnReadings(old) || rules.OnReadings(text)
		return text, err
	})
	if err != nil || !inShards || b.current() {
		return err
	}
	return settings.AfterCommit(ctx, func(ctx context.Context) error { return b.awaitRule(ctx, name) })
}
