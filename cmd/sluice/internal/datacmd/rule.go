package datacmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/settingscmd"
)

// RuleCmd is sluice rule.
type RuleCmd struct {
	Set    ruleSetCmd         `cmd:"" role:"operator" help:"Create or replace a rule."`
	List   ruleListCmd        `cmd:"" role:"viewer" help:"List rules with their numbers of firing and unevaluated devices."`
	Show   ruleShowCmd        `cmd:"" role:"viewer" help:"Show a rule and the devices for which it cannot be evaluated."`
	Test   ruleTestCmd        `cmd:"" role:"viewer" help:"Show the alerts that a rule would have raised on stored readings."`
	Delete settingscmd.Delete `cmd:"" kind:"rule" role:"operator" help:"Delete a rule and close its alerts."`
}

// definitionFlags define when a rule fires.
type definitionFlags struct {
	For        string   `placeholder:"DURATION" help:"How long the condition must hold before the alert opens."`
	Within     string   `placeholder:"DURATION" help:"Also fire if the sensor's trend will satisfy the condition within this time."`
	Clear      string   `placeholder:"CONDITION" help:"Condition that must also hold for the alert to close (hysteresis)."`
	ClearAfter string   `placeholder:"DURATION" help:"How long the condition must have ended before the alert closes."`
	NoData     string   `placeholder:"DURATION" help:"Alert when a sensor has had no valid value for this long, or never; default: three declared intervals, or 15m of a failed probe."`
	Devices    selector `placeholder:"FILTER" help:"Apply the rule only to devices with a matching id, group or attribute."`
	Schedule   string   `placeholder:"WINDOWS" help:"Apply the rule only at these times, such as 'Mon-Fri 22:00-06:00; Sat,Sun'."`
	TimeZone   string   `placeholder:"ZONE" help:"Time zone of the schedule, such as Europe/Oslo; default: UTC."`
	Severity   float64  `default:"60" help:"Severity of the rule's alerts, 1 to 100."`
}

func (f *definitionFlags) definition(condition string) v1.RuleDefinition {
	return v1.RuleDefinition{
		Condition: condition, Severity: f.Severity, For: f.For, Within: f.Within, Clear: f.Clear, ClearAfter: f.ClearAfter,
		Devices: string(f.Devices), Schedule: f.Schedule, TimeZone: f.TimeZone, NoData: f.NoData,
	}
}

type ruleSetCmd struct {
	connect.APIFlags
	Name      string          `arg:"" help:"Name of the rule."`
	Condition string          `arg:"" help:"Condition on sensors, health fields, attributes and shadows."`
	Rule      definitionFlags `embed:""`
	OnOpen    actionFlags     `embed:"" prefix:"on-open-" group:"When the alert opens"`
	OnClear   actionFlags     `embed:"" prefix:"on-clear-" group:"When the condition ends"`
}

// Help is shown with --help.
func (ruleSetCmd) Help() string {
	return `  sluice rule set freezer-warm 'temperature > -15' --for 10m --clear 'temperature < -17'
  sluice rule set too-warm 'temperature > coalesce(attributes.limit, 8)'
  sluice rule set spread 'abs(supply - return) > 8'
  sluice rule set leak 'change(level, 10m) < -5' --on-open-command close-valve
  sluice rule set overload 'bit(status, 3)' --severity 90
  sluice rule set door 'door = true' --schedule 'Mon-Fri 22:00-06:00; Sat,Sun' --time-zone Europe/Oslo
  sluice rule set low-battery 'battery < 20 or battery_days < 14'
  sluice rule set offline 'last_seen < -1h' --devices 'group = "meters"'`
}

// Run implements kong.
func (c *ruleSetCmd) Run(ctx context.Context) (err error) {
	rule := c.Rule.definition(c.Condition)
	if rule.OnOpen, err = c.OnOpen.action("on-open"); err != nil {
		return err
	}
	if rule.OnClear, err = c.OnClear.action("on-clear"); err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error {
		saved, err := cl.SetRule(ctx, c.Name, rule)
		if err != nil {
			return err
		}
		warn(saved.Warnings...)
		warnOfUnevaluated(c.Name, saved.Unevaluated)
		fmt.Fprintf(output.Stdout, "rule %s is active: sluice alert list --rule %[1]s shows its alerts\n", c.Name)
		return nil
	})
}

type ruleListCmd struct {
	connect.APIFlags
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *ruleListCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		rules, err := cl.Rules(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			return output.JSON(output.Stdout, v1.RuleList{Rules: rules})
		}
		return printRules(rules...)
	})
}

func printRules(rules ...v1.Rule) error {
	t := output.NewTable(output.Stdout, "RULE", ">SEVERITY", ">FIRING", ">PENDING", ">UNEVALUATED", "CONDITION", "OPTIONS")
	for _, r := range rules {
		unevaluated := 0
		for _, count := range r.Unevaluated {
			unevaluated += count.Devices
		}
		t.Row(r.Name, output.Number(r.Severity), strconv.Itoa(r.Firing), strconv.Itoa(r.Pending), strconv.Itoa(unevaluated),
			output.Printable(r.Condition), output.Printable(ruleOptions(&r.RuleDefinition)))
	}
	err := t.Flush()
	for _, r := range rules {
		for _, text := range r.Warnings {
			warn(r.Name + ": " + text)
		}
		if len(rules) == 1 {
			warnOfUnevaluated(r.Name, r.Unevaluated)
		}
		warnOfMuted(&r)
		if r.Missed > 0 {
			warn(fmt.Sprintf("%s: alerts missed because of a limit: %d", r.Name, r.Missed))
		}
		warnOfActions(r.Name, r.Actions, r.ActionsFailed, r.ActionError)
	}
	if len(rules) > 1 && slices.ContainsFunc(rules, func(r v1.Rule) bool { return len(r.Unevaluated) > 0 }) {
		warn("some devices are unevaluated: sluice rule show NAME lists them with the reason")
	}
	return err
}

