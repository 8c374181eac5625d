package securitycmd

import (
	"context"
	"fmt"
	"os"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

// CertCmd is the command "sluice cert".
type CertCmd struct {
	Init      certInitCmd      `cmd:"" help:"Create the CA, node certificates and configuration for a new cluster."`
	Authority certAuthorityCmd `cmd:"" help:"Manage the cluster CA, which issues node and device certificates."`
}

type certAuthorityCmd struct {
	Show   authorityShowCmd   `cmd:"" role:"viewer" default:"withargs" help:"Show the cluster CA, or print its certificates for clients to trust."`
	Create authorityCreateCmd `cmd:"" role:"admin" help:"Create a CA for a running cluster, or import your own."`

	Replace authorityReplaceCmd `cmd:"" role:"admin" help:"Rotate the CA in three steps."`
}

type authorityShowCmd struct {
	connect.APIFlags
	PEM  string `name:"pem" enum:"nodes,devices," default:"" help:"Print CA certificates: nodes (for devices and users to trust) or devices."`
	JSON bool   `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *authorityShowCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		a, err := cl.Authority(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			return output.JSON(output.Stdout, a)
		}
		parts := map[string][]v1.Issuer{"nodes": a.Nodes, "devices": a.Devices}
		for _, i := range parts[c.PEM] {
			if _, err := fmt.Fprint(output.Stdout, i.Certificate); err != nil {
				return err
			}
		}
		if c.PEM != "" {
			return nil
		}
		t := output.NewTable(output.Stdout, "SIGNS", "NAME", "EXPIRES")
		for _, part := range []string{"nodes", "devices"} {
			for n, i := range parts[part] {
				signs := part
				if n > 0 {
					signs = "(" + part + ")" // trusted for what it has signed
				}
				t.Row(signs, i.Name, i.Expires.String())
			}
		}
		return t.Flush()
	})
}

// ownAuthority are the flags for one that the operator has.
type ownAuthority struct {
	NodesCA    string `name:"nodes-ca" placeholder:"FILE" group:"Yours:" help:"Certificate chain (PEM) of your own CA for signing node certificates."`
	NodesKey   string `name:"nodes-key" placeholder:"FILE" group:"Yours:" help:"Private key of the node CA (unencrypted PEM)."`
	DevicesCA  string `name:"devices-ca" placeholder:"FILE" group:"Yours:" help:"Certificate chain (PEM) of your own CA for signing device certificates."`
	DevicesKey string `name:"devices-key" placeholder:"FILE" group:"Yours:" help:"Private key of the device CA (unencrypted PEM)."`
}

func (c *ownAuthority) request() (req v1.AuthorityRequest, err error) {
	for _, own := range []struct {
		cert, key string
		into      **v1.OwnAuthority
	}{{c.NodesCA, c.NodesKey, &req.Nodes}, {c.DevicesCA, c.DevicesKey, &req.Devices}} {
		if own.cert == "" && own.key == "" {
			continue
		}
		cert, err := os.ReadFile(own.cert)
		if err != nil {
			return req, fmt.Errorf("read CA certificate: %w", err)
		}
		key, err := os.ReadFile(own.key)
		if err != nil {
			return req, fmt.Errorf("read CA key: %w", err)
		}
		*own.into = &v1.OwnAuthority{Certificate: string(cert), Key: string(key)}
	}
	return req, nil
}

type authorityCreateCmd struct {
	connect.APIFlags
	ownAuthority
}

// Help is shown with --help.
func (authorityCreateCmd) Help() string {
	return `The keys are stored in the cluster, encrypted with cluster.secret, so every node can issue certificates.
For a new cluster, use sluice cert init instead.`
}

// Run implements kong.
func (c *authorityCreateCmd) Run(ctx context.Context) error {
	req, err := c.request()
	if err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error {
		a, err := cl.CreateAuthority(ctx, req)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(output.Stdout, "node CA: %s, device CA: %s\nexport the CA certificate for devices and users: sluice cert authority --pem nodes > ca.pem\n", a.Nodes[0].Name, a.Devices[0].Name)
		return err
	})
}

type authorityReplaceCmd struct {
	connect.APIFlags
	Step  string `arg:"" enum:"begin,switch,finish" help:"begin, switch or finish."`
	Force bool   `help:"Switch although gateways have missed the new CA. They must enroll again."`
	ownAuthority
}

// Help is shown with --help.
func (authorityReplaceCmd) Help() string {
	return `  begin   creates the new CA, or imports yours. Then distribute the old and new CA certificates to
          devices and users: sluice cert authority --pem nodes > ca.pem
  switch  starts signing with the new CA. Nodes get new certificates immediately; clients that
          trust only the old CA can no longer connect
  finish  removes the old CA; its key is no longer trusted

Devices keep their existing certificates. All nodes must be running for switch and finish.`
}

// Run implements kong.
func (c *authorityReplaceCmd) Run(ctx context.Context) error {
	own, err := c.request()
	if err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error {
		a, err := cl.ReplaceAuthority(ctx, v1.ReplacementRequest{Step: c.Step, Force: c.Force, AuthorityRequest: own})
		if err != nil {
			return err
		}
		next := map[string]string{
			"begin":  "distribute the new ca.pem to devices and users (sluice cert authority --pem nodes > ca.pem), then run: sluice cert authority replace switch",
			"switch": "once sluice status shows no certificate alarms, run: sluice cert authority replace finish",
			"finish": "the previous CA is no longer trusted",
		}
		_, err = fmt.Fprintf(output.Stdout, "node CA: %s, device CA: %s\n%s\n", a.Nodes[0].Name, a.Devices[0].Name, next[c.Step])
		return err
	})
}
