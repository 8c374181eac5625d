package settingscmd

import (
	"context"
	"fmt"

	"github.com/alecthomas/kong"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

// routes are the calls for a single setting, by kind.
var routes = map[string]struct {
	text    func(*client.Client, context.Context, string) ([]byte, error) // nil: the setting is exported
	remove  func(*client.Client, context.Context, string) error
	removed string
}{
	"mapping":  {(*client.Client).Mapping, (*client.Client).RemoveMapping, "%s removed\n"},
	"policy":   {(*client.Client).Policy, (*client.Client).RemovePolicy, "%s removed\n"},
	"template": {(*client.Client).Template, (*client.Client).RemoveTemplate, "%s removed\n"},
	"ca":       {nil, (*client.Client).RemoveDeviceAuthority, "%s removed\n"},
	"rule":     {nil, (*client.Client).RemoveRule, "rule %s removed\n"},
	"receiver": {nil, (*client.Client).RemoveReceiver, "receiver %s removed\n"},
	"peers":    {nil, (*client.Client).DeletePeers, "comparison %s is deleted\n"},
	"sink":     {nil, deleteConnector(v1.ConnectorSink), "sink %s deleted\n"},
	"source":   {nil, deleteConnector(v1.ConnectorSource), "source %s deleted\n"},

	"dashboard": {nil, (*client.Client).RemoveDashboard, "dashboard %s deleted\n"},
}

func deleteConnector(d v1.ConnectorDirection) func(*client.Client, context.Context, string) error {
	return func(cl *client.Client, ctx context.Context, name string) error {
		return cl.DeleteConnector(ctx, d, name)
	}
}

// Show is the subcommand "show" for the kind in the tag of its field.
type Show struct {
	connect.APIFlags
	Name string `arg:"" help:"Name to show."`
}

// Run implements kong.
func (c *Show) Run(ctx context.Context, k *kong.Context) error {
	kind := k.Selected().Tag.Get("kind")
	if routes[kind].text == nil {
		return (&showCmd{c.APIFlags, kind, c.Name}).Run(ctx)
	}
	return c.With(func(cl *client.Client) error {
		text, err := routes[kind].text(cl, ctx, c.Name)
		if err == nil {
			_, err = output.ExactOut().Write(text)
		}
		return err
	})
}

// Delete is the subcommand "delete" for the kind in the tag of its field.
type Delete struct {
	connect.APIFlags
	Name []string `arg:"" help:"Names to delete."`
}

// Run implements kong.
func (c *Delete) Run(ctx context.Context, k *kong.Context) error {
	route := routes[k.Selected().Tag.Get("kind")]
	return c.With(func(cl *client.Client) error {
		for _, name := range c.Name {
			if err := route.remove(cl, ctx, name); err != nil {
				return err
			}
			fmt.Fprintf(output.Stdout, route.removed, name)
		}
		return nil
	})
}
