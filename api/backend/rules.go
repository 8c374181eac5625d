package backend

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/device/filter"
	"github.com/sluice-iot/sluice/device/health"
	"github.com/sluice-iot/sluice/internal/alerting/rules"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

var _ api.Rules = (*Backend)(nil)

// isHealthRule reports whether a request is for a rule on device health. If its expression is valid for neither kind, it picks
// the one that understands more of it, whose error is the more useful.
func isHealthRule(req *api.HealthRuleRequest) bool {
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

// compileRule makes a rule on readings of a request.
func (b *Backend) compileRule(name string, req *api.HealthRuleRequest) (*rules.Rule, error) {
	if err := feature.Require(b.Meta.State().Feature, feature.Analytics, "rules on readings"); err != nil {
		return nil, kindError{err, api.ErrConflict}
	}
	if req.Within != "" {
		if err := feature.Require(b.Meta.State().Feature, feature.Prediction, "forecast rules"); err != nil {
			return nil, kindError{err, api.ErrConflict}
		}
	}
	var invalid error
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
	r, err := rules.Compile(name, rules.Spec{
		Condition: req.Where, Clear: req.Clear, Devices: req.Devices, Severity: cmp.Or(req.Severity, ruleSeverity), Within: parse("within", req.Within),
		For: parse("for", req.For), ClearAfter: parse("clear_after", req.ClearAfter), OnOpen: action("on_open", req.OnOpen), OnClear: action("on_clear", req.OnClear),
	})
	if err = cmp.Or(invalid, err); err != nil {
		return nil, kindError{err, api.ErrInvalid}
	}
	return r, nil
}

// requestOfRule is the inverse of compileRule. It always sets For, so that the result describes a rule on readings.
func requestOfRule(r *rules.Rule) api.HealthRuleRequest {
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
	req := api.HealthRuleRequest{
		Where: r.Condition, Severity: r.Severity, ClearAfter: r.ClearAfter.String(), For: r.For.String(), Clear: r.Clear, Devices: r.Devices,
		OnOpen: action(r.OnOpen), OnClear: action(r.OnClear),
	}
	if r.Within > 0 {
		req.Within = duration.Format(r.Within)
	}
	return req
}

// SaveRule implements api.Rules.
func (b *Backend) SaveRule(ctx context.Context, name string, req api.HealthRuleRequest) (v1.SavedRule, error) {
	if _, err := b.fleetShards(); err != nil {
		return v1.SavedRule{}, err
	}
	if isHealthRule(&req) {
		return v1.SavedRule{HealthRuleRequest: req, Kind: v1.RuleKindHealth}, b.putHealthRule(ctx, name, req)
	}
	r, err := b.compileRule(name, &req)
	if err != nil {
		return v1.SavedRule{}, err
	}
	survey, err := b.survey(ctx, r)
	if err != nil {
		return v1.SavedRule{}, err
	}
	err = b.changeRule(ctx, name, func(string) (string, error) { return r.Text, nil })
	warnings := survey.Warnings(r)
	if err == nil && r.Within > 0 {
		warnings = append(warnings, b.seedRule(ctx, r, survey.Devices)...)
	}
	return v1.SavedRule{HealthRuleRequest: req, Kind: v1.RuleKindReadings, Warnings: warnings}, err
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

// awaitRule returns when every shard has the cluster's current version of a rule on readings, or has removed it.
func (b *Backend) awaitRule(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, ruleInstallMax)
	defer cancel()
	for {
		want := b.Meta.State().Settings[health.Settings].Texts[name]
		if !rules.OnReadings(want) {
			want = ""
		}
		have, err := b.Shards.QueryAll(ctx, rules.Kind, rules.TextQuery(name))
		done := err == nil
		for _, text := range have {
			done = done && string(text) == want
		}
		if done {
			return nil
		}
		select {
		case <-ctx.Done():
			return &api.UnavailableError{Reason: "the change is committed, but some shards have not applied it yet", Err: err}
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// readingRules describes the rules on readings, given their documents.
func (b *Backend) readingRules(ctx context.Context, texts map[string]string) (out []api.HealthRule, err error) {
	if len(texts) == 0 {
		return nil, nil
	}
	var shards []map[string]*rules.Status
	if err := askRules(ctx, b, rules.StatusQuery(), func(part *map[string]*rules.Status) { shards = append(shards, *part) }); err != nil {
		return nil, err
	}
	for name, text := range texts {
		r, err := rules.Parse(name, text)
		if err != nil {
			continue // the cluster status names it
		}
		var sum rules.Status
		installed := true
		for _, shard := range shards {
			if status := shard[name]; status != nil {
				sum.Add(status)
			} else {
				installed = false
			}
		}
		rule := api.HealthRule{
			Name: name, HealthRuleRequest: requestOfRule(r), Kind: v1.RuleKindReadings, Raised: sum.Firing, Pending: sum.Pending, Full: sum.Full,
			Missed: sum.Missed, Actions: sum.Actions, ActionsFailed: sum.ActionsFailed, ActionError: sum.Error,
		}
		if missing := slices.DeleteFunc(r.Sensors(), func(s string) bool { return slices.Contains(sum.Reported, s) }); !installed {
			rule.Warning = "some shards have not applied the rule yet"
		} else if len(missing) > 0 {
			rule.Warning = `no device has reported the sensor "` + strings.Join(missing, `" or "`) + `"`
		} else if sum.Learning > 0 {
			rule.Warning = learningWarning(r, sum.Learning)
		}
		out = append(out, rule)
	}
	return out, nil
}
