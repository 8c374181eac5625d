package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/bom"
)

type shadowCmd struct {
	Get    shadowGetCmd    `cmd:"" role:"viewer" help:"Print a shadow: desired, reported, their delta, metadata and version."`
	Update shadowUpdateCmd `cmd:"" role:"operator" help:"Merge into desired or reported of a shadow, or make it; null removes a field."`
	Delete shadowDeleteCmd `cmd:"" role:"operator" help:"Delete a shadow."`
	List   shadowListCmd   `cmd:"" role:"viewer" help:"List the named shadows of a device."`
}

// shadowArgs name a shadow.
type shadowArgs struct {
	apiFlag
	Device string `arg:"" help:"Device id."`
	Name   string `help:"Of a named shadow; without it, the classic one."`
}

// print asks, and prints the answer as JSON.
func (a *shadowArgs) print(ask func(*client.Client, client.ShadowID) (client.Shadow, error)) error {
	return a.with(func(cl *client.Client) error {
		answer, err := ask(cl, client.ShadowID{Device: a.Device, Name: a.Name})
		if err != nil {
			return err
		}
		enc := json.NewEncoder(stdout)
		enc.SetEscapeHTML(false)
		enc.SetIndent("", "  ")
		return enc.Encode(answer)
	})
}

type shadowGetCmd struct {
	shadowArgs
	Writers bool `help:"Add to the metadata who has written each field."`
	JSON    bool `name:"json" hidden:"" help:"It is JSON in any case."`
}

func (c *shadowGetCmd) Run(ctx context.Context) error {
	return c.print(func(cl *client.Client, id client.ShadowID) (client.Shadow, error) {
		return cl.Shadow(ctx, id, c.Writers)
	})
}

type shadowUpdateCmd struct {
	shadowArgs
	Request   string  `arg:"" optional:"" help:"A whole request, as in MQTT: '{\"state\":{\"desired\":{\"on\":true}}}'; - reads it from standard input."`
	Desired   string  `placeholder:"JSON" help:"What to merge into desired: '{\"on\":true}'; null clears it."`
	Reported  string  `placeholder:"JSON" help:"The same for reported."`
	IfVersion *uint64 `placeholder:"N" help:"Only if the shadow has this version; 0: only if there is none."`
	JSON      bool    `name:"json" hidden:"" help:"It is JSON in any case."`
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
		return nil, errors.New(`give either --desired '{"on":true}' and --reported, or a whole request`)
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
			return nil, fmt.Errorf(`--%s is no JSON: write an object in single quotes, '{"on":true}'`, name)
		}
		state[name] = json.RawMessage(text)
	}
	return json.Marshal(map[string]any{"state": state})
}

type shadowDeleteCmd struct {
	shadowArgs
	IfVersion *uint64 `placeholder:"N" help:"Only if the shadow has this version."`
}

func (c *shadowDeleteCmd) Run(ctx context.Context) error {
	return c.print(func(cl *client.Client, id client.ShadowID) (client.Shadow, error) {
		return cl.DeleteShadow(ctx, id, c.IfVersion)
	})
}

type shadowListCmd struct {
	apiFlag
	Device string `arg:"" help:"Device id."`
}

func (c *shadowListCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		names, err := cl.Shadows(ctx, c.Device)
		for _, name := range names {
			fmt.Fprintln(stdout, printable(name))
		}
		return err
	})
}
