package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/api/client"
)

var errSelection = errors.New(`ids and --where exclude each other: write --where 'id in ("a", "b") and ...'`)

type deviceLatestCmd struct {
	apiFlag
	IDs    []string `arg:"" optional:"" name:"id" help:"Device ids; all devices when left out."`
	Where  string   `placeholder:"EXPRESSION" help:"In place of ids: devices that this selects, attributes.model = \"x1\" for example."`
	Sensor string   `help:"Only this sensor."`
	Limit  int      `default:"1000" help:"Readings at most; 0: all."`
	formatFlag
}

func (c *deviceLatestCmd) Run(ctx context.Context) error {
	if len(c.IDs) > 0 && c.Where != "" {
		return errSelection
	}
	if c.Limit < 0 {
		return errors.New("limit is negative: use 0 for all readings")
	}
	return bufferedAs(c.format(), func(w io.Writer) error {
		return c.with(func(cl *client.Client) error { return c.print(ctx, cl, w) })
	})
}

// print ends what it has begun to print before it reports devices that are not known.
func (c *deviceLatestCmd) print(ctx context.Context, cl *client.Client, w io.Writer) error {
	item, end := listPrinter(w, c.format(), "readings", deviceReadingColumns)
	q := client.LatestQuery{Devices: c.IDs, Where: c.Where, Sensor: c.Sensor}
	if c.Limit > 0 {
		q.Page = min(c.Limit+1, pageMax) // a device has a reading at least, as a rule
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
		if n++; c.Limit > 0 && n > c.Limit {
			fmt.Fprintln(stderr, "there are more: --limit 0 shows all")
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

// silentMax is how many devices without readings are described one by one.
const silentMax = 10

// silent names known devices without a reading, with the sensors that they have.
func (c *deviceLatestCmd) silent(ctx context.Context, cl *client.Client, without map[string]bool, found int) {
	what := "no readings"
	if c.Sensor != "" {
		what = fmt.Sprintf("no sensor %q", c.Sensor)
	}
	ids := slices.Sorted(maps.Keys(without))
	if found == 0 && len(c.IDs) == 0 {
		fmt.Fprintf(stderr, "%s on any device that was asked for\n", what)
	}
	for i, id := range ids {
		if i == silentMax {
			fmt.Fprintf(stderr, "%d other devices have %s, too\n", len(ids)-i, what)
			return
		}
		has := ""
		if d, err := cl.Device(ctx, id); err == nil && len(d.Latest) > 0 {
			for k := range d.Latest {
				has += ", " + d.Latest[k].Sensor
			}
			has = "; it has " + has[2:]
		}
		fmt.Fprintf(stderr, "device %s has %s%s\n", id, what, has)
	}
}
