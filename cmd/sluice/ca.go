package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
)

type caCmd struct {
	List    caListCmd    `cmd:"" role:"viewer" help:"List the authorities of devices."`
	Add     caAddCmd     `cmd:"" role:"admin" help:"Register an authority with a rule for the device id, or replace it."`
	Test    caTestCmd    `cmd:"" role:"viewer" help:"Say which device a certificate makes of somebody, and why not."`
	Revoked caRevokedCmd `cmd:"" role:"operator" help:"Give an authority a new revocation list (CRL)."`
	Remove  caRemoveCmd  `cmd:"" role:"admin" help:"Remove authorities; devices that are registered go on."`
}

type caListCmd struct {
	apiFlag
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *caListCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		list, err := cl.DeviceAuthorities(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			return printJSON(stdout, list)
		}
		t := newTable(stdout, "AUTHORITY", "DEVICE", "EXPIRES", ">REVOKED", "SUBJECT")
		for i := range list {
			a := &list[i]
			rule := a.Device
			if a.Template != "" {
				rule = "template " + a.Template
			}
			t.row(a.Name, rule, a.Expires.String(), strconv.Itoa(a.Revoked), printable(a.Subject))
		}
		return t.flush()
	})
}

type caAddCmd struct {
	apiFlag
	File     string `arg:"" help:"Certificate of the authority (PEM): the one that signs the devices, or one above it."`
	Name     string `help:"Name of the authority; that of the file unless it is given."`
	Device   string `xor:"device" required:"" placeholder:"RULE" help:"What makes a device id of a certificate: lamp-{serialNumber}"`
	Template string `xor:"device" required:"" help:"Provisioning template that makes the device instead."`
}

// Help is shown with --help.
func (caAddCmd) Help() string {
	return `The first connection with a certificate of the authority registers the device.

What a rule may have in braces:
  {CN} {O} {OU} {C} {ST} {L} {serialNumber} {UID} {DC} {dnQualifier} {emailAddress}, and others of the subject
  {dns} {email} {uri} of the subject alternative names; {uri_name} is what follows the last /
  {serial} the certificate's serial number, {fingerprint} its SHA-256, in lower-case hexadecimal digits
  {OU[2]} the second of several values

  sluice ca add factory.pem --device 'lamp-{serialNumber}'
  sluice ca test lamp-7.pem`
}

// Run implements kong.
func (c *caAddCmd) Run(ctx context.Context) error {
	text, err := readAll(c.File)
	if err != nil {
		return err
	}
	name := cmp.Or(c.Name, strings.TrimSuffix(filepath.Base(c.File), filepath.Ext(c.File)))
	if name == "-" {
		return errors.New("standard input has no name: give one with --name")
	}
	return c.with(func(cl *client.Client) error {
		if err := cl.PutDeviceAuthority(ctx, api.DeviceAuthorityRequest{Name: name, Certificate: string(text), Device: c.Device, Template: c.Template}); err != nil {
			return err
		}
		fmt.Fprintf(stdout, "authority %s: its devices can log in on all nodes\n", name)
		logins, err := cl.DeviceLogins(ctx)
		if err == nil && logins.Mode == "off" {
			fmt.Fprintln(stdout, "nobody is asked for certificates yet: sluice device logins required (or learn first) turns that on")
		}
		return err
	})
}

type caTestCmd struct {
	apiFlag
	File string `arg:"" help:"Certificate of a device (PEM), with the intermediate ones that it shows."`
}

// Run implements kong.
func (c *caTestCmd) Run(ctx context.Context) error {
	text, err := readAll(c.File)
	if err != nil {
		return err
	}
	return c.with(func(cl *client.Client) error {
		who, err := cl.IdentifyCertificate(ctx, string(text))
		switch {
		case err != nil:
			return err
		case who.Cause != "":
			return errors.New(who.Cause)
		case who.Template != "":
			fmt.Fprintf(stdout, "%s (template %s, authority %s)\n", who.Device, who.Template, who.Authority)
		default:
			fmt.Fprintf(stdout, "%s (authority %s)\n", who.Device, who.Authority)
		}
		return nil
	})
}

type caRevokedCmd struct {
	apiFlag
	Name string `arg:"" help:"Name of the authority."`
	File string `arg:"" help:"Its revocation list, in PEM or DER; - is standard input."`
}

// Run implements kong.
func (c *caRevokedCmd) Run(ctx context.Context) error {
	crl, err := readAll(c.File)
	if err != nil {
		return err
	}
	return c.with(func(cl *client.Client) error {
		n, err := cl.PutRevocations(ctx, c.Name, crl)
		if err == nil {
			fmt.Fprintf(stdout, "authority %s: %d certificates are revoked on all nodes\n", c.Name, n)
		}
		return err
	})
}

type caRemoveCmd struct {
	apiFlag
	Name []string `arg:"" help:"Names of the authorities."`
}

// Run implements kong.
func (c *caRemoveCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		for _, name := range c.Name {
			if err := cl.RemoveDeviceAuthority(ctx, name); err != nil {
				return err
			}
			fmt.Fprintln(stdout, name, "removed")
		}
		return nil
	})
}

type clientsRefusalsCmd struct {
	apiFlag
	Client string `arg:"" optional:"" help:"Client id; without one, all that were refused lately."`
	JSON   bool   `name:"json" help:"Print JSON, one refusal a line."`
}

// Run implements kong.
func (c *clientsRefusalsCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		list, err := cl.LoginRefusals(ctx, c.Client)
		if err != nil {
			return err
		}
		t := newTable(stdout, "LAST", ">COUNT", "CLIENT", "ADDRESS", "CAUSE", "REMEDY")
		for i := range list {
			r := &list[i]
			if c.JSON {
				if err := printLine(stdout, *r); err != nil {
					return err
				}
				continue
			}
			t.row(r.Last.String(), strconv.FormatUint(r.Count, 10), printable(r.Client), r.Address, printable(r.Cause), printable(r.Remedy))
		}
		if c.JSON {
			return nil
		}
		return t.flush()
	})
}
