package datacmd

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/settingscmd"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/view"
)

type healthRuleCmd struct {
	List   healthRuleListCmd  `cmd:"" role:"viewer" help:"List rules and the number of devices that trigger each."`
	Set    healthRuleSetCmd   `cmd:"" role:"operator" help:"Create or replace a rule that raises an anomaly for every active device matching a condition."`
	Test   healthRuleTestCmd  `cmd:"" role:"viewer" help:"Show the anomalies that a rule would have raised on stored readings."`
	Delete settingscmd.Delete `cmd:"" kind:"rule" role:"operator" help:"Delete a rule and close its anomalies."`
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
			return output.JSON(output.Stdout, v1.HealthRuleList{Rules: rules})
		}
		columns := []string{"RULE", ">SEVERITY", "CLEARS AFTER", ">RAISED", "WHERE"}
		if slices.ContainsFunc(rules, func(r v1.HealthRule) bool { return r.Kind == v1.RuleKindReadings }) {
			columns = append(columns, "FOR", ">PENDING", "OPTIONS")
		}
		t := output.NewTable(output.Stdout, columns...)
		for _, r := range rules {
			options := r.Definition()
			options.For, options.ClearAfter = "", "" // they have columns
			cells := []string{
				r.Name, view.Brief(v1.Float(r.Severity)), r.ClearAfter, strconv.Itoa(r.Raised), output.Printable(r.Where),
				cmp.Or(r.For, "-"), strconv.Itoa(r.Pending), output.Printable(ruleOptions(&options)),
			}
			t.Row(cells[:len(columns)]...)
			warnAboutRule(&r)
		}
		return t.Flush()
	})
}

func warnAboutRule(r *v1.HealthRule) {
	if r.Full && r.Kind == v1.RuleKindReadings {
		warn(r.Name + ": a shard has reached its anomaly limit, so matching devices stay pending until other anomalies close")
	} else if r.Full {
		fmt.Fprintf(output.Stderr, "%s has reached its anomaly limit in at least one shard: sluice device health --where lists all matching devices\n", r.Name)
	}
	if r.Warning != "" {
		warn(r.Name + ": " + r.Warning)
	}
	if r.Missed > 0 {
		warn(fmt.Sprintf("%s: anomalies missed because of the limit: %d", r.Name, r.Missed))
	}
	warnOfActions(r.Name, r.Actions, r.ActionsFailed, r.ActionError)
}

func warn(warnings ...string) {
	for _, text := range warnings {
		fmt.Fprintln(output.Stderr, "warning:", output.Printable(text))
	}
}

// ruleFlags define when a rule fires.
type ruleFlags struct {
	For        string   `placeholder:"DURATION" help:"How long the condition must hold before the anomaly opens."`
	Within     string   `placeholder:"DURATION" help:"Also fire if the sensor's trend will satisfy the condition within this time."`
	Clear      string   `placeholder:"CONDITION" help:"Condition that must also hold for the anomaly to close (hysteresis)."`
	ClearAfter string   `placeholder:"DURATION" help:"How long the condition must have ended before the anomaly closes; default: 0s for readings, 1m for device health."`
	Devices    selector `placeholder:"FILTER" help:"Apply the rule only to devices with a matching id, group or attribute."`
	Severity   float64  `default:"60" help:"Severity of the rule's anomalies, 1 to 100."`
}

func (f *ruleFlags) request(where string) v1.HealthRuleRequest {
	return v1.HealthRuleRequest{Where: where, Severity: f.Severity, ClearAfter: f.ClearAfter, For: f.For, Within: f.Within, Clear: f.Clear, Devices: string(f.Devices)}
}

// actionFlags define one action of a rule.
type actionFlags struct {
	Command string `placeholder:"NAME" help:"Send this command to the device."`
	Payload string `placeholder:"JSON" help:"Content of the command."`
	Timeout string `placeholder:"DURATION" help:"Time until the command expires; default: 1h."`
	Desired string `placeholder:"JSON" help:"Merge this object into the desired state of the device's shadow."`
	Shadow  string `placeholder:"NAME" help:"Use a named shadow instead of the classic one."`
}

// action returns nil if no flag is set.
func (f actionFlags) action(prefix string) (*v1.RuleAction, error) {
	if f == (actionFlags{}) {
		return nil, nil
	}
	for _, flag := range [][2]string{{"payload", f.Payload}, {"desired", f.Desired}} {
		if err := json.Unmarshal([]byte(cmp.Or(flag[1], "{}")), new(json.RawMessage)); err != nil {
			return nil, fmt.Errorf("--%s-%s is not valid JSON: %w", prefix, flag[0], err)
		}
	}
	return &v1.RuleAction{Command: f.Command, Payload: []byte(f.Payload), Timeout: f.Timeout, Desired: []byte(f.Desired), Shadow: f.Shadow}, nil
}

