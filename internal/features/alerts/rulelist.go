package alerts

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/health"
)

// gapExamples is the number of devices that a rule names for each reason.
const gapExamples = 3

// ruleState is a rule with its state in all shards.
type ruleState struct {
	*rules.Rule
	status  rules.Status
	partial bool // some shards lack it
	gaps    map[rules.Reason]*rules.GapGroup
}

// storedRules returns one rule, or all by name if name is empty. It omits invalid ones, which the cluster status names.
func (b *Service) storedRules(ctx context.Context, name string) (states []*ruleState) {
	texts := b.Documents.Texts(ctx, health.Settings)
	for _, other := range slices.Sorted(maps.Keys(texts)) {
		if name != "" && other != name {
			continue
		}
		if r, err := rules.ParseAny(other, texts[other]); err == nil {
			states = append(states, &ruleState{Rule: r})
		}
	}
	return states
}

// ruleStates is storedRules with the state in the shards.
func (b *Service) ruleStates(ctx context.Context, name string) ([]*ruleState, error) {
	states := b.storedRules(ctx, name)
	if len(states) == 0 {
		return nil, nil
	}
	gaps, err := b.ruleGaps(ctx, rules.GapQuery{Rule: name, Limit: gapExamples})
	if err != nil {
		return nil, err
	}
	for _, r := range states {
		r.gaps = gaps[r.Name]
	}
	return states, b.addRuleStatus(ctx, states)
}

func (b *Service) addRuleStatus(ctx context.Context, states []*ruleState) error {
	return askRules(ctx, b, rules.StatusQuery(), func(shard *map[string]*rules.Status) {
		for _, r := range states {
			if status := (*shard)[r.Name]; status != nil {
				r.status.Add(status)
			} else {
				r.partial = true
			}
		}
	})
}

func (b *Service) ruleGaps(ctx context.Context, q rules.GapQuery) (rules.Gaps, error) {
	sum := rules.Gaps{}
	q.Now = clock.Micros(time.Now())
	return sum, askRules(ctx, b, q.Encode(), func(part *rules.Gaps) { sum.Add(*part, q.Limit) })
}

// warning returns the most important reason why the rule may not fire, or "".
func (r *ruleState) warning() string {
	switch missing := slices.DeleteFunc(r.Sensors(), func(s string) bool { return slices.Contains(r.status.Reported, s) }); {
	case r.partial:
		return "some shards have not applied the rule yet"
	case len(missing) > 0:
		return `no device has reported the sensor "` + strings.Join(missing, `" or "`) + `"`
	case r.status.Unswept > 0:
		return fmt.Sprintf("the rule applies to new readings; the latest values of %d devices are still being evaluated", r.status.Unswept)
	case r.status.Learning > 0:
		return learningWarning(r.Rule, r.status.Learning)
	}
	return ""
}

func describeGaps(gaps []rules.Gap) (devices []v1.UnevaluatedDevice) {
	for _, gap := range gaps {
		devices = append(devices, v1.UnevaluatedDevice{DeviceID: gap.Device, Reason: string(gap.Reason), Detail: gap.Detail})
	}
	return devices
}

func (r *ruleState) unevaluated() (counts []v1.UnevaluatedCount) {
	for _, reason := range rules.Reasons {
		if group := r.gaps[reason]; group != nil {
			counts = append(counts, v1.UnevaluatedCount{Reason: string(reason), Devices: group.Count, Examples: describeGaps(group.First)})
		}
	}
	return counts
}

// document writes the conditions of older rules so that they mean the same when they are saved again.
func (r *ruleState) document() v1.Rule {
	s := &r.status
	out := v1.Rule{
		Name: r.Name, RuleDefinition: definitionOf(r.Rule), Firing: s.Firing, Pending: s.Pending, Unevaluated: r.unevaluated(),
		Missed: s.Missed, Actions: s.Actions, ActionsFailed: s.ActionsFailed, ActionError: s.Error,
	}
	out.Muted = s.Muted
	for _, d := range s.MutedFirst {
		out.MutedDevices = append(out.MutedDevices, v1.MutedDevice{DeviceID: d.Device, AlertID: d.Alert})
	}
	if r.Version == 0 && !r.Health {
		out.Condition, out.Clear = filter.QualifySensors(r.Condition), filter.QualifySensors(r.Clear)
	}
	out.Warnings = ambiguity(r.Rule)
	if warning := r.warning(); warning != "" {
		out.Warnings = append(out.Warnings, warning)
	}
	if s.Full && r.gaps == nil {
		out.Warnings = append(out.Warnings, "a shard has reached its limit of alerts, so more devices may match")
	}
	return out
}

// ListRules lists all rules by name.
func (b *Service) ListRules(ctx context.Context) (list []v1.Rule, err error) {
	states, err := b.ruleStates(ctx, "")
	for _, r := range states {
		list = append(list, r.document())
	}
	return list, err
}

// RuleDefinitions is ListRules without the state, for which every shard examines its devices.
func (b *Service) RuleDefinitions(ctx context.Context) (list []v1.Rule) {
	for _, r := range b.storedRules(ctx, "") {
		list = append(list, v1.Rule{Name: r.Name, RuleDefinition: r.document().RuleDefinition})
	}
	return list
}

func noSuchRule(name string) error { return fmt.Errorf("rule %q: %w", name, v1.ErrNotFound) }

// AlertRule and the following methods return ErrNotFound for an unknown rule, and ErrInvalid for an invalid one.
func (b *Service) AlertRule(ctx context.Context, name string) (v1.Rule, error) {
	states, err := b.ruleStates(ctx, name)
	if err != nil || len(states) == 0 {
		return v1.Rule{}, cmp.Or(err, noSuchRule(name))
	}
	return states[0].document(), nil
}

// UnevaluatedDevices lists devices by ID.
func (b *Service) UnevaluatedDevices(ctx context.Context, q UnevaluatedQuery) (list []v1.UnevaluatedDevice, err error) {
	reason := rules.Reason(q.Reason)
	switch {
	case reason != "" && !slices.Contains(rules.Reasons, reason):
		return nil, coordinator.WithKind(fmt.Errorf("unknown reason %.80q: use one of %v", reason, rules.Reasons), v1.ErrInvalid)
	case b.Documents.Texts(ctx, health.Settings)[q.Rule] == "":
		return nil, noSuchRule(q.Rule)
	}
	gaps, err := b.ruleGaps(ctx, rules.GapQuery{Rule: q.Rule, Reason: reason, After: q.After, Limit: q.Limit})
	for _, group := range gaps[q.Rule] {
		list = append(list, describeGaps(group.First)...)
	}
	slices.SortFunc(list, func(x, y v1.UnevaluatedDevice) int { return cmp.Compare(x.DeviceID, y.DeviceID) })
	return list[:min(len(list), q.Limit)], err
}

// ambiguity warns of a stored rule whose names mean something else in a new rule.
func ambiguity(r *rules.Rule) []string {
	qualified := filter.QualifySensors(r.Condition)
	if r.Version != 0 || r.Health || qualified == r.Condition {
		return nil
	}
	return []string{"the condition is ambiguous and means " + qualified + ", with sensors of exactly these names: use sluice rule set for health fields"}
}
