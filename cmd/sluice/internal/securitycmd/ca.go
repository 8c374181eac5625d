package securitycmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/settingscmd"
)

// CACmd is the command "sluice ca".
type CACmd struct {
	List    caListCmd          `cmd:"" role:"viewer" help:"List the CAs trusted for device mTLS."`
	Add     caAddCmd           `cmd:"" role:"admin" help:"Add or replace a CA, with a rule that derives the device id."`
	Test    caTestCmd          `cmd:"" role:"viewer" help:"Show which device a certificate authenticates as, or why it is rejected."`
	Revoked caRevokedCmd       `cmd:"" role:"operator" help:"Update a CA's certificate revocation list (CRL)."`
	Delete  settingscmd.Delete `cmd:"" kind:"ca" role:"admin" help:"Delete CAs; devices that are already registered keep working."`
}

type caListCmd struct {
	connect.APIFlags
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *caListCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		list, err := cl.DeviceAuthorities(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			return output.JSON(output.Stdout, list)
		}
		t := output.NewTable(output.Stdout, "AUTHORITY", "DEVICE", "EXPIRES", ">REVOKED", "SUBJECT")
		for i := range list {
			a := &list[i]
			rule := a.Device
			if a.Template != "" {
				rule = "template " + a.Template
			}
			t.Row(a.Name, rule, a.Expires.String(), strconv.Itoa(a.Revoked), output.Printable(a.Subject))
		}
		return t.Flush()
	})
}

type caAddCmd struct {
	connect.APIFlags
	File     string `arg:"" help:"CA certificate (PEM): the issuer of the device certificates, or a CA higher in the chain."`
	Name     string `help:"Name of the CA; default: the file name."`
	Device   string `xor:"device" required:"" placeholder:"RULE" help:"Rule that derives the device id from a certificate, such as lamp-{serialNumber}."`
	Template string `xor:"device" required:"" help:"Provisioning template that creates the device, instead of a --device rule."`
}

// Help is shown with --help.
func (caAddCmd) Help() string {
	return `A device is registered when it first connects with a certificate issued by the CA.

Placeholders in a rule:
  {CN} {O} {OU} {C} {ST} {L} {serialNumber} {UID} {DC} {dnQualifier} {emailAddress} and other subject fields
  {dns} {email} {uri} from the subject alternative names; {uri_name} is the part after the last /
  {serial} the certificate's serial number, {fingerprint} its SHA-256, both in lower-case hexadecimal
  {OU[2]} the second of several values

  sluice ca add factory.pem --device 'lamp-{serialNumber}'
  sluice ca test lamp-7.pem`
}

// Run implements kong.
func (c *caAddCmd) Run(ctx context.Context) error {
	text, err := flagvalue.ReadAll(c.File)
	if err != nil {
		return err
	}
	name := cmp.Or(c.Name, strings.TrimSuffix(filepath.Base(c.File), filepath.Ext(c.File)))
	if name == "-" {
		return errors.New("--name is required when reading from standard input")
	}
	return c.With(func(cl *client.Client) error {
		if err := cl.PutDeviceAuthority(ctx, v1.DeviceAuthorityRequest{Name: name, Certificate: string(text), Device: c.Device, Template: c.Template}); err != nil {
			return err
		}
		fmt.Fprintf(output.Stdout, "CA %s: its devices can log in on all nodes\n", name)
		logins, err := cl.DeviceLogins(ctx)
		if err == nil && logins.Mode == "off" {
			fmt.Fprintln(output.Stdout, "device authentication is off: enable it with sluice device logins required (or learn first)")
		}
		return err
	})
}

type caTestCmd struct {
	connect.APIFlags
	File string `arg:"" help:"Device certificate (PEM), including any intermediate certificates that the device presents."`
}

// Run implements kong.
func (c *caTestCmd) Run(ctx context.Context) error {
	text, err := flagvalue.ReadAll(c.File)
	if err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error {
		who, err := cl.IdentifyCertificate(ctx, string(text))
		switch {
		case err != nil:
			return err
		case who.Cause != "":
			return errors.New(who.Cause)
		case who.Template != "":
			fmt.Fprintf(output.Stdout, "%s (template %s, CA %s)\n", who.Device, who.Template, who.Authority)
		default:
			fmt.Fprintf(output.Stdout, "%s (CA %s)\n", who.Device, who.Authority)
		}
		return nil
	})
}

type caRevokedCmd struct {
	connect.APIFlags
	Name string `arg:"" help:"Name of the CA."`
	File string `arg:"" help:"Certificate revocation list (PEM or DER); - for standard input."`
}

// Run implements kong.
func (c *caRevokedCmd) Run(ctx context.Context) error {
	crl, err := flagvalue.ReadAll(c.File)
	if err != nil {
		return err
	}
	return c.With(func(cl *client.Client) error {
		n, err := cl.PutRevocations(ctx, c.Name, crl)
		if err == nil {
			fmt.Fprintf(output.Stdout, "CA %s: %d certificates revoked on all nodes\n", c.Name, n)
		}
		return err
	})
}
