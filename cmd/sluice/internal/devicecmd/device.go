package devicecmd

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/view"
)

// DeviceCmd is the command "sluice device".
type DeviceCmd struct {
	List       deviceListCmd       `cmd:"" role:"viewer" help:"List the devices."`
	Show       deviceShowCmd       `cmd:"" role:"viewer" help:"Show one device: attributes, latest readings, open anomalies."`
	Latest     deviceLatestCmd     `cmd:"" role:"viewer" help:"Print the latest readings of many devices."`
	Timeline   timelineCmd         `cmd:"" role:"viewer" help:"Print the states of a sensor over time, such as RUN, FAULT, RUN."`
	Attributes deviceAttributesCmd `cmd:"" help:"Read and change the attributes of a device."`
	Health     deviceHealthCmd     `cmd:"" role:"viewer" help:"Show state, groups, reporting rate, battery and signal of devices, with their trends."`

	Suspend  suspendCmd  `cmd:"" role:"operator" instead:"disable" help:"Suspend devices: block logins, suppress anomalies, and hold commands and jobs."`
	Retire   retireCmd   `cmd:"" role:"operator" help:"Retire devices: no logins, anomalies, commands or jobs. Readings are kept."`
	Activate activateCmd `cmd:"" role:"operator" instead:"enable" help:"Put suspended or retired devices back into service."`

	Register    registerCmd          `cmd:"" role:"operator" instead:"add,create,new" help:"Add a device or a credential: a token, certificate or password."`
	Connect     connectCmd           `cmd:"" role:"viewer" help:"Show the address, CA and topic for a device, with examples to paste."`
	Import      deviceImportCmd      `cmd:"" role:"operator" help:"Register devices from a CSV file, or the users of Mosquitto or EMQX."`
	Credentials deviceCredentialsCmd `cmd:"" role:"operator" help:"List device credentials."`
	Revoke      revokeCmd            `cmd:"" role:"operator" help:"Permanently revoke a device credential."`
	Logins      loginsCmd            `cmd:"" role:"admin" help:"Show or change whether MQTT clients must authenticate."`
	Delete      deleteCmd            `cmd:"" role:"operator" help:"Delete devices, optionally with all their data."`
	Deleted     deletedCmd           `cmd:"" role:"operator" help:"List devices deleted with their data, and the stores that still hold their rows."`

	DeleteReadings deleteReadingsCmd `cmd:"" role:"operator" help:"Permanently delete the readings of one sensor in a time range."`
}

type deviceListCmd struct {
	connect.APIFlags
	Where string `placeholder:"EXPRESSION" help:"Filter expression, such as attributes.model = \"x1\" and (last_seen < -1h or anomaly)."`
	Limit int    `default:"1000" help:"Maximum number of devices; 0 for all, the default in a pipe or file."`
	JSON  bool   `name:"json" help:"Print JSON, one device per line."`
}

func (c *deviceListCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		t := output.NewTable(output.Stdout, "DEVICE", "FIRST SEEN", "LAST SEEN", ">ATTRIBUTES")
		return listing.PrintTable(t, c.JSON, c.Limit, cl.Devices(ctx, c.Where), func(d *v1.Device) []string {
			if d.FirstSeen == 0 { // it has nothing but credentials
				return []string{d.ID, "never", "never", "0"}
			}
			return []string{d.ID, d.FirstSeen.String(), d.LastSeen.String(), strconv.Itoa(len(d.Attributes))}
		})
	})
}

type deviceShowCmd struct {
	connect.APIFlags
	ID   string `arg:"" help:"Device id."`
	JSON bool   `name:"json" help:"Print JSON."`
}

func (c *deviceShowCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		d, err := cl.Device(ctx, c.ID)
		if err != nil {
			return err
		}
		if c.JSON {
			return output.JSON(output.Stdout, d)
		}
		return printDevice(output.Stdout, &d)
	})
}

func printDevice(w io.Writer, d *v1.Device) error {
	fmt.Fprintf(w, "%s  first seen %s, last seen %s\n", d.ID, d.FirstSeen, d.LastSeen)
	if d.Health != nil {
		printHealth(w, d.Health)
	}
	if len(d.Attributes) > 0 {
		fmt.Fprintln(w)
		t := output.NewTable(w, "ATTRIBUTE", "VALUE")
		for _, k := range slices.Sorted(maps.Keys(d.Attributes)) {
			t.Row(k, d.Attributes[k])
		}
		if err := t.Flush(); err != nil {
			return err
		}
	}
	fmt.Fprintln(w)
	item, end := listing.Printer(w, "table", "", view.ReadingColumns)
	for _, r := range d.AllLatest() {
		if err := item(&r); err != nil {
			return err
		}
	}
	if err := end(); err != nil {
		return err
	}
	if len(d.Anomalies) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	t := view.AnomalyTable(w)
	for i := range d.Anomalies {
		t.Row(view.AnomalyRow(&d.Anomalies[i])...)
	}
	return t.Flush()
}
