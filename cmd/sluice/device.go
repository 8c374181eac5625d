package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
)

type deviceCmd struct {
	List       deviceListCmd       `cmd:"" role:"viewer" help:"List the devices."`
	Show       deviceShowCmd       `cmd:"" role:"viewer" help:"Show one device: attributes, latest readings, open anomalies."`
	Latest     deviceLatestCmd     `cmd:"" role:"viewer" help:"Print the latest readings of many devices."`
	Attributes deviceAttributesCmd `cmd:"" help:"Read and change the attributes of a device."`
	Health     deviceHealthCmd     `cmd:"" role:"viewer" help:"Show state, groups, reporting rate, battery and signal of devices, with their trends."`

	Suspend  suspendCmd  `cmd:"" role:"operator" help:"Take devices out of service for a while: no logins, no anomalies; commands and jobs wait."`
	Retire   retireCmd   `cmd:"" role:"operator" help:"Take devices out of service for good: no logins, anomalies, commands or jobs; readings stay."`
	Activate activateCmd `cmd:"" role:"operator" help:"Put suspended, disabled or retired devices back into service."`

	Register    registerCmd          `cmd:"" role:"operator" help:"Give a device a credential: a certificate, a token or a password."`
	Import      deviceImportCmd      `cmd:"" role:"operator" help:"Register the devices of a CSV file."`
	Credentials deviceCredentialsCmd `cmd:"" role:"operator" help:"Show what devices log in with."`
	Revoke      revokeCmd            `cmd:"" role:"operator" help:"Take a credential away from a device, for good."`
	Disable     disableCmd           `cmd:"" role:"operator" help:"Let devices log in no more until they are enabled."`
	Enable      enableCmd            `cmd:"" role:"operator" help:"Let devices log in again."`
	Logins      loginsCmd            `cmd:"" role:"admin" help:"Show or change whether MQTT clients need credentials."`
	Delete      deleteCmd            `cmd:"" role:"operator" help:"Delete devices, also with everything that they have sent."`
	Deleted     deletedCmd           `cmd:"" role:"operator" help:"List the devices that were deleted with their data, and where rows are left."`
}

type deviceListCmd struct {
	apiFlag
	Where string `placeholder:"EXPRESSION" help:"Only devices that this selects: attributes.model = \"x1\" and (last_seen < -1h or anomaly)."`
	Limit int    `default:"1000" help:"Devices at most; 0: all."`
	JSON  bool   `name:"json" help:"Print JSON, one device a line."`
}

func (c *deviceListCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		t := newTable(stdout, "DEVICE", "FIRST SEEN", "LAST SEEN", ">ATTRIBUTES")
		return printTable(t, c.JSON, c.Limit, cl.Devices(ctx, c.Where), func(d *api.Device) []string {
			if d.FirstSeen == 0 { // it has nothing but credentials
				return []string{d.ID, "never", "never", "0"}
			}
			return []string{d.ID, d.FirstSeen.String(), d.LastSeen.String(), strconv.Itoa(len(d.Attributes))}
		})
	})
}

type deviceShowCmd struct {
	apiFlag
	ID   string `arg:"" help:"Device id."`
	JSON bool   `name:"json" help:"Print JSON."`
}

func (c *deviceShowCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		d, err := cl.Device(ctx, c.ID)
		if err != nil {
			return err
		}
		if c.JSON {
			return printJSON(stdout, d)
		}
		return printDevice(stdout, &d)
	})
}

func printDevice(w io.Writer, d *api.Device) error {
	fmt.Fprintf(w, "%s  first seen %s, last seen %s\n", d.ID, d.FirstSeen, d.LastSeen)
	if d.Health != nil {
		printHealth(w, d.Health)
	}
	if len(d.Attributes) > 0 {
		fmt.Fprintln(w)
		t := newTable(w, "ATTRIBUTE", "VALUE")
		for _, k := range slices.Sorted(maps.Keys(d.Attributes)) {
			t.row(k, d.Attributes[k])
		}
		if err := t.flush(); err != nil {
			return err
		}
	}
	fmt.Fprintln(w)
	item, end := listPrinter(w, "table", "", readingColumns)
	for i := range d.Latest {
		if err := item(&d.Latest[i]); err != nil {
			return err
		}
	}
	if err := end(); err != nil || len(d.Anomalies) == 0 {
		return err
	}
	fmt.Fprintln(w)
	t := anomalyTable(w)
	for i := range d.Anomalies {
		t.row(anomalyRow(&d.Anomalies[i])...)
	}
	return t.flush()
}