func ruleOptions(r *v1.RuleDefinition) string {
	var options []string
	for _, option := range [][2]string{
		{"for", r.For}, {"within", r.Within}, {"devices", r.Devices}, {"clear", r.Clear}, {"clear after", r.ClearAfter},
		{"schedule", r.Schedule}, {"time zone", r.TimeZone}, {"no data", r.NoData},
	} {
		if option[1] != "" {
			options = append(options, option[0]+": "+option[1])
		}
	}
	if r.OnOpen != nil {
		options = append(options, "on open: "+r.OnOpen.Summary())
	}
	if r.OnClear != nil {
		options = append(options, "on clear: "+r.OnClear.Summary())
	}
	return cmp.Or(strings.Join(options, "; "), "-")
}

func warnOfUnevaluated(rule string, counts []v1.UnevaluatedCount) {
	for _, count := range counts {
		var examples []string
		for i, d := range count.Examples {
			if examples = append(examples, d.DeviceID); i == 0 || d.Detail != count.Examples[0].Detail {
				examples[i] += " (" + d.Detail + ")"
			}
		}
		if count.Devices > len(examples) {
			examples = append(examples, "... see sluice rule show "+rule)
		}
		warn(fmt.Sprintf("%s: %s for %s: %s", rule, count.Reason, output.DevicesInWords(count.Devices), strings.Join(examples, ", ")))
	}
}

func warnOfMuted(r *v1.Rule) {
	if r.Muted == 0 {
		return
	}
	var examples []string
	for _, d := range r.MutedDevices {
		examples = append(examples, d.DeviceID+" (alert "+d.AlertID+")")
	}
	if r.Muted > len(examples) {
		examples = append(examples, "...")
	}
	warn(fmt.Sprintf("%s: muted for %s: %s; unmute with sluice alert normal --undo ID", r.Name, output.DevicesInWords(r.Muted), strings.Join(examples, ", ")))
}

func warnOfActions(rule string, done, failed uint64, latest string) {
	if failed > 0 {
		warn(fmt.Sprintf("%s: %d of %d actions failed, most recently for %s", rule, failed, done+failed, latest))
	}
}

type ruleShowCmd struct {
	connect.APIFlags
	Name   string `arg:"" help:"Name of the rule."`
	Reason string `help:"List only devices with this reason, such as no_attribute."`
	Limit  int    `help:"List at most this many devices; default: all."`
	JSON   bool   `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *ruleShowCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		rule, err := cl.Rule(ctx, c.Name)
		if err != nil {
			return err
		}
		devices, err := c.unevaluated(ctx, cl)
		if err != nil {
			return err
		}
		if c.JSON {
			return output.JSON(output.Stdout, struct {
				v1.Rule
				UnevaluatedDevices []v1.UnevaluatedDevice `json:"unevaluated_devices,omitempty"`
			}{rule, devices})
		}
		if err := printRules(rule); err != nil || len(devices) == 0 {
			return err
		}
		fmt.Fprintln(output.Stdout)
		t := output.NewTable(output.Stdout, "UNEVALUATED DEVICE", "REASON", "DETAIL")
		for _, d := range devices {
			t.Row(d.DeviceID, d.Reason, output.Printable(d.Detail))
		}
		return t.Flush()
	})
}

func (c *ruleShowCmd) unevaluated(ctx context.Context, cl *client.Client) (devices []v1.UnevaluatedDevice, err error) {
	const pageSize = 5000
	for cursor := ""; ; {
		page, err := cl.UnevaluatedDevices(ctx, c.Name, c.Reason, cursor, pageSize)
		devices, cursor = append(devices, page.Devices...), page.Next
		if c.Limit > 0 && len(devices) >= c.Limit {
			return devices[:c.Limit], err
		}
		if err != nil || cursor == "" {
			return devices, err
		}
	}
}

type ruleTestCmd struct {
	connect.APIFlags
	Condition string          `arg:"" help:"Condition, as in sluice rule set."`
	Rule      definitionFlags `embed:""`
	Test      backtestFlags   `embed:""`
}

// Help is shown with --help.
func (ruleTestCmd) Help() string {
	return `  sluice rule test 'temperature > -15' --for 10m --clear 'temperature < -17' --from 7d`
}

// Run implements kong.
func (c *ruleTestCmd) Run(ctx context.Context) (err error) {
	req := v1.RuleTestRequest{RuleDefinition: c.Rule.definition(c.Condition)}
	if req.From, req.To, err = c.Test.period(); err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error {
		result, err := cl.TestRule(ctx, req)
		if err != nil {
			return err
		}
		return c.Test.print(&result)
	})
}
