package backend

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/device/filter"
	"github.com/sluice-iot/sluice/device/health"
	"github.com/sluice-iot/sluice/internal/alerting/rules"
)

// The device filter has three fields that conditions lack: anomaly, severity and state. A rule that needs them is stored as a
// health.Rule.

// namesSensors reports whether a text is a valid condition with a sensor among its inputs.
func namesSensors(text string) bool {
	condition, err := filter.ParseRuleCondition(text)
	return err == nil && slices.ContainsFunc(condition.Inputs, func(in filter.Input) bool { return in.Kind == filter.InputSensor })
}

// needsFilter reports whether the condition of a rule is a device filter. That is so if it is valid only as a filter, or if
// the stored rule has the same filter, whose fields a condition would take for sensors.
func (b *Backend) needsFilter(ctx context.Context, name, condition string) bool {
	if _, err := filter.Parse(condition, time.Time{}); err != nil {
		return false
	}
	if _, err := filter.ParseRuleCondition(condition); err != nil {
		return true
	}
	stored := parseStored(b.Documents.Texts(ctx, health.Settings), name)
	return stored != nil && stored.Health && stored.Condition == condition && namesSensors(condition)
}

// compileDefinition compiles a rule that is to be saved under a name.
func (b *Backend) compileDefinition(ctx context.Context, name string, definition *v1.RuleDefinition) (*rules.Rule, error) {
	if !b.needsFilter(ctx, name, definition.Condition) {
		return b.compileCurrent(name, definition)
	}
	r, err := b.compileFilterRule(name, definition)
	if err != nil {
		return nil, kindError{err, v1.ErrInvalid}
	}
	return r, nil
}

func (b *Backend) compileFilterRule(name string, definition *v1.RuleDefinition) (*rules.Rule, error) {
	plain := v1.RuleDefinition{Condition: definition.Condition, Severity: definition.Severity, ClearAfter: definition.ClearAfter}
	if !reflect.DeepEqual(*definition, plain) {
		return nil, errors.New("the condition is a device filter, so the rule can have only the options severity and clear_after")
	}
	spec, err := b.specOf(definition)
	if err != nil {
		return nil, err
	}
	rule := health.Rule{Name: name, Where: spec.Condition, Severity: spec.Severity, ClearAfter: int64(spec.ClearAfter / time.Second)}
	if err := rule.Check(); err != nil {
		return nil, err
	}
	text, err := rule.Text()
	if err != nil {
		return nil, err
	}
	return rules.ParseAny(name, text)
}