type healthRuleSetCmd struct {
	connect.APIFlags
	Name    string      `arg:"" help:"Name of the rule; its anomalies have the cause \"health: NAME\"."`
	Where   string      `arg:"" name:"expression" help:"Condition on readings, or filter expression as in sluice device health --where."`
	Rule    ruleFlags   `embed:""`
	OnOpen  actionFlags `embed:"" prefix:"on-open-" group:"When the anomaly opens"`
	OnClear actionFlags `embed:"" prefix:"on-clear-" group:"When the condition ends"`
}

// Help is shown with --help.
func (healthRuleSetCmd) Help() string {
	return `Rules on readings:

  sluice anomalies rule set freezer-warm 'temperature > -15' --for 10m --clear 'temperature < -17' --devices 'group = "freezers"'
  sluice anomalies rule set door-open 'door = true and mode != "loading"' --for 5m --on-open-command beep
  sluice anomalies rule set tank-empty 'level <= 0' --within 3d

Rules on device health:

  sluice anomalies rule set low-battery 'battery < 20 or battery_days < 14'
  sluice anomalies rule set weak-signal 'signal < -100 or signal_trend < -3' --clear-after 1h
  sluice anomalies rule set slow 'group = "meters" and rate < 2'
  sluice anomalies rule set offline 'last_seen < -24h' --severity 80`
}

// Run implements kong.
func (c *healthRuleSetCmd) Run(ctx context.Context) (err error) {
	req := c.Rule.request(c.Where)
	if req.OnOpen, err = c.OnOpen.action("on-open"); err != nil {
		return err
	}
	if req.OnClear, err = c.OnClear.action("on-clear"); err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error {
		saved, err := cl.SaveRule(ctx, c.Name, req)
		if err != nil {
			return err
		}
		warn(saved.Warnings...)
		fmt.Fprintf(output.Stdout, "rule %s is active: sluice anomalies list shows its anomalies\n", c.Name)
		return nil
	})
}

type healthRuleTestCmd struct {
	connect.APIFlags
	Where string        `arg:"" name:"condition" help:"Condition on readings."`
	Rule  ruleFlags     `embed:""`
	Test  backtestFlags `embed:""`
}

type backtestFlags struct {
	From string `placeholder:"TIME" help:"Start of the period: RFC 3339, a date, or 7d for a week ago; default: 24 hours before its end."`
	To   string `placeholder:"TIME" help:"End of the period; default: now."`
	JSON bool   `name:"json" help:"Print JSON."`
}

// Help is shown with --help.
func (healthRuleTestCmd) Help() string {
	return `  sluice anomalies rule test 'temperature > -15' --for 10m --clear 'temperature < -17' --from 7d`
}

// Run implements kong.
func (c *healthRuleTestCmd) Run(ctx context.Context) (err error) {
	req := v1.BacktestRequest{HealthRuleRequest: c.Rule.request(c.Where)}
	if req.From, req.To, err = c.Test.period(); err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error {
		result, err := cl.BacktestRule(ctx, req)
		if err != nil {
			return err
		}
		return c.Test.print(&result, "anomalies")
	})
}

func optionalTime(flag, text string, now time.Time) (*v1.Time, error) {
	t, err := flagvalue.Time(flag, text, now)
	if err != nil || text == "" {
		return nil, err
	}
	return new(v1.Time(t.UnixMicro())), nil
}

func (f *backtestFlags) period() (from, to *v1.Time, err error) {
	now := time.Now()
	if from, err = optionalTime("from", f.From, now); err == nil {
		to, err = optionalTime("to", f.To, now)
	}
	return from, to, err
}

func (f *backtestFlags) print(result *v1.Backtest, noun string) error {
	if f.JSON {
		return output.JSON(output.Stdout, result)
	}
	warn(result.Warnings...)
	t := output.NewTable(output.Stdout, "OPENED", "CLOSED", "DEVICE", "READING")
	for _, a := range result.Alerts {
		closed := "open"
		if a.Closed != nil {
			closed = a.Closed.String()
		}
		t.Row(a.Opened.String(), closed, a.DeviceID, output.Printable(a.Detail))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	fmt.Fprintf(output.Stderr, "%s: %d, on %d of %d devices; readings: %d, from %v to %v\n",
		noun, result.Total, result.FiringDevices, result.Devices, result.Readings, result.From, result.To)
	if result.NoData > 0 {
		fmt.Fprintf(output.Stderr, "of these, for missing data: %d\n", result.NoData)
	}
	if len(result.Alerts) < result.Total {
		warn(fmt.Sprintf("only the earliest %d %s are listed", len(result.Alerts), noun))
	}
	return nil
}
