package dashboardcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

type addCmd struct {
	connect.APIFlags
	Name  string `arg:"" help:"Name of the dashboard."`
	Title string `help:"Title of the panel; default: its sensors or expression."`

	Sensor []string `sep:"none" placeholder:"NAME" help:"Sensor to show; may be repeated."`
	Device []string `placeholder:"ID" help:"Devices to show; default: all."`
	Where  string   `placeholder:"EXPRESSION" help:"Select devices by filter instead of by id."`
	PromQL string   `name:"promql" placeholder:"EXPRESSION" help:"Show a PromQL expression instead of sensors."`
	Period string   `placeholder:"DURATION" help:"Length of the time range; default: 1h."`
	Agg    string   `placeholder:"LIST" help:"Aggregates, as for sluice query; default: avg."`
	Step   string   `help:"Length of a bucket, such as 1h or 1d."`
	TZ     string   `name:"tz" placeholder:"ZONE" help:"Time zone of the buckets; default: UTC."`
	By     []string `placeholder:"ATTRIBUTE" help:"Group the devices by these attributes."`

	Type          string   `enum:"lines,bars,value,table,timeline" default:"lines" help:"One of ${enum}."`
	Unit          string   `help:"Shown after the numbers."`
	Width         string   `help:"One of quarter, third, half and full."`
	Height        string   `help:"Either small or large."`
	RightAxis     []string `sep:"none" placeholder:"NAME" help:"Sensor or series to draw on a second axis; may be repeated."`
	RightUnit     string   `placeholder:"UNIT" help:"Unit of the second axis."`
	WarningAbove  *float64 `placeholder:"NUMBER" help:"Mark higher values in yellow."`
	CriticalAbove *float64 `placeholder:"NUMBER" help:"Mark higher values in red."`
	WarningBelow  *float64 `placeholder:"NUMBER" help:"Mark lower values in yellow."`
	CriticalBelow *float64 `placeholder:"NUMBER" help:"Mark lower values in red."`
}

// Run implements kong.
func (c *addCmd) Run(ctx context.Context) error {
	if len(c.Sensor) == 0 && c.PromQL == "" {
		return errors.New("specify --sensor or --promql: sluice sensor list shows the sensors")
	}
	return c.With(func(cl *client.Client) error {
		d, err := cl.Dashboard(ctx, c.Name)
		if err != nil && !errors.Is(err, v1.ErrNotFound) {
			return err
		}
		d.Panels = append(d.Panels, c.panel())
		_, err = cl.PutDashboard(ctx, c.Name, v1.DashboardRequest{Revision: &d.Revision, Panels: d.Panels, Variables: d.Variables})
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(output.Stdout, "panel %d added: %s\n", len(d.Panels), address(c.API, c.Name, nil))
		return err
	})
}

func (c *addCmd) panel() v1.Panel {
	subject := strings.Fields(cmp.Or(c.PromQL, strings.Join(c.Sensor, ", ")))
	p := v1.Panel{
		Title:   cmp.Or(c.Title, fmt.Sprintf("%.100s", strings.Join(subject, " "))),
		PromQL:  c.PromQL,
		Sensors: c.Sensor, Devices: c.Device, Where: c.Where,
		Period: c.Period, Agg: c.Agg, Step: c.Step, TZ: c.TZ, By: c.By,
		Unit: c.Unit, Width: c.Width, Height: c.Height,
		RightAxis: c.RightAxis, RightUnit: c.RightUnit,
		Thresholds: v1.PanelThresholds{
			WarningAbove: c.WarningAbove, CriticalAbove: c.CriticalAbove,
			WarningBelow: c.WarningBelow, CriticalBelow: c.CriticalBelow,
		},
	}
	if c.Type != "lines" {
		p.Type = v1.PanelType(c.Type)
	}
	return p
}
