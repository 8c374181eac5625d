package main

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/auth/provision"
)

type templateCmd struct {
	List   templateListCmd   `cmd:"" role:"viewer" help:"List the templates with the parameters that they want."`
	Get    templateGetCmd    `cmd:"" role:"viewer" help:"Print a template."`
	Put    templatePutCmd    `cmd:"" role:"admin" help:"Make or replace a template, on all nodes at once."`
	Test   templateTestCmd   `cmd:"" help:"Show what a file makes of some parameters, without a cluster."`
	Remove templateRemoveCmd `cmd:"" role:"admin" help:"Remove templates; the devices stay."`
}

type templateListCmd struct{ apiFlag }

// Run implements kong.
func (c *templateListCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		list, err := cl.Templates(ctx)
		if err != nil {
			return err
		}
		t := newTable(stdout, "TEMPLATE", "PARAMETERS", "OPTIONAL")
		for _, one := range list {
			t.row(one.Name, printable(strings.Join(one.Needed, " ")), printable(strings.Join(one.Optional, " ")))
		}
		return t.flush()
	})
}

type templateGetCmd struct {
	apiFlag
	Name string `arg:"" help:"Name of the template."`
}

// Run implements kong.
func (c *templateGetCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		text, err := cl.Template(ctx, c.Name)
		if err == nil {
			_, err = exactOut().Write(text)
		}
		return err
	})
}

type templatePutCmd struct {
	apiFlag
	Name string `arg:"" help:"Name of the template."`
	File string `arg:"" help:"Template in the language of AWS IoT Core (JSON or YAML), or what aws iot describe-provisioning-template prints; - is standard input."`
}

// Run implements kong.
func (c *templatePutCmd) Run(ctx context.Context) error {
	text, err := readAll(c.File)
	if err != nil {
		return err
	}
	return c.with(func(cl *client.Client) error {
		if err := cl.PutTemplate(ctx, c.Name, text); err != nil {
			return err
		}
		_, err := fmt.Fprintf(stdout, "template %s is in force on all nodes; sluice claim create %s makes a claim for it\n", c.Name, c.Name)
		return err
	})
}

type templateTestCmd struct {
	File       string            `arg:"" help:"Template; - is standard input."`
	Parameters map[string]string `arg:"" optional:"" help:"Parameters as NAME=VALUE."`
}

// Run implements kong.
func (c *templateTestCmd) Run(context.Context) error {
	text, err := readAll(c.File)
	if err != nil {
		return err
	}
	t, err := provision.ParseTemplate(string(text))
	if err != nil {
		return err
	}
	d, err := t.Device(c.Parameters)
	if err != nil {
		return err
	}
	enc := json.NewEncoder(stdout)
	enc.SetIndent("", "  ")
	enc.SetEscapeHTML(false)
	return enc.Encode(d)
}

type templateRemoveCmd struct {
	apiFlag
	Name []string `arg:"" help:"Names of the templates."`
}

// Run implements kong.
func (c *templateRemoveCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		for _, name := range c.Name {
			if err := cl.RemoveTemplate(ctx, name); err != nil {
				return err
			}
			fmt.Fprintln(stdout, name, "removed")
		}
		return nil
	})
}
