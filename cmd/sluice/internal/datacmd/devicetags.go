package datacmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

type deviceTagsCmd struct {
	connect.APIFlags
	Tags  []string `arg:"" optional:"" help:"Tags in order of preference, which replace the current list. Omit them to show it."`
	Clear bool     `help:"Use only the built-in tags."`
	JSON  bool     `name:"json" help:"Print JSON."`
}

// Help returns the detailed help text.
func (deviceTagsCmd) Help() string {
	return `The tags apply to series that have no built-in device tag, such as host. To prefer a tag to a
built-in one, list both. Stored readings keep their device.

  sluice mapping device-tags name
  sluice mapping device-tags serial host`
}

// Run executes the command.
func (c *deviceTagsCmd) Run(ctx context.Context) error {
	if c.Clear && len(c.Tags) > 0 {
		return errors.New("--clear cannot be combined with tags")
	}
	return c.With(func(cl *client.Client) (err error) {
		var setting v1.DeviceTags
		if c.Clear || len(c.Tags) > 0 {
			setting, err = cl.SetDeviceTags(ctx, c.Tags)
		} else {
			setting, err = cl.DeviceTags(ctx)
		}
		if err != nil {
			return err
		}
		if c.JSON {
			return output.JSON(output.Stdout, setting)
		}
		fmt.Fprintln(output.Stdout, "additional device tags:", output.Printable(cmp.Or(strings.Join(setting.Tags, ", "), "none")))
		return nil
	})
}
