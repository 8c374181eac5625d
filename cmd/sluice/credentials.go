package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/clock"
)

type registerCmd struct {
	apiFlag
	ID          string `arg:"" help:"Device id."`
	Certificate string `group:"Credential, one of these:" placeholder:"FILE" xor:"how" required:"" help:"Certificate of the device (PEM), whoever issued it."`
	Fingerprint string `group:"Credential, one of these:" placeholder:"HEX" xor:"how" required:"" help:"SHA-256 of the certificate; AWS calls it certificateId."`
	Token       bool   `group:"Credential, one of these:" xor:"how" required:"" help:"Make a token, which the device gives as its MQTT password, and print it."`
	Password    string `group:"Credential, one of these:" name:"password-file" placeholder:"FILE" xor:"how" required:"" help:"File with a password, - for standard input."`
	PublicKey   string `group:"Credential, one of these:" placeholder:"FILE" xor:"how" required:"" help:"Public key (PEM) of a device that signs JWT with ES256 or RS256."`

	Expires time.Duration `placeholder:"DURATION" help:"For how long it is good: 720h; default: for ever."`
	Note    string        `placeholder:"TEXT" help:"What to remember of it."`
	JSON    bool          `name:"json" help:"Print JSON."`
}

// Help is shown with --help.
func (registerCmd) Help() string {
	return `Clients are asked for credentials once sluice device logins says so.

A device may have several, so that one can be renewed while the other is in use.

  sluice device register lamp-1 --certificate lamp-1.pem
  sluice device register lamp-2 --token`
}

// Run implements kong.
func (c *registerCmd) Run(ctx context.Context) error {
	r := api.Registration{Device: c.ID, Fingerprint: c.Fingerprint, Token: c.Token, Note: c.Note}
	if c.Expires > 0 {
		end := api.Time(time.Now().Add(c.Expires).UnixMicro())
		r.Expires = &end
	}
	for path, into := range map[string]*string{c.Certificate: &r.Certificate, c.Password: &r.Password, c.PublicKey: &r.PublicKey} {
		if path == "" {
			continue
		}
		text, err := readText(path)
		if err != nil {
			return err
		}
		if *into = strings.TrimRight(text, "\r\n"); *into == "" {
			return fmt.Errorf("%s is empty", path)
		}
	}
	return c.with(func(cl *client.Client) error {
		out, err := cl.Register(ctx, []api.Registration{r})
		if err != nil {
			return err
		}
		if out[0].Error != "" {
			return errors.New(out[0].Error)
		}
		if c.JSON {
			return printJSON(stdout, out[0])
		}
		if c.Token {
			fmt.Fprintln(stderr, "the token, which is not shown again:")
			_, err = fmt.Fprintln(stdout, out[0].Token)
		} else {
			_, err = fmt.Fprintf(stdout, "%s has %s\n", c.ID, out[0].Credential)
		}
		return err
	})
}

func readText(path string) (string, error) {
	if path == "-" {
		b, err := io.ReadAll(os.Stdin)
		return string(b), err
	}
	b, err := os.ReadFile(path)
	return string(b), err
}

type deviceCredentialsCmd struct {
	apiFlag
	ID      string `arg:"" optional:"" help:"Device id; default: all that are registered."`
	Expires string `placeholder:"TIME" help:"Only devices that have nothing to log in with after this time: 30d."`
	Limit   int    `default:"1000" help:"Devices at most; 0: all."`
	JSON    bool   `name:"json" help:"Print JSON, one device a line."`
}

// Run implements kong.
func (c *deviceCredentialsCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		var ends time.Time
		if c.Expires != "" {
			within, err := clock.ParseDuration(c.Expires)
			if err != nil {
				return fmt.Errorf("--expires is %q: use 30d or 12h", c.Expires)
			}
			ends = time.Now().Add(within)
		}
		all := cl.AllCredentials(ctx, ends)
		if c.ID != "" {
			all = func(yield func(api.DeviceCredentials, error) bool) { yield(cl.Credentials(ctx, c.ID)) }
		}
		t := newTable(stdout, "DEVICE", "STATE", "CREDENTIAL", "METHOD", "ADDED", "EXPIRES", "NOTE")
		if c.JSON {
			return upTo(c.Limit, all, func(d *api.DeviceCredentials) error { return printLine(stdout, *d) })
		}
		err := upTo(c.Limit, all, func(d *api.DeviceCredentials) error {
			if len(d.Credentials) == 0 {
				t.row(d.Device, d.State, "none", "", "", "", "")
			}
			for i := range d.Credentials {
				t.row(credentialRow(d, &d.Credentials[i])...)
			}
			return t.err
		})
		return errors.Join(err, t.flush())
	})
}

func credentialRow(d *api.DeviceCredentials, c *api.Credential) []string {
	state, end := d.State, "never"
	switch {
	case c.Revoked:
		state = "revoked"
	case c.Learned && d.State == "enabled":
		state = "learned"
	}
	if c.Expires != nil {
		end = c.Expires.String()
	}
	return []string{d.Device, state, c.Name, c.Method, c.Added.String(), end, printable(c.Note)}
}

type revokeCmd struct {
	apiFlag
	ID         string `arg:"" help:"Device id."`
	Credential string `arg:"" help:"Name of the credential, or its beginning; sluice device credentials shows it."`
}

// Run implements kong.
func (c *revokeCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		if err := cl.Revoke(ctx, c.ID, c.Credential); err != nil {
			return err
		}
		_, err := fmt.Fprintln(stdout, "revoked")
		return err
	})
}

// devicesFlag is for what is done with one device after the other.
type devicesFlag struct {
	apiFlag
	IDs []string `arg:"" name:"id" help:"Device ids."`
}

func (c *devicesFlag) each(ctx context.Context, done string, do func(*client.Client, context.Context, string) error) error {
	return c.with(func(cl *client.Client) error {
		for _, id := range slices.Compact(c.IDs) {
			if err := do(cl, ctx, id); err != nil {
				return fmt.Errorf("%s: %w", id, err)
			}
			fmt.Fprintf(stdout, "%s %s\n", id, done)
		}
		return nil
	})
}

type (
	enableCmd  struct{ devicesFlag }
	disableCmd struct{ devicesFlag }
)

// Run implements kong.
func (c *enableCmd) Run(ctx context.Context) error {
	return c.each(ctx, "may log in", (*client.Client).EnableDevice)
}

// Run implements kong.
func (c *disableCmd) Run(ctx context.Context) error {
	return c.each(ctx, "is disabled", (*client.Client).DisableDevice)
}
