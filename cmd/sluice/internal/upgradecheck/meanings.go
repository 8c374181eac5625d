package upgradecheck

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// compatibilityKind is the setting in which version 1.3 keeps the meanings of earlier releases. This release ignores it.
const compatibilityKind = "compatibility"

// meaningChange describes the behaviour without a field of that setting.
type meaningChange struct {
	field        string
	change       string
	affectsRules bool
}

var meaningChanges = []meaningChange{
	{field: "act_on_every_alert", affectsRules: true,
		change: "Rules that were saved with the removed command `anomalies rule` will act only on the series with exactly the given names."},
	{field: "evaluate_future_readings", affectsRules: true,
		change: "Rules will ignore readings from the future while the device sends current ones."},
	{field: "ignore_planned_values", affectsRules: true,
		change: "Rules will evaluate a planned value when its time comes."},
	{field: "ignore_null", affectsRules: true,
		change: `null and "unavailable" will end a held value, which changes aggregates.`},
	{field: "narrow_group_access",
		change: "Tokens and logins that are limited to groups will read the dashboards, rules, silences, traces and quarantine of their groups."},
	{field: "exact_sensor_names",
		change: "In exports and ungrouped aggregates, a sensor name will also select its tagged series."},
	{field: "exact_names_in_readings",
		change: "In latest values, a device's readings and forecasts, a sensor name can stand for its tagged series."},
	{field: "adaptive_state_lookback",
		change: "In PromQL, a state that is declared without an interval will stay current for eight days."},
	{field: "skip_missing_values",
		change: "In a table that sluice import or the Python client writes, NaN and null will end the previous value."},
	{field: "literal_references",
		change: "sluice apply will expand every ${env:NAME} in new texts, so a secret can enter a payload. Stored texts stay as they are."},
	{field: "fewer_confirmations",
		change: "sluice apply will require --confirm for more effects, which can stop a pipeline, and a rule with an empty selector will be refused."},
	{field: "restore_without_hold",
		change: "A restored cluster will withhold jobs, actions and messages from devices until sluice cluster resume."},
}

const withheldActions = " From the end of the upgrade, rules whose actions would change withhold them and raise a critical alarm, " +
	"until they are saved again."

// checkMeanings reports each field of the compatibility setting that is true.
func (c *checker) checkMeanings(ctx context.Context) error {
	settings, err := c.client.Settings(ctx, compatibilityKind)
	if errors.Is(err, v1.ErrNotFound) { // the queried node runs this release
		c.addHiddenMeanings()
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the setting: %w", err)
	}
	for _, setting := range settings {
		var fields map[string]bool
		if err := json.Unmarshal(setting.Spec, &fields); err != nil {
			return fmt.Errorf("decode the setting: %w", err)
		}
		for _, m := range meaningChanges {
			if fields[m.field] {
				c.addMeaningChange(m)
			}
		}
	}
	return nil
}

func (c *checker) addMeaningChange(m meaningChange) {
	message := m.change
	if m.affectsRules {
		message += withheldActions
	}
	c.add(Review, compatibilityKind, []string{m.field}, message, "")
}

// addHiddenMeanings refers to a node that can still report the setting, if there is one.
func (c *checker) addHiddenMeanings() {
	for _, n := range c.status.Nodes {
		if n.FeatureLevel == feature.Minimum {
			c.add(Unchecked, compatibilityKind, nil, fmt.Sprintf("Only a node of version 1.3, such as %s, reports this setting.", n.ID),
				"sluice cluster upgrade check --api URL")
			return
		}
	}
}
