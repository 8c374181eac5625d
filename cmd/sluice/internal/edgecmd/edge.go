package edgecmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

// EdgeCmd is the command "sluice gateway".
type EdgeCmd struct {
	Create createCmd `cmd:"" role:"operator" help:"Create a gateway and print the command that enrolls it."`
	Code   codeCmd   `cmd:"" role:"operator" help:"Print a new enrollment command, for example for a replaced gateway."`
	List   listCmd   `cmd:"" role:"viewer" help:"List gateways with their state, backlog and version."`
	Show   showCmd   `cmd:"" role:"viewer" help:"Show the settings, losses and problems of a gateway."`
	Set    setCmd    `cmd:"" role:"operator" help:"Change the devices or other settings of a gateway."`
	Config configCmd `cmd:"" help:"Manage the configuration of a gateway's agent."`
	Delete deleteCmd `cmd:"" role:"operator" help:"Delete a gateway and its credentials; its devices and readings remain."`
}

// SiteArg selects a site.
type SiteArg struct {
	connect.APIFlags
	Site string `arg:"" name:"gateway" help:"ID of the gateway."`
}

// SettingsFlags are the fields of v1.SiteSettings.
type SettingsFlags struct {
	Devices             []string `placeholder:"PATTERN" help:"All devices that the gateway may speak for; * matches any text, as in 'plant1-*'."`
	OfflineAfter        string   `placeholder:"TIME" help:"Time without a connection before the outage alert opens; initially 10m."`
	CertificateLifetime string   `placeholder:"TIME" help:"Lifetime of new certificates, which the agent renews; initially 365d."`
}

// CodeFlags describe an enrollment command.
type CodeFlags struct {
	Expires string `placeholder:"TIME" help:"Validity of the single-use code; default: 24h."`
	Cluster string `placeholder:"HOST[:PORT]" help:"Address at which the gateway reaches the shared port; default: the cluster's endpoint, or all reachable nodes."`
	JSON    bool   `name:"json" help:"Print JSON."`
}

func (f *CodeFlags) request() v1.SiteCodeRequest {
	return v1.SiteCodeRequest{Expires: f.Expires, Cluster: f.Cluster}
}

func (f *CodeFlags) print(e v1.SiteEnrollment, err error) error {
	if err != nil {
		return err
	}
	if f.JSON {
		return output.JSONLine(output.Stdout, e)
	}
	fmt.Fprintf(output.Stderr, "run this on gateway %s; the code works once, until %s:\n", e.Site, formatTime(e.Expires))
	fmt.Fprintln(output.Stdout, e.Command)
	return nil
}

type createCmd struct {
	SiteArg
	SettingsFlags
	CodeFlags
}

// Run implements kong.
func (c *createCmd) Run(ctx context.Context) error {
	if len(c.Devices) == 0 {
		return fmt.Errorf("specify the devices of the gateway, for example --devices '%s-*'", c.Site)
	}
	return c.With(func(cl *client.Client) error {
		return c.print(cl.CreateSite(ctx, v1.SiteRequest{ID: c.Site, SiteSettings: v1.SiteSettings(c.SettingsFlags), SiteCodeRequest: c.request()}))
	})
}

type codeCmd struct {
	SiteArg
	CodeFlags
}

// Run implements kong.
func (c *codeCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error { return c.print(cl.NewSiteCode(ctx, c.Site, c.request())) })
}

type setCmd struct {
	SiteArg
	SettingsFlags
}

// Run implements kong.
func (c *setCmd) Run(ctx context.Context) error {
	if len(c.Devices) == 0 && c.OfflineAfter == "" && c.CertificateLifetime == "" {
		return errors.New("specify --devices, --offline-after or --certificate-lifetime")
	}
	return c.With(func(cl *client.Client) error {
		site, err := cl.UpdateSite(ctx, c.Site, v1.SiteSettings(c.SettingsFlags))
		if err != nil {
			return err
		}
		return printSite(&site)
	})
}

type deleteCmd struct{ SiteArg }

// Run implements kong.
func (c *deleteCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		if err := cl.DeleteSite(ctx, c.Site); err != nil {
			return err
		}
		fmt.Fprintf(output.Stdout, "deleted gateway %s; its devices and their readings remain\n", c.Site)
		return nil
	})
}
