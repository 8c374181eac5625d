package alertcmd

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

type normalCmd struct {
	connect.APIFlags
	Filter
	ID   []string `arg:"" optional:"" help:"Alert ids."`
	All  bool     `help:"Select all open alerts that match the filters; only anomalies of the detector, unless --kind, --rule or --source is given."`
	Undo bool     `help:"Unmute the rules of these alerts, which then alert again."`
}

// Help returns the detailed help text.
func (normalCmd) Help() string {
	return "The detector takes the present state of an anomaly for normal, which cannot be undone. A rule stays muted for the device until its condition ends; sluice rule list shows such devices."
}

// Run implements kong.
func (c *normalCmd) Run(ctx context.Context) error {
	q, err := c.query()
	if err != nil {
		return err
	}
	if c.All == (len(c.ID) > 0) || !c.All && !reflect.ValueOf(c.Filter).IsZero() {
		return errors.New("give either alert ids, or --all with optional filters")
	}
	if c.All && c.Undo {
		return errors.New("--undo needs alert ids: sluice rule list shows those of muted devices")
	}
	return c.With(func(cl *client.Client) error {
		result, err := cl.MarkAlertsNormal(ctx, q, v1.NormalRequest{IDs: c.ID, All: c.All, Undo: c.Undo})
		if err != nil {
			return err
		}
		state, problem := "marked as normal", "do not exist or closed too long ago: sluice alert list --open shows the ids"
		if c.Undo {
			state, problem = "no longer marked as normal", "do not mute a rule, or an edge agent has raised them: sluice rule list shows the muted devices"
		}
		_, err = fmt.Fprintf(output.Stdout, "alerts %s: %d\n", state, result.Alerts)
		if len(result.Unknown) > 0 {
			return fmt.Errorf("alerts %q %s", result.Unknown, problem)
		}
		return err
	})
}
