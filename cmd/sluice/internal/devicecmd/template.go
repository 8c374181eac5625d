package devicecmd

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/settingscmd"
	"github.com/sluice-iot/sluice/internal/features/identity/provision"
)

// TemplateCmd is the command "sluice template".
type TemplateCmd struct {
	List   templateListCmd    `cmd:"" role:"viewer" help:"List provisioning templates and their parameters."`
	Show   settingscmd.Show   `cmd:"" kind:"template" role:"viewer" help:"Print a template."`
	Set    templatePutCmd     `cmd:"" role:"admin" help:"Create or replace a template on all nodes."`
	Test   templateTestCmd    `cmd:"" help:"Evaluate a template file with the given parameters, offline."`
	Delete settingscmd.Delete `cmd:"" kind:"template" role:"admin" help:"Delete templates; provisioned devices are unaffected."`
}

type templateListCmd struct{ connect.APIFlags }

// Run implements kong.
func (c *templateListCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		list, err := cl.Templates(ctx)
		if err != nil {
			return err
		}
		t := output.NewTable(output.Stdout, "TEMPLATE", "PARAMETERS", "OPTIONAL")
		for _, one := range list {
			t.Row(one.Name, output.Printable(strings.Join(one.Needed, " ")), output.Printable(strings.Join(one.Optional, " ")))
		}
		return t.Flush()
	})
}

type templatePutCmd struct {
	connect.APIFlags
	Name string `arg:"" help:"Name of the template."`
	File string `arg:"" help:"Template in AWS IoT Core format (JSON or YAML), or the output of aws iot describe-provisioning-template; - for standard input."`
}

// Run implements kong.
func (c *templatePutCmd) Run(ctx context.Context) error {
	text, err := flagvalue.ReadAll(c.File)
	if err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error {
		if err := cl.PutTemplate(ctx, c.Name, text); err != nil {
			return err
		}
		_, err := fmt.Fprintf(output.Stdout, "template %s is active on all nodes; create a claim for it with sluice claim create %s\n", c.Name, c.Name)
		return err
	})
}

type templateTestCmd struct {
	File       string            `arg:"" help:"Template file; - for standard input."`
	Parameters map[string]string `arg:"" optional:"" help:"Parameters as NAME=VALUE."`
}

// Run implements kong.
func (c *templateTestCmd) Run(context.Context) error {
	text, err := flagvalue.ReadAll(c.File)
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
	enc := json.NewEncoder(output.Stdout)
	enc.SetIndent("", "  ")
	enc.SetEscapeHTML(false)
	return enc.Encode(d)
}
