package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
)

type deviceHealthCmd struct {
	apiFlag
	IDs   []string `arg:"" name:"id" optional:"" help:"Device ids; default: all."`
	Where string   `placeholder:"EXPRESSION" help:"Only devices that this selects: group = \"lamps\" and (battery_days < 30 or rate < 6)."`
	Limit int      `default:"1000" help:"Devices at most; 0: all."`
	JSON  bool     `name:"json" help:"Print JSON, one device a line."`
}

// Run implements kong.
func (c *deviceHealthCmd) Run(ctx context.Context) error {
	if len(c.IDs) > 0 && c.Where != "" {
		return errors.New("name devices, or select them with --where")
	}
	return c.with(func(cl *client.Client) error {
		all := cl.FleetHealth(ctx, c.Where)
		if len(c.IDs) > 0 {
			all = func(yield func(api.DeviceHealth, error) bool) {
				for _, id := range c.IDs {
					if !yield(cl.DeviceHealth(ctx, id)) {
						return
					}
				}
			}
		}
		return printTable(healthTable(stdout), c.JSON, c.Limit, all, healthRow)
	})
}

func healthTable(w io.Writer) *table {
	return newTable(w, "DEVICE", "STATE", "LAST SEEN", ">RATE/H", ">BATTERY", ">A DAY", ">DAYS LEFT", ">SIGNAL", ">A DAY", "GROUPS", "REASON")
}

func healthRow(d *api.DeviceHealth) []string {
	seen := "never"
	if d.LastSeen != nil {
		seen = d.LastSeen.String()
	}
	battery, signal := gaugeCells(d.Battery), gaugeCells(d.Signal)
	return []string{d.ID, d.State, seen, roughly(d.Rate), battery[0], battery[1], battery[2], signal[0], signal[1], printable(strings.Join(d.Groups, ",")), printable(d.Reason)}
}

// gaugeCells are the level, the trend and the days that are left.
func gaugeCells(g *api.Gauge) [3]string {
	if g == nil {
		return [3]string{"-", "-", "-"}
	}
	return [3]string{brief(g.Value), roughly(g.Trend), roughly(g.Days)}
}

// roughly is an estimate for the eye.
func roughly(f *api.Float) string {
	switch {
	case f == nil:
		return "-"
	case *f >= 100 || *f <= -100:
		return strconv.FormatFloat(float64(*f), 'f', 0, 64)
	}
	return strconv.FormatFloat(float64(*f), 'g', 3, 64)
}

// printHealth is the part of sluice device show.
func printHealth(w io.Writer, h *api.Health) {
	line := h.State
	if h.Since != nil {
		line += " since " + h.Since.String()
	}
	if h.Reason != "" {
		line += " (" + printable(h.Reason) + ")"
	}
	if h.Rate != nil {
		line += ", " + roughly(h.Rate) + " messages an hour"
	}
	for i, g := range [...]*api.Gauge{h.Battery, h.Signal} {
		if g == nil {
			continue
		}
		line += ", " + [...]string{"battery", "signal"}[i] + " " + brief(g.Value)
		switch {
		case g.Days != nil:
			line += fmt.Sprintf(" (%s a day, %s days left)", roughly(g.Trend), roughly(g.Days))
		case g.Trend != nil:
			line += fmt.Sprintf(" (%s a day)", roughly(g.Trend))
		}
	}
	fmt.Fprintln(w, line)
}

type healthRuleCmd struct {
	List   healthRuleListCmd   `cmd:"" role:"viewer" help:"List the rules, and for how many devices each is raised."`
	Set    healthRuleSetCmd    `cmd:"" role:"operator" help:"Raise an anomaly for every active device that an expression selects."`
	Remove healthRuleRemoveCmd `cmd:"" role:"operator" help:"Remove a rule; its anomalies close."`
}

type healthRuleListCmd struct {
	apiFlag
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *healthRuleListCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		rules, err := cl.HealthRules(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			return printJSON(stdout, api.HealthRuleList{Rules: rules})
		}
		t := newTable(stdout, "RULE", ">SEVERITY", "CLEARS AFTER", ">RAISED", "WHERE")
		for _, r := range rules {
			t.row(r.Name, brief(api.Float(r.Severity)), r.ClearAfter, strconv.Itoa(r.Raised), printable(r.Where))
			if r.Full {
				fmt.Fprintf(stderr, "%s has as many anomalies as it may in some shard: sluice device health --where lists all its devices\n", r.Name)
			}
		}
		return t.flush()
	})
}

type healthRuleSetCmd struct {
	apiFlag
	Name       string  `arg:"" help:"Name of the rule; its anomalies have the cause \"health: NAME\"."`
	Where      string  `arg:"" name:"expression" help:"As for sluice device health --where."`
	Severity   float64 `default:"60" help:"Of its anomalies, 1 to 100."`
	ClearAfter string  `default:"1m" placeholder:"DURATION" help:"For how long the expression must not hold before the anomaly closes; default: 1m."`
}

// Help is shown with --help.
func (healthRuleSetCmd) Help() string {
	return `  sluice anomalies rule set low-battery 'battery < 20 or battery_days < 14'
  sluice anomalies rule set weak-signal 'signal < -100 or signal_trend < -3' --clear-after 1h
  sluice anomalies rule set slow 'group = "meters" and rate < 2'
  sluice anomalies rule set away 'last_seen < -24h' --severity 80`
}

// Run implements kong.
func (c *healthRuleSetCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		if err := cl.PutHealthRule(ctx, c.Name, api.HealthRuleRequest{Where: c.Where, Severity: c.Severity, ClearAfter: c.ClearAfter}); err != nil {
			return err
		}
		fmt.Fprintf(stdout, "rule %s is in force: sluice anomalies list shows what it raises\n", c.Name)
		return nil
	})
}

type healthRuleRemoveCmd struct {
	apiFlag
	Name string `arg:"" help:"Name of the rule."`
}

// Run implements kong.
func (c *healthRuleRemoveCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		if err := cl.RemoveHealthRule(ctx, c.Name); err != nil {
			return err
		}
		fmt.Fprintf(stdout, "rule %s is removed\n", c.Name)
		return nil
	})
}
