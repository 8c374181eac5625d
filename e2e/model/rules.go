package model

import (
	"context"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// ruleKind is the open anomaly of a rule on latestSensor. It follows from stateKind, whose writer records both.
const (
	ruleKind = "rule alert"
	ruleName = "model"
	// ruleCondition holds for half of the texts of newText.
	ruleCondition = latestSensor + ` like "*1" or ` + latestSensor + ` like "*3" or ` + latestSensor + ` like "*5" or ` +
		latestSensor + ` like "*7" or ` + latestSensor + ` like "*9"`
)

// ruleAlert returns the value of ruleKind for a text of latestSensor.
func ruleAlert(text string) string {
	if text[len(text)-1]%2 == 1 {
		return present
	}
	return absent
}

// saveRule creates the rules before a writer's first text.
func (w *writer) saveRule(ctx context.Context) error {
	if w.hasRule {
		return nil
	}
	err := w.call(ctx, func(ctx context.Context, cl *client.Client) error {
		// This rule never fires. It puts the trends of all devices into snapshots, backups, digests and handovers.
		if _, err := cl.SetRule(ctx, "forecast", v1.RuleDefinition{Condition: "v > 1e300", Within: "1m"}); err != nil {
			return err
		}
		// This one does the same for the windows of changes, backlogs, schedules and the ages of inputs.
		rule := v1.RuleDefinition{Condition: "change(v, 1m) > coalesce(attributes.limit, 1e300)", Schedule: "Mon-Sat", NoData: "30d"}
		if _, err := cl.SetRule(ctx, "change", rule); err != nil {
			return err
		}
		_, err := cl.SetRule(ctx, ruleName, v1.RuleDefinition{Condition: ruleCondition})
		return err
	})
	w.hasRule = err == nil
	return err
}

func (r *run) readRuleAlerts(ctx context.Context, cl *client.Client, into observed) error {
	return each(cl.Alerts(ctx, client.AlertQuery{Open: new(true)}), func(a v1.Alert) {
		if a.Rule == ruleName {
			into.add(key{ruleKind, a.DeviceID, ruleName}, present)
		}
	})
}
