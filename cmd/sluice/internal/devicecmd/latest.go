package devicecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/view"
	"github.com/sluice-iot/sluice/telemetry"
)

type deviceLatestCmd struct {
	connect.APIFlags
	IDs     []string `arg:"" optional:"" name:"id" help:"Device ids; default: all devices."`
	Where   string   `placeholder:"EXPRESSION" help:"Select devices by filter instead of by id, such as attributes.model = \"x1\"."`
	Sensor  []string `sep:"none" placeholder:"NAME" help:"Only this sensor; may be repeated."`
	Limit   int      `default:"1000" help:"Maximum number of readings; 0 for all, the default in a pipe or file."`
	Include string   `placeholder:"text" help:"Also print text states in JSON and CSV. Tables always show them."`
	listing.FormatFlag

	include   telemetry.Quality
	textNoted bool
}

func (c *deviceLatestCmd) Run(ctx context.Context) error {
	if len(c.IDs) > 0 && c.Where != "" {
		return flagvalue.ErrSelection
	}
	if c.Limit < 0 {
		return errors.New("--limit must not be negative: use 0 for all readings")
	}
	var err error
	if c.include, err = v1.ParseInclude(c.Include, telemetry.QualityText); err != nil {
		return err
	}
	return listing.BufferedAs(c.Selected(), func(w io.Writer) error {
		return c.With(func(cl *client.Client) error { return c.print(ctx, cl, w) })
	})
}

// print ends what it has begun to print before it reports devices that are not known.
func (c *deviceLatestCmd) print(ctx context.Context, cl *client.Client, w io.Writer) error {
	item, end := listing.Printer(w, c.Selected(), "readings", view.DeviceColumnsWith(c.include))
	q := client.LatestQuery{Devices: c.IDs, Where: c.Where, Sensors: c.Sensor, States: true}
	if c.Limit > 0 {
		q.Page = min(c.Limit+1, listing.PageMax) // a device has a reading at least, as a rule
	}
	n, last := 0, ""
	without := map[string]bool{} // of the ids
	for _, id := range c.IDs {
		without[id] = true
	}
	for r, err := range cl.Latest(ctx, q) {
		var unknown *client.UnknownDevicesError
		if errors.As(err, &unknown) {
			for _, id := range unknown.Devices {
				delete(without, id)
			}
			c.silent(ctx, cl, without, n)
			if n > 0 {
				err = errors.Join(end(), err)
			}
			return err
		}
		if err != nil {
			return err
		}
		if r.DeviceID != last {
			last = r.DeviceID
			delete(without, last)
		}
		if !c.shows(&r) {
			continue
		}
		if n++; c.Limit > 0 && n > c.Limit {
			fmt.Fprintln(output.Stderr, "output truncated: --limit 0 shows all")
			return end()
		}
		if err := item(&r); err != nil {
			return err
		}
	}
	if err := end(); err != nil {
		return err
	}
	c.silent(ctx, cl, without, n)
	return nil
}

// shows reports whether a reading is printed. It explains the first omitted text state.
func (c *deviceLatestCmd) shows(r *v1.DeviceReading) bool {
	shown := r.Text == nil || c.include != 0 || c.Selected() == "table"
	if !shown && !c.textNoted {
		c.textNoted = true
		fmt.Fprintf(output.Stderr, "text states, such as %q of %s, are omitted: use --include text\n", r.Sensor, r.DeviceID)
	}
	return shown
}

// silentMax is how many devices without readings are described one by one.
const silentMax = 10

// silent names known devices without a reading, with the sensors that they have.
func (c *deviceLatestCmd) silent(ctx context.Context, cl *client.Client, without map[string]bool, found int) {
	what := "no readings"
	for i, name := range c.Sensor {
		if i > 0 {
			what += fmt.Sprintf(" or %q", name)
		} else if name != "" {
			what = fmt.Sprintf("no sensor %q", name)
		}
	}
	ids := slices.Sorted(maps.Keys(without))
	if found == 0 && len(c.IDs) == 0 && !c.textNoted {
		fmt.Fprintf(output.Stderr, "%s on any selected device\n", what)
	}
	for i, id := range ids {
		if i == silentMax {
			fmt.Fprintf(output.Stderr, "%d other devices also have %s\n", len(ids)-i, what)
			return
		}
		has := ""
		if d, err := cl.Device(ctx, id); err == nil && len(d.Latest)+len(d.States) > 0 {
			has = "; it has " + view.Sensors(&d)
		}
		fmt.Fprintf(output.Stderr, "device %s has %s%s\n", id, what, has)
	}
}
