package controlcmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/lib/bom"
)

// ShadowCmd is the command "sluice shadow".
type ShadowCmd struct {
	Get    shadowGetCmd    `cmd:"" role:"viewer" help:"Print a shadow: desired, reported, their delta, metadata and version."`
	Update shadowUpdateCmd `cmd:"" role:"operator" help:"Create a shadow or merge into its desired or reported state; null removes a field."`
	Delete shadowDeleteCmd `cmd:"" role:"operator" help:"Delete a shadow."`
	List   shadowListCmd   `cmd:"" role:"viewer" help:"List the named shadows of a device."`
}

// shadowArgs name a shadow.
type shadowArgs struct {
	connect.APIFlags
	Device string `arg:"" help:"Device id."`
	Name   string `help:"Shadow name; default: the classic shadow."`
}

// print asks, and prints the answer as JSON.
func (a *shadowArgs) print(ask func(*client.Client, client.ShadowID) (client.Shadow, error)) error {
	return a.With(func(cl *client.Client) error {
		answer, err := ask(cl, client.ShadowID{Device: a.Device, Name: a.Name})
		if err != nil {
			return err
		}
		enc := json.NewEncoder(output.Stdout)
		enc.SetEscapeHTML(false)
		enc.SetIndent("", "  ")
		return enc.Encode(answer)
	})
}

type shadowGetCmd struct {
	shadowArgs
	Writers bool `help:"Include the writer of each field in the metadata."`
}

func (c *shadowGetCmd) Run(ctx context.Context) error {
	return c.print(func(cl *client.Client, id client.ShadowID) (client.Shadow, error) {
		return cl.Shadow(ctx, id, c.Writers)
	})
}

type shadowUpdateCmd struct {
	shadowArgs
	Request   string  `arg:"" optional:"" help:"Complete update request, as in MQTT: '{\"state\":{\"desired\":{\"on\":true}}}'; - for standard input."`
	Desired   string  `placeholder:"JSON" help:"JSON to merge into the desired state, such as '{\"on\":true}'; null clears it."`
	Reported  string  `placeholder:"JSON" help:"JSON to merge into the reported state; null clears it."`
	IfVersion *uint64 `placeholder:"N" help:"Update only if the shadow has this version; 0 means it must not exist."`
}

func (c *shadowUpdateCmd) Run(ctx context.Context) error {
	request, err := c.request()
	if err != nil {
		return err
	}
	return c.print(func(cl *client.Client, id client.ShadowID) (client.Shadow, error) {
		return cl.UpdateShadow(ctx, id, request, c.IfVersion)
	})
}

// shadowInputMax is more than the API takes, which says so.
const shadowInputMax = 4 << 20

func (c *shadowUpdateCmd) request() ([]byte, error) {
	switch parts := c.Desired+c.Reported != ""; {
	case parts == (c.Request != ""):
		return nil, errors.New(`specify either --desired '{"on":true}' and/or --reported, or a complete request`)
	case c.Request == "-":
		file, err := io.ReadAll(io.LimitReader(os.Stdin, shadowInputMax))
		return bom.UTF8(file), err
	case !parts:
		return []byte(c.Request), nil
	}
	state := map[string]json.RawMessage{}
	for name, text := range map[string]string{"desired": c.Desired, "reported": c.Reported} {
		if text == "" {
			continue
		}
		if !json.Valid([]byte(text)) {
			return nil, fmt.Errorf(`--%s is not valid JSON: pass an object in single quotes, such as '{"on":true}'`, name)
		}
		state[name] = json.RawMessage(text)
	}
	return json.Marshal(map[string]any{"state": state})
}

type shadowDeleteCmd struct {
	shadowArgs
	IfVersion *uint64 `placeholder:"N" help:"Delete only if the shadow has this version."`
}

func (c *shadowDeleteCmd) Run(ctx context.Context) error {
	return c.print(func(cl *client.Client, id client.ShadowID) (client.Shadow, error) {
		return cl.DeleteShadow(ctx, id, c.IfVersion)
	})
}

type shadowListCmd struct {
	connect.APIFlags
	Device string `arg:"" help:"Device id."`
}

func (c *shadowListCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		names, err := cl.Shadows(ctx, c.Device)
		for _, name := range names {
			fmt.Fprintln(output.Stdout, output.Printable(name))
		}
		return err
	})
}
