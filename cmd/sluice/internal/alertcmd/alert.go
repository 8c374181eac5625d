package alertcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/view"
	"github.com/sluice-iot/sluice/telemetry"
)

// AlertCmd is the command "sluice alert".
type AlertCmd struct {
	List    listCmd    `cmd:"" role:"viewer" default:"withargs" help:"List open and closed alerts, or follow them."`
	Show    showCmd    `cmd:"" role:"viewer" help:"Print all fields of an alert as JSON."`
	Summary summaryCmd `cmd:"" role:"viewer" help:"Count the open alerts by severity and rule."`
	Ack     ackCmd     `cmd:"" role:"operator" help:"Acknowledge alerts, which stops their notifications until they close."`
	Normal  normalCmd  `cmd:"" role:"operator" help:"Mark alerts as normal, which closes them as not recovered."`
}

// Filter has the flags that select alerts.
type Filter struct {
	Device         string   `placeholder:"ID" help:"Filter by device."`
	Rule           string   `placeholder:"NAME" help:"Filter by rule."`
	Sensor         string   `placeholder:"NAME" help:"Filter by sensor."`
	Kind           string   `placeholder:"KIND" help:"Filter by kind: detector, rule, model, gateway or external."`
	Source         string   `placeholder:"NAME" help:"Filter by the program that reported the alert; sluice selects the cluster's own."`
	Severity       string   `placeholder:"LEVEL" help:"Minimum severity: notice, warning, critical, or a number up to 100."`
	Attribute      []string `placeholder:"KEY=VALUE" sep:"none" help:"Filter by an attribute of the device when the alert opened; repeatable."`
	Group          string   `placeholder:"NAME" help:"Filter by a group of the device when the alert opened."`
	Unacknowledged bool     `help:"Omit acknowledged alerts."`
	From           string   `placeholder:"TIME" help:"Omit alerts that closed before this time: RFC 3339, a date, or 2h for two hours ago."`
	OpenedFrom     string   `placeholder:"TIME" help:"Omit alerts that opened before this time."`
	To             string   `placeholder:"TIME" help:"Omit alerts that opened at or after this time."`
}

func (f *Filter) query() (q client.AlertQuery, err error) {
	q = client.AlertQuery{
		Device: f.Device, Rule: f.Rule, Sensor: f.Sensor, Kind: f.Kind, Severity: f.Severity, Attributes: f.Attribute, Group: f.Group,
		Source: f.Source,
	}
	if f.Unacknowledged {
		q.Acknowledged = new(false)
	}
	now := time.Now()
	if q.From, err = flagvalue.Time("from", f.From, now); err != nil {
		return q, err
	}
	if q.OpenedFrom, err = flagvalue.Time("opened-from", f.OpenedFrom, now); err != nil {
		return q, err
	}
	q.To, err = flagvalue.Time("to", f.To, now)
	return q, err
}

type listCmd struct {
	connect.APIFlags
	Filter
	Open   bool `help:"Show only open alerts, most severe first."`
	Newest bool `help:"List the newest alerts first, also with --open."`
	Follow bool `short:"f" help:"Stream alerts as they open, worsen and close, until Ctrl-C."`
	Limit  int  `default:"100" help:"Maximum number of alerts; 0 for all, the default in a pipe or file."`
	JSON   bool `name:"json" help:"Print JSON, one alert per line."`
}

// Run prints an incomplete history as far as it is known, and then fails.
func (c *listCmd) Run(ctx context.Context) error {
	if c.Follow {
		return c.follow(ctx)
	}
	q, err := c.query()
	if err != nil {
		return err
	}
	if c.Open {
		q.Open = &c.Open
		q.BySeverity = !c.Newest
	}
	if c.Limit > 0 {
		q.Page = min(c.Limit+1, v1.ReadingsLimitMax)
	}
	return c.With(func(cl *client.Client) error {
		var incomplete error
		table := output.NewTable(output.Stdout, "OPENED", "CLOSED", "SEVERITY", "DEVICE", "KIND", "NAME", "ID", "ACKNOWLEDGED", "DETAIL")
		err := listing.PrintTable(table, c.JSON, c.Limit, alerts(ctx, cl, q, &incomplete), row)
		return cmp.Or(err, incomplete)
	})
}

func alerts(ctx context.Context, cl *client.Client, q client.AlertQuery, incomplete *error) iter.Seq2[v1.Alert, error] {
	return func(yield func(v1.Alert, error) bool) {
		for cursor, more := "", true; more; more = cursor != "" {
			page, err := cl.AlertPage(ctx, q, cursor)
			if err != nil {
				yield(v1.Alert{}, err)
				return
			}
			if len(page.Warnings) > 0 {
				*incomplete = errors.New(page.Warnings[0])
			}
			for _, a := range page.Alerts {
				if !yield(a, nil) {
					return
				}
			}
			cursor = page.Next
		}
	}
}

