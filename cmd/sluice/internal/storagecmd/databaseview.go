package storagecmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/settingscmd"
	"github.com/sluice-iot/sluice/internal/features/views"
	"github.com/sluice-iot/sluice/telemetry"
)

type databaseDraftViewCmd struct {
	connect.APIFlags
	Name  string `arg:"" help:"Name of the SQL view."`
	Group string `xor:"devices" placeholder:"NAME" help:"Only the devices of this group."`
	Where string `xor:"devices" placeholder:"EXPRESSION" help:"Only the devices that match this selector of IDs, groups and attributes."`
}

// Help is shown with --help.
func (databaseDraftViewCmd) Help() string {
	return `The draft has a column for each sensor and attribute of the devices. Edit it, and apply it.

  sluice database draft-view pumps --group pumps > pumps.yaml
  sluice apply -f pumps.yaml`
}

// Run implements kong.
func (c *databaseDraftViewCmd) Run(ctx context.Context) error {
	if err := views.CheckName(c.Name); err != nil {
		return err
	}
	view := views.View{Devices: c.Where}
	if c.Group != "" {
		view.Devices = fmt.Sprintf("group = %q", c.Group)
	}
	return c.With(func(cl *client.Client) (err error) {
		if view.Columns, err = draftColumns(ctx, cl, view.Devices); err != nil {
			return err
		}
		if len(view.Columns) > views.ColumnsMax {
			fmt.Fprintf(output.Stderr, "warning: the draft has only the first %d of %d columns\n", views.ColumnsMax, len(view.Columns))
			view.Columns = view.Columns[:views.ColumnsMax]
		}
		if err := view.Validate(); err != nil {
			return err
		}
		return settingscmd.Print(output.Stdout, v1.SettingID{Kind: views.Kind, Name: c.Name}, view)
	})
}

func draftColumns(ctx context.Context, cl *client.Client, selector string) ([]views.Column, error) {
	var draft views.Draft
	for r, err := range progress.Counted(false, "reading sensors", cl.Latest(ctx, client.LatestQuery{Where: selector, States: true})) {
		switch {
		case err != nil:
			return nil, err
		case r.Text != nil:
			draft.AddSensor(r.Sensor, views.Text)
		case r.Quality&telemetry.QualityBool != 0:
			draft.AddSensor(r.Sensor, views.Boolean)
		default:
			draft.AddSensor(r.Sensor, views.Number)
		}
	}
	if len(draft.Columns()) == 0 {
		return nil, errors.New("no selected device has readings: check the selection with sluice device list")
	}
	for d, err := range progress.Counted(false, "reading attributes", cl.Devices(ctx, selector)) {
		if err != nil {
			return nil, err
		}
		for key := range d.Attributes {
			draft.AddAttribute(key)
		}
	}
	return draft.Columns(), nil
}
