package datacmd

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/anomaly/peers"
	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/settingscmd"
)

// PeersCmd is the command "sluice peers".
type PeersCmd struct {
	List   peersListCmd       `cmd:"" role:"viewer" default:"withargs" help:"List the comparisons and their status."`
	Set    peersSetCmd        `cmd:"" role:"operator" help:"Create or replace a comparison."`
	Show   settingscmd.Show   `cmd:"" kind:"peers" role:"viewer" help:"Print a comparison as YAML."`
	Delete settingscmd.Delete `cmd:"" kind:"peers" role:"operator" help:"Delete a comparison and close its alerts."`
}

type peersSetCmd struct {
	connect.APIFlags
	Name       string   `arg:"" help:"Name of the comparison."`
	Sensors    []string `required:"" placeholder:"NAME" help:"Sensors to compare, each by itself."`
	Group      selector `xor:"devices" help:"Compare the devices of this group; default: all devices."`
	Where      selector `xor:"devices" placeholder:"FILTER" help:"Compare the devices that match by ID, group and attributes."`
	By         []string `placeholder:"ATTRIBUTE" help:"Compare only devices with equal values of these attributes, such as site or model, or with equal groups (group)."`
	Step       string   `placeholder:"DURATION" help:"Devices are compared on their means over this time, for the last 24 steps; default: 1h."`
	Counter    bool     `help:"The sensors are counters: compare their increases."`
	MinPercent *float64 `placeholder:"PERCENT" help:"Smallest difference from the peers that is reported; default: 4."`
}

// Run implements kong.
func (c *peersSetCmd) Run(ctx context.Context) error {
	if c.Group != "" {
		c.Where = selector("group = " + strconv.Quote(string(c.Group)))
	}
	return c.With(func(cl *client.Client) error {
		err := cl.SetPeers(ctx, c.Name, v1.PeerComparison{Sensors: c.Sensors, Where: string(c.Where), By: c.By, Step: c.Step, Counter: c.Counter, MinPercent: c.MinPercent})
		if err == nil {
			fmt.Fprintf(output.Stdout, "comparison %s is set; see sluice peers list, and sluice alert list --source %s%[1]s\n", c.Name, peers.SourcePrefix)
		}
		return err
	})
}

type peersListCmd struct {
	connect.APIFlags
	JSON bool `name:"json" help:"Print one JSON object per comparison."`
}

// Run implements kong.
func (c *peersListCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		list, err := cl.Peers(ctx)
		for i := 0; c.JSON && i < len(list) && err == nil; i++ {
			err = output.JSONLine(output.Stdout, list[i])
		}
		if c.JSON || err != nil {
			return err
		}
		t := output.NewTable(output.Stdout, "NAME", "SENSORS", "WHERE", "BY", ">DEVICES", ">GROUPS", ">COMPARED", ">OPEN", "UNTIL", "NOTE")
		for _, p := range list {
			until := "starting"
			if p.Until != nil {
				until = p.Until.String()
			}
			t.Row(p.Name, strings.Join(p.Sensors, ","), cmp.Or(p.Where, "-"), cmp.Or(strings.Join(p.By, ","), "-"), output.Count(p.Devices),
				output.Count(p.Groups), output.Count(p.Compared), output.Count(p.Open), until, cmp.Or(p.LastError, p.Note, "-"))
		}
		return t.Flush()
	})
}
