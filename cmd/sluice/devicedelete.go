package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
)

type deleteCmd struct {
	apiFlag
	IDs     []string `arg:"" name:"id" optional:"" help:"Device ids."`
	Where   string   `placeholder:"EXPRESSION" help:"Devices that this selects, as in sluice device list; needs --confirm."`
	Data    bool     `help:"Delete everything that the devices have sent, too, for good; needs --confirm."`
	Confirm bool     `help:"Do it. Otherwise only say which devices it would be."`
}

// Help is shown with --help.
func (deleteCmd) Help() string {
	return `A deleted device loses its credentials, its session and its place in all lists. With --data,
its readings, anomalies, attributes and quarantined messages are in no answer any more, and
leave files and database as soon as these have followed: sluice device deleted shows where
rows are left. Copies in an archive stay.

A device without credentials that goes on sending comes back as a new one.

  sluice device delete pump-7
  sluice device delete --where 'attributes.customer = "c12"' --data --confirm`
}

// deletesAtOnce is how many deletions wait for their shards at a time.
const deletesAtOnce = 32

// Run implements kong.
func (c *deleteCmd) Run(ctx context.Context) error {
	if (len(c.IDs) > 0) == (c.Where != "") {
		return errors.New("name devices, or select them with --where")
	}
	return c.with(func(cl *client.Client) error {
		ids := slices.Compact(slices.Sorted(slices.Values(c.IDs)))
		if c.Where != "" {
			for d, err := range counted(false, "selecting devices", cl.Devices(ctx, c.Where)) {
				if err != nil {
					return err
				}
				ids = append(ids, d.ID)
			}
		}
		if len(ids) == 0 {
			fmt.Fprintln(stdout, "no device is like that")
			return nil
		}
		if !c.Confirm && (c.Data || c.Where != "") {
			for _, id := range ids[:min(len(ids), namedMax)] {
				fmt.Fprintln(stdout, printable(id))
			}
			if len(ids) > namedMax {
				fmt.Fprintln(stdout, "...")
			}
			fmt.Fprintln(stdout, len(ids), "devices would be deleted: --confirm does it")
			return nil
		}
		return c.delete(ctx, cl, ids)
	})
}

func (c *deleteCmd) delete(ctx context.Context, cl *client.Client, ids []string) error {
	do, done := cl.DeleteDevice, "is deleted; its readings stay"
	if c.Data {
		do, done = cl.DeleteDeviceData, "is deleted with its data"
	}
	p := startProgress(false, "deleting devices")
	var deleted atomic.Int64
	var g errgroup.Group
	g.SetLimit(deletesAtOnce)
	for _, id := range ids {
		g.Go(func() error {
			if err := do(ctx, id); err != nil {
				return fmt.Errorf("%s: %w", id, err)
			}
			p.printf("%s %s\n", id, done)
			n := deleted.Add(1)
			p.set(n, int64(len(ids)), count(n)+" of "+count(len(ids)))
			return nil
		})
	}
	err := g.Wait()
	p.stop()
	if err == nil && c.Data {
		fmt.Fprintln(stdout, "no answer has it any more; sluice device deleted shows where rows are left")
	}
	return err
}

type deletedCmd struct {
	apiFlag
	ID    string `arg:"" optional:"" help:"Device id; default: all."`
	Limit int    `default:"1000" help:"Devices at most; 0: all."`
	JSON  bool   `name:"json" help:"Print JSON, one device a line."`
}

// Help is shown with --help.
func (deletedCmd) Help() string {
	return `After a restore of a whole cluster from a backup, devices have to be deleted again that were deleted
since the backup was made. So save this list often, where the backups are:

  sluice device deleted --limit 0 --json > deleted.ndjson
  jq -r 'select(.deleted > "2026-03-01T02:00:00Z") | .device_id' deleted.ndjson |
    xargs -r sluice device delete --data --confirm --`
}

// Run implements kong.
func (c *deletedCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		t := newTable(stdout, "DEVICE", "DELETED", "ROWS LEFT IN")
		return printTable(t, c.JSON, c.Limit, cl.Deletions(ctx, c.ID), func(d *api.Deletion) []string {
			left := "nothing"
			if len(d.Left) > 0 {
				left = strings.Join(d.Left, ", ")
			}
			return []string{d.Device, d.Deleted.String(), printable(left)}
		})
	})
}
