package datacmd

import (
	"context"
	"fmt"
	"strconv"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/view"
)

type healthRuleCmd struct {
	List   healthRuleListCmd   `cmd:"" role:"viewer" help:"List health rules and the number of devices that trigger each."`
	Set    healthRuleSetCmd    `cmd:"" role:"operator" help:"Create or replace a rule that raises an anomaly for every active device matching a filter."`
	Remove healthRuleRemoveCmd `cmd:"" role:"operator" help:"Remove a rule and close its anomalies."`
}

type healthRuleListCmd struct {
	connect.APIFlags
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *healthRuleListCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		rules, err := cl.HealthRules(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			return output.JSON(output.Stdout, api.HealthRuleList{Rules: rules})
		}
		t := output.NewTable(output.Stdout, "RULE", ">SEVERITY", "CLEARS AFTER", ">RAISED", "WHERE")
		for _, r := range rules {
			t.Row(r.Name, view.Brief(api.Float(r.Severity)), r.ClearAfter, strconv.Itoa(r.Raised), output.Printable(r.Where))
			if r.Full {
				fmt.Fprintf(output.Stderr, "%s has reached its anomaly limit in at least one shard: sluice device health --where lists all matching devices\n", r.Name)
			}
		}
		return t.Flush()
	})
}

type healthRuleSetCmd struct {
	connect.APIFlags
	Name       string  `arg:"" help:"Name of the rule; its anomalies have the cause \"health: NAME\"."`
	Where      string  `arg:"" name:"expression" help:"Filter expression, as in sluice device health --where."`
	Severity   float64 `default:"60" help:"Severity of the rule's anomalies, 1 to 100."`
	ClearAfter string  `default:"1m" placeholder:"DURATION" help:"How long the expression must be false before the anomaly closes; default: 1m."`
}

// Help is shown with --help.
func (healthRuleSetCmd) Help() string {
	return `  sluice anomalies rule set low-battery 'battery < 20 or battery_days < 14'
  sluice anomalies rule set weak-signal 'signal < -100 or signal_trend < -3' --clear-after 1h
  sluice anomalies rule set slow 'group = "meters" and rate < 2'
  sluice anomalies rule set offline 'last_seen < -24h' --severity 80`
}

// Run implements kong.
func (c *healthRuleSetCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		if err := cl.PutHealthRule(ctx, c.Name, api.HealthRuleRequest{Where: c.Where, Severity: c.Severity, ClearAfter: c.ClearAfter}); err != nil {
			return err
		}
		fmt.Fprintf(output.Stdout, "rule %s is active: sluice anomalies list shows its anomalies\n", c.Name)
		return nil
	})
}

type healthRuleRemoveCmd struct {
	connect.APIFlags
	Name string `arg:"" help:"Name of the rule."`
}

// Run implements kong.
func (c *healthRuleRemoveCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		if err := cl.RemoveHealthRule(ctx, c.Name); err != nil {
			return err
		}
		fmt.Fprintf(output.Stdout, "rule %s removed\n", c.Name)
		return nil
	})
}