func row(a *v1.Alert) []string {
	closed, acknowledged, name, detail := "open", "-", cmp.Or(a.Rule, a.Cause), cmp.Or(a.Detail, a.Sensor, "-")
	if a.Closed != nil {
		closed = a.Closed.Time().Format(time.RFC3339)
	}
	if a.Acknowledged != nil {
		acknowledged = a.Acknowledged.By
	}
	if a.Past {
		name += " (past)"
	}
	if a.Kind == telemetry.AlertExternal {
		name = "[" + a.Source + "] " + name
	}
	if reading := describeReading(&a.Anomaly); reading != "" {
		detail += ": " + reading
	}
	if why := a.EndReason.WithdrawalOf(a.Normal); why != "" {
		detail += " (not recovered: " + why + ")"
	}
	if !strings.Contains(detail, a.Sensor) {
		detail = a.Sensor + ": " + detail
	}
	return []string{
		a.Opened.Time().Format(time.RFC3339), closed, fmt.Sprintf("%s %.0f", a.Grade, float64(a.Severity)), a.DeviceID, string(a.Kind),
		output.Printable(name), a.ID, output.Printable(acknowledged), output.Printable(detail),
	}
}

// describeReading returns the value of an anomaly and its expected band. It is empty for a rule, whose detail has the value.
func describeReading(a *v1.Anomaly) string {
	switch {
	case a.Rule != "" || a.Sensor == "" || math.IsNaN(float64(a.Value)):
		return ""
	case a.Low < a.High:
		return fmt.Sprintf("%s, expected %s to %s", view.Brief(a.Value), view.Brief(a.Low), view.Brief(a.High))
	case !math.IsNaN(float64(a.Expected)):
		return fmt.Sprintf("%s, expected %s", view.Brief(a.Value), view.Brief(a.Expected))
	}
	return view.Brief(a.Value)
}

type showCmd struct {
	connect.APIFlags
	ID string `arg:"" help:"Alert id."`
}

// Run implements kong.
func (c *showCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		a, err := cl.Alert(ctx, c.ID)
		if err != nil {
			return err
		}
		return output.JSONLine(output.Stdout, a)
	})
}

type summaryCmd struct {
	connect.APIFlags
	Filter
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *summaryCmd) Run(ctx context.Context) error {
	q, err := c.query()
	if err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error {
		s, err := cl.AlertSummary(ctx, q)
		if err != nil {
			return err
		}
		if c.JSON {
			return output.JSONLine(output.Stdout, s)
		}
		_, err = fmt.Fprintf(output.Stdout, "open          %d\ndevices       %d\nacknowledged  %d\nby severity   %s\nby rule       %s\n",
			s.Open, s.Devices, s.Acknowledged, describeCounts(s.Grades), describeCounts(s.Rules))
		return err
	})
}

func describeCounts(counts map[string]int) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprint(name, " ", counts[name]))
	}
	return cmp.Or(strings.Join(parts, ", "), "-")
}

type ackCmd struct {
	connect.APIFlags
	Filter
	ID   []string `arg:"" optional:"" help:"Alert ids."`
	All  bool     `help:"Select all open alerts that match the filters."`
	Undo bool     `help:"Withdraw the acknowledgements."`
}

// Run implements kong.
func (c *ackCmd) Run(ctx context.Context) error {
	q, err := c.query()
	if err != nil {
		return err
	}
	if c.All == (len(c.ID) > 0) || !c.All && !reflect.ValueOf(c.Filter).IsZero() {
		return errors.New("give either alert ids, or --all with optional filters")
	}
	return c.With(func(cl *client.Client) error {
		result, err := cl.AcknowledgeAlerts(ctx, q, v1.AcknowledgeRequest{IDs: c.ID, All: c.All, Undo: c.Undo})
		if err != nil {
			return err
		}
		state := "acknowledged"
		if c.Undo {
			state = "no longer acknowledged"
		}
		_, err = fmt.Fprintf(output.Stdout, "alerts %s: %d\n", state, result.Alerts)
		if !c.Undo {
			nameAcknowledgers(ctx, cl, c.ID)
		}
		if len(result.Unknown) > 0 {
			return fmt.Errorf("alerts %q do not exist or closed too long ago: sluice alert list --open shows the ids", result.Unknown)
		}
		return err
	})
}

// nameAcknowledgers prints the users who have acknowledged the first few alerts, because another user may have been first.
// An alert that cannot be read is skipped.
func nameAcknowledgers(ctx context.Context, cl *client.Client, ids []string) {
	for _, id := range ids[:min(len(ids), output.NamedMax)] {
		if a, err := cl.Alert(ctx, id); err == nil && a.Acknowledged != nil {
			ack := a.Acknowledged
			fmt.Fprintf(output.Stderr, "%s acknowledged by %s at %s\n", id, output.Printable(ack.By), ack.Time.Time().Format(time.RFC3339))
		}
	}
}
