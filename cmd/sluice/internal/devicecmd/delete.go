package devicecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
)

type deleteCmd struct {
	connect.APIFlags
	IDs     []string `arg:"" name:"id" optional:"" help:"Device ids."`
	Where   string   `placeholder:"EXPRESSION" help:"Delete the devices matching this filter, as in sluice device list; requires --confirm."`
	Data    bool     `help:"Also permanently delete all data that the devices have sent; requires --confirm."`
	Confirm bool     `help:"Confirm the deletion. Otherwise --where and --data only list the affected devices."`
}

// Help is shown with --help.
func (deleteCmd) Help() string {
	return `Deleting a device removes its credentials and session, and removes it from all lists. With --data,
its readings, anomalies, attributes and quarantined messages disappear from queries immediately
and are purged from the store, the log and snapshots in the background; sluice device deleted shows
where data remains. Archived copies are deleted only with store.local_retention.

A device that keeps publishing without credentials reappears as a new device.

  sluice device delete pump-7
  sluice device delete --where 'attributes.customer = "c12"' --data --confirm`
}

// deletesAtOnce is how many deletions wait for their shards at a time.
const deletesAtOnce = 32

// Run implements kong.
func (c *deleteCmd) Run(ctx context.Context) error {
	if (len(c.IDs) > 0) == (c.Where != "") {
		return errors.New("specify device ids, or select devices with --where")
	}
	return c.With(func(cl *client.Client) error {
		ids := slices.Compact(slices.Sorted(slices.Values(c.IDs)))
		if c.Where != "" {
			for d, err := range progress.Counted(false, "selecting devices", cl.Devices(ctx, c.Where)) {
				if err != nil {
					return err
				}
				ids = append(ids, d.ID)
			}
		}
		if len(ids) == 0 {
			fmt.Fprintln(output.Stdout, "no devices match")
			return nil
		}
		if c.Data {
			warnOfDatabaseObjects(ctx, cl)
		}
		if !c.Confirm && (c.Data || c.Where != "") {
			for _, id := range ids[:min(len(ids), output.NamedMax)] {
				fmt.Fprintln(output.Stdout, output.Printable(id))
			}
			if len(ids) > output.NamedMax {
				fmt.Fprintln(output.Stdout, "...")
			}
			fmt.Fprintln(output.Stdout, len(ids), "devices would be deleted: add --confirm to proceed")
			return nil
		}
		return c.delete(ctx, cl, ids)
	})
}

func (c *deleteCmd) delete(ctx context.Context, cl *client.Client, ids []string) error {
	do, done := cl.DeleteDevice, "deleted; its readings are kept"
	if c.Data {
		do, done = cl.DeleteDeviceData, "deleted with its data"
	}
	p := progress.Start(false, "deleting devices")
	var deleted atomic.Int64
	var g errgroup.Group
	g.SetLimit(deletesAtOnce)
	for _, id := range ids {
		g.Go(func() error {
			if err := do(ctx, id); err != nil {
				return fmt.Errorf("%s: %w", id, err)
			}
			p.Printf("%s %s\n", id, done)
			n := deleted.Add(1)
			p.Set(n, int64(len(ids)), output.Count(n)+" of "+output.Count(len(ids)))
			return nil
		})
	}
	err := g.Wait()
	p.Stop()
	if err == nil && c.Data {
		fmt.Fprintln(output.Stdout, "the data no longer appears in queries; sluice device deleted shows where it remains")
	}
	return err
}

type deletedCmd struct {
	connect.APIFlags
	ID    string `arg:"" optional:"" help:"Device id; default: all."`
	Limit int    `default:"1000" help:"Maximum number of devices; 0 for all, the default in a pipe or file."`
	JSON  bool   `name:"json" help:"Print JSON, one device per line."`
}

// Help is shown with --help.
func (deletedCmd) Help() string {
	return `Restoring a cluster from a backup brings back devices deleted since that backup. Save this list
regularly alongside your backups, so that you can delete them again:

  sluice device deleted --limit 0 --json > deleted.ndjson
  jq -r 'select(.deleted > "2026-03-01T02:00:00Z") | .device_id' deleted.ndjson |
    xargs -r sluice device delete --data --confirm --`
}

// Run implements kong.
func (c *deletedCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		t := output.NewTable(output.Stdout, "DEVICE", "DELETED", "DATA LEFT IN")
		return listing.PrintTable(t, c.JSON, c.Limit, cl.Deletions(ctx, c.ID), func(d *v1.Deletion) []string {
			left := "nothing"
			if places := slices.Concat(d.Left, d.Copies); len(places) > 0 {
				left = strings.Join(places, ", ")
			}
			return []string{d.Device, d.Deleted.String(), output.Printable(left)}
		})
	})
}
