package dashboardcmd

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/settingscmd"
)

// Cmd is the command "sluice dashboard".
type Cmd struct {
	Add    addCmd             `cmd:"" role:"operator" help:"Add a panel to a dashboard, which is created if necessary."`
	List   listCmd            `cmd:"" role:"viewer" help:"List the dashboards with their addresses."`
	Link   linkCmd            `cmd:"" role:"viewer" help:"Print the address of a dashboard for a time range."`
	Show   settingscmd.Show   `cmd:"" kind:"dashboard" role:"viewer" help:"Print a dashboard as YAML for sluice apply."`
	Delete settingscmd.Delete `cmd:"" kind:"dashboard" role:"operator" help:"Delete dashboards."`
}

// Help is shown with --help.
func (Cmd) Help() string {
	return `The web console shows dashboards. To change or remove panels, edit the output of show and pass it to sluice apply.

  sluice dashboard add plant --sensor temperature --period 24h --critical-above -15
  sluice dashboard link plant --from 2026-01-23T14:00:00Z --to 2026-01-23T16:00:00Z`
}

type listCmd struct {
	connect.APIFlags
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *listCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		all, err := cl.Dashboards(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			return output.JSON(output.Stdout, all)
		}
		if len(all) == 0 {
			fmt.Fprintln(output.Stderr, "no dashboards: create one with sluice dashboard add")
			return nil
		}
		t := output.NewTable(output.Stdout, "DASHBOARD", ">PANELS", "VARIABLES", "ADDRESS")
		for _, d := range all {
			variables := output.Printable(strings.Join(d.Variables, ", "))
			t.Row(output.Printable(d.Name), strconv.Itoa(len(d.Panels)), variables, address(c.API, d.Name, nil))
		}
		return t.Flush()
	})
}
