package datacmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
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

// AnomaliesCmd is the command "sluice anomalies".
type AnomaliesCmd struct {
	List        anomaliesListCmd `cmd:"" role:"viewer" default:"withargs" help:"List or follow anomalies."`
	Maintenance maintenanceCmd   `cmd:"" role:"operator" help:"Start or end a maintenance window, which suppresses a device's anomalies."`
	Normal      normalCmd        `cmd:"" role:"operator" help:"Mark an anomaly as expected: close it, and accept its lasting level or events of its size."`
	Ack         ackCmd           `cmd:"" role:"operator" help:"Acknowledge anomalies, which stops their notifications until they close; prefer sluice alert ack."`
	Target      targetCmd        `cmd:"" role:"operator" help:"Show or set the target number of false alarms per device per 30 days."`
	EndAfter    endAfterCmd      `cmd:"" role:"operator" help:"Show or set the time after which a steady critical anomaly ends as not recovered."`
	Range       rangeCmd         `cmd:"" role:"operator" help:"Show or set the physical ranges of sensors; values outside them are anomalies."`
	MinChange   minChangeCmd     `cmd:"" role:"operator" help:"Show or set the smallest change of a sensor that may raise an anomaly."`
	Rule        healthRuleCmd    `cmd:"" help:"Manage alert rules in the earlier syntax; prefer sluice rule."`
}

type anomaliesListCmd struct {
	connect.APIFlags
	Device string `help:"Filter by device."`
	Source string `placeholder:"NAME" help:"Filter by the program that reported the anomaly; sluice selects the cluster's own."`
	Open   bool   `help:"Show only open anomalies."`
	From   string `placeholder:"TIME" help:"Opened at or after this time: RFC 3339, a date, or 2h for two hours ago."`
	To     string `placeholder:"TIME" help:"Opened before this time."`
	Limit  int    `default:"100" help:"Maximum number of anomalies, newest first; 0 for all."`
	Follow bool   `short:"f" help:"Stream anomalies as they open, worsen and close, until Ctrl-C."`
	JSON   bool   `name:"json" help:"Print JSON, one anomaly per line."`
}

func (c *anomaliesListCmd) Run(ctx context.Context) error {
	if c.Follow {
		return c.With(func(cl *client.Client) error { return c.follow(ctx, cl) })
	}
	q := client.ListQuery{Device: c.Device, Source: c.Source}
	if c.Open {
		q.Open = &c.Open
	}
	now := time.Now()
	var err error
	if q.From, err = flagvalue.Time("from", c.From, now); err != nil {
		return err
	}
	if q.To, err = flagvalue.Time("to", c.To, now); err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error {
		return listing.PrintTable(view.AnomalyTable(output.Stdout), c.JSON, c.Limit, cl.Anomalies(ctx, q), view.AnomalyRow)
	})
}

// follow prints events until ctx ends, which is its regular end.
func (c *anomaliesListCmd) follow(ctx context.Context, cl *client.Client) error {
	for e, err := range cl.Events(ctx, client.EventsQuery{Device: c.Device}) {
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return err
		}
		if err := c.event(output.Stdout, &e); err != nil {
			return err
		}
	}
	return nil
}

// eventLine is an event in JSON.
type eventLine struct {
	Event   v1.EventKind `json:"event"`
	Anomaly *v1.Anomaly  `json:"anomaly,omitempty"`
}

func (c *anomaliesListCmd) event(w io.Writer, e *client.Event) error {
	gap := e.Kind == v1.EventGap
	if !gap && c.Source != "" && c.Source != cmp.Or(e.Anomaly.Source, telemetry.OwnSource) {
		return nil
	}
	if c.JSON {
		line := eventLine{Event: e.Kind, Anomaly: &e.Anomaly}
		if gap {
			line.Anomaly = nil
		}
		return output.JSONLine(w, line)
	}
	var err error
	if gap {
		_, err = fmt.Fprintln(w, "events may be missing here: list them with sluice anomalies")
	} else {
		a := &e.Anomaly
		reading := cmp.Or(output.Printable(a.Detail), fmt.Sprintf("%s, expected %s to %s", view.Brief(a.Value), view.Brief(a.Low), view.Brief(a.High)))
		_, err = fmt.Fprintf(w, "%s  %-7s  %s %s  %s, severity %.0f: %s\n",
			a.Opened, e.Kind, a.DeviceID, output.Printable(a.Sensor), view.CauseOf(a), float64(a.Severity), reading)
	}
	if err != nil {
		return fmt.Errorf("write output: %w", err)
	}
	return nil
}
