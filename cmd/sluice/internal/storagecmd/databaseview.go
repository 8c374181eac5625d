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
	"github.com/sluice-iot/sluice/internal/features/tables"
	"github.com/sluice-iot/sluice/internal/features/views"
	"github.com/sluice-iot/sluice/telemetry"
)

// draftFlags select the devices of a draft.
type draftFlags struct {
	connect.APIFlags
	Group string `xor:"devices" placeholder:"NAME" help:"Only the devices of this group."`
	Where string `xor:"devices" placeholder:"EXPRESSION" help:"Only the devices that match this selector of IDs, groups and attributes."`
}

type databaseDraftViewCmd struct {
	Name string `arg:"" help:"Name of the SQL view."`
	draftFlags
}

type databaseDraftTableCmd struct {
	Name string `arg:"" help:"Name of the table."`
	draftFlags
}

// Help is shown with --help.
func (databaseDraftTableCmd) Help() string {
	return `The draft has a column for each sensor and attribute of the devices, and reads its URL from TABLE_URL.
  sluice database draft-table pumps --group pumps > pumps.yaml
  TABLE_URL=postgres://sluice@db.example.com/plant sluice apply -f pumps.yaml`
}

// Run implements kong.
func (c *databaseDraftTableCmd) Run(ctx context.Context) error {
	if err := tables.CheckName(c.Name); err != nil {
		return err
	}
	view, err := c.draft(ctx, "other")
	if err != nil {
		return err
	}
	table := struct {
		URL map[string]string `json:"url"`
		views.View
	}{map[string]string{"env": "TABLE_URL"}, view}
	return settingscmd.Print(output.Stdout, v1.SettingID{Kind: tables.Kind, Name: c.Name}, table)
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
	view, err := c.draft(ctx)
	if err != nil {
		return err
	}
	return settingscmd.Print(output.Stdout, v1.SettingID{Kind: views.Kind, Name: c.Name}, view)
}

// draft returns the selector and the columns. No column has one of the fixed names.
func (f *draftFlags) draft(ctx context.Context, fixed ...string) (views.View, error) {
	view := views.View{Devices: f.Where}
	if f.Group != "" {
		view.Devices = fmt.Sprintf("group = %q", f.Group)
	}
	err := f.With(func(cl *client.Client) (err error) {
		view.Columns, err = draftColumns(ctx, cl, view.Devices, fixed)
		return err
	})
	if err != nil {
		return view, err
	}
	if len(view.Columns) > views.ColumnsMax {
		fmt.Fprintf(output.Stderr, "warning: the draft has only the first %d of %d columns\n", views.ColumnsMax, len(view.Columns))
		view.Columns = view.Columns[:views.ColumnsMax]
	}
	return view, view.Validate()
}

func draftColumns(ctx context.Context, cl *client.Client, selector string, fixed []string) ([]views.Column, error) {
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
	return draft.Columns(fixed...), nil
}
