package main

import (
	"context"
	"fmt"
	"os"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
)

type certCmd struct {
	Init      certInitCmd      `cmd:"" help:"Make the authority of a new cluster, and what each of its nodes needs, before it starts."`
	Authority certAuthorityCmd `cmd:"" help:"The authority that issues the certificates of nodes and devices."`
}

type certAuthorityCmd struct {
	Show   authorityShowCmd   `cmd:"" role:"viewer" default:"withargs" help:"Show who signs certificates, or print what others should trust."`
	Create authorityCreateCmd `cmd:"" role:"admin" help:"Give a running cluster an authority, new or yours."`

	Replace authorityReplaceCmd `cmd:"" role:"admin" help:"Replace the authority, in three steps."`
}

type authorityShowCmd struct {
	apiFlag
	PEM  string `name:"pem" enum:"nodes,devices," default:"" help:"Print certificates: of nodes, which devices and people trust, or of devices."`
	JSON bool   `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *authorityShowCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		a, err := cl.Authority(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			return printJSON(stdout, a)
		}
		parts := map[string][]api.Issuer{"nodes": a.Nodes, "devices": a.Devices}
		for _, i := range parts[c.PEM] {
			if _, err := fmt.Fprint(stdout, i.Certificate); err != nil {
				return err
			}
		}
		if c.PEM != "" {
			return nil
		}
		t := newTable(stdout, "SIGNS", "NAME", "EXPIRES")
		for _, part := range []string{"nodes", "devices"} {
			for n, i := range parts[part] {
				signs := part
				if n > 0 {
					signs = "(" + part + ")" // trusted for what it has signed
				}
				t.row(signs, i.Name, i.Expires.String())
			}
		}
		return t.flush()
	})
}

// ownAuthority are the flags for one that the operator has.
type ownAuthority struct {
	NodesCA    string `name:"nodes-ca" placeholder:"FILE" group:"Yours:" help:"Certificate of an authority that you have, to sign nodes (PEM, with those above it)."`
	NodesKey   string `name:"nodes-key" placeholder:"FILE" group:"Yours:" help:"Its key (PEM, without a password)."`
	DevicesCA  string `name:"devices-ca" placeholder:"FILE" group:"Yours:" help:"The same, to sign devices."`
	DevicesKey string `name:"devices-key" placeholder:"FILE" group:"Yours:" help:"Its key."`
}

func (c *ownAuthority) request() (req api.AuthorityRequest, err error) {
	for _, own := range []struct {
		cert, key string
		into      **api.OwnAuthority
	}{{c.NodesCA, c.NodesKey, &req.Nodes}, {c.DevicesCA, c.DevicesKey, &req.Devices}} {
		if own.cert == "" && own.key == "" {
			continue
		}
		cert, err := os.ReadFile(own.cert)
		if err != nil {
			return req, fmt.Errorf("read the certificate of your authority: %w", err)
		}
		key, err := os.ReadFile(own.key)
		if err != nil {
			return req, fmt.Errorf("read the key of your authority: %w", err)
		}
		*own.into = &api.OwnAuthority{Certificate: string(cert), Key: string(key)}
	}
	return req, nil
}

type authorityCreateCmd struct {
	apiFlag
	ownAuthority
}

// Help is shown with --help.
func (authorityCreateCmd) Help() string {
	return `The keys are kept in the cluster, sealed with cluster.secret, so that every node can issue certificates.
A new cluster gets its authority from sluice cert init.`
}

// Run implements kong.
func (c *authorityCreateCmd) Run(ctx context.Context) error {
	req, err := c.request()
	if err != nil {
		return err
	}
	return c.with(func(cl *client.Client) error {
		a, err := cl.CreateAuthority(ctx, req)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(stdout, "%s signs nodes, %s signs devices\nwhat devices and people should trust: sluice cert authority --pem nodes > ca.pem\n", a.Nodes[0].Name, a.Devices[0].Name)
		return err
	})
}

type authorityReplaceCmd struct {
	apiFlag
	Step string `arg:"" enum:"begin,switch,finish" help:"begin, switch or finish."`
	ownAuthority
}

// Help is shown with --help.
func (authorityReplaceCmd) Help() string {
	return `  begin   makes the new authority, or takes yours. Then give devices and people what they should trust:
          sluice cert authority --pem nodes > ca.pem has the old and the new one
  switch  lets the new one sign. Nodes get new certificates at once; who trusts the old one alone is cut off
  finish  forgets the old one: whoever has its key is trusted no more

Devices keep the certificates that they have. All nodes must run for the last two.`
}

// Run implements kong.
func (c *authorityReplaceCmd) Run(ctx context.Context) error {
	own, err := c.request()
	if err != nil {
		return err
	}
	return c.with(func(cl *client.Client) error {
		a, err := cl.ReplaceAuthority(ctx, api.ReplacementRequest{Step: c.Step, AuthorityRequest: own})
		if err != nil {
			return err
		}
		next := map[string]string{
			"begin":  "give devices and people the new ca.pem (sluice cert authority --pem nodes > ca.pem), then: sluice cert authority replace switch",
			"switch": "when sluice status has no alarm about certificates: sluice cert authority replace finish",
			"finish": "the one before is trusted no more",
		}
		_, err = fmt.Fprintf(stdout, "%s signs nodes, %s signs devices\n%s\n", a.Nodes[0].Name, a.Devices[0].Name, next[c.Step])
		return err
	})
}
