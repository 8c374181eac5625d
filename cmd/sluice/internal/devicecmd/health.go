package devicecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/view"
)

type deviceHealthCmd struct {
	connect.APIFlags
	IDs   []string `arg:"" name:"id" optional:"" help:"Device ids; default: all."`
	Where string   `placeholder:"EXPRESSION" help:"Filter expression, such as group = \"lamps\" and (battery_days < 30 or rate < 6)."`
	Limit int      `default:"1000" help:"Maximum number of devices; 0 for all, the default in a pipe or file."`
	JSON  bool     `name:"json" help:"Print JSON, one device per line."`
}

// Run implements kong.
func (c *deviceHealthCmd) Run(ctx context.Context) error {
	if len(c.IDs) > 0 && c.Where != "" {
		return errors.New("specify device ids, or select devices with --where")
	}
	return c.With(func(cl *client.Client) error {
		all := cl.FleetHealth(ctx, c.Where)
		if len(c.IDs) > 0 {
			all = func(yield func(v1.DeviceHealth, error) bool) {
				for _, id := range c.IDs {
					if !yield(cl.DeviceHealth(ctx, id)) {
						return
					}
				}
			}
		}
		return listing.PrintTable(healthTable(output.Stdout), c.JSON, c.Limit, all, healthRow)
	})
}

func healthTable(w io.Writer) *output.Table {
	return output.NewTable(w, "DEVICE", "STATE", "LAST SEEN", ">RATE/H", ">BATTERY", ">A DAY", ">DAYS LEFT", ">SIGNAL", ">A DAY", "GROUPS", "REASON")
}

func healthRow(d *v1.DeviceHealth) []string {
	seen := "never"
	if d.LastSeen != nil {
		seen = d.LastSeen.String()
	}
	reason := d.Reason
	if d.Silent {
		reason = "silent"
	}
	battery, signal := gaugeCells(d.Battery), gaugeCells(d.Signal)
	return []string{d.ID, d.State, seen, roughly(d.Rate), battery[0], battery[1], battery[2], signal[0], signal[1], output.Printable(strings.Join(d.Groups, ",")), output.Printable(reason)}
}

// gaugeCells are the level, the trend and the days that are left.
func gaugeCells(g *v1.Gauge) [3]string {
	if g == nil {
		return [3]string{"-", "-", "-"}
	}
	return [3]string{view.Brief(g.Value), roughly(g.Trend), roughly(g.Days)}
}

// roughly is an estimate for the eye.
func roughly(f *v1.Float) string {
	switch {
	case f == nil:
		return "-"
	case *f >= 100 || *f <= -100:
		return strconv.FormatFloat(float64(*f), 'f', 0, 64)
	}
	return strconv.FormatFloat(float64(*f), 'g', 3, 64)
}

// printHealth is the part of sluice device show.
func printHealth(w io.Writer, h *v1.Health) {
	line := h.State
	if h.Since != nil {
		line += " since " + h.Since.String()
	}
	if h.Reason != "" {
		line += " (" + output.Printable(h.Reason) + ")"
	}
	if h.Silent {
		line += ", silent"
	}
	if h.Rate != nil {
		line += ", " + roughly(h.Rate) + " messages per hour"
	}
	for i, g := range [...]*v1.Gauge{h.Battery, h.Signal} {
		if g == nil {
			continue
		}
		line += ", " + [...]string{"battery", "signal"}[i] + " " + view.Brief(g.Value)
		switch {
		case g.Days != nil:
			line += fmt.Sprintf(" (%s per day, %s days left)", roughly(g.Trend), roughly(g.Days))
		case g.Trend != nil:
			line += fmt.Sprintf(" (%s per day)", roughly(g.Trend))
		}
	}
	fmt.Fprintln(w, line)
}
