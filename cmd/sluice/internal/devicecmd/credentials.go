package devicecmd

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
)

type registerCmd struct {
	connect.APIFlags
	ID          string `arg:"" help:"Device id."`
	Certificate string `group:"Credential, one of these:" placeholder:"FILE" xor:"how" required:"" help:"Device certificate (PEM), from any issuer."`
	Fingerprint string `group:"Credential, one of these:" placeholder:"HEX" xor:"how" required:"" help:"SHA-256 fingerprint of the certificate (certificateId in AWS)."`
	Token       bool   `group:"Credential, one of these:" xor:"how" required:"" help:"Generate and print a token for the device to use as its MQTT password."`
	Password    string `group:"Credential, one of these:" name:"password-file" placeholder:"FILE" xor:"how" required:"" help:"File containing a password; - for standard input."`
	PublicKey   string `group:"Credential, one of these:" placeholder:"FILE" xor:"how" required:"" help:"Public key (PEM) of a device that signs JWTs with ES256 or RS256."`
	PSK         bool   `group:"Credential, one of these:" name:"psk" xor:"how" required:"" help:"Generate and print a pre-shared key for CoAP over DTLS, as text."`
	PSKFile     string `group:"Credential, one of these:" name:"psk-file" placeholder:"FILE" xor:"how" required:"" help:"File containing a pre-shared key in hexadecimal; - for standard input."`

	Expires time.Duration `placeholder:"DURATION" help:"Validity period, such as 720h; default: no expiry."`
	Note    string        `placeholder:"TEXT" help:"Free-text note."`
	JSON    bool          `name:"json" help:"Print JSON."`
}

// Help is shown with --help.
func (registerCmd) Help() string {
	return `With --token, the token goes to standard output, and connection details with examples go to standard error.

Credentials are checked once authentication is enabled with sluice device logins.

A device can have several credentials, so they can be rotated without downtime.

  sluice device register lamp-1 --certificate lamp-1.pem
  sluice device register lamp-2 --token`
}

// Run implements kong.
func (c *registerCmd) Run(ctx context.Context) error {
	if c.Expires < 0 {
		return errors.New("--expires must not be negative")
	}
	r := v1.Registration{Device: c.ID, Fingerprint: c.Fingerprint, Token: c.Token, Note: c.Note}
	if c.Expires > 0 {
		end := v1.Time(time.Now().Add(c.Expires).UnixMicro())
		r.Expires = &end
	}
	key := ""
	if c.PSK {
		key = rand.Text()
		r.SharedKey = hex.EncodeToString([]byte(key))
	}
	for path, into := range map[string]*string{c.PSKFile: &r.SharedKey, c.Certificate: &r.Certificate, c.Password: &r.Password, c.PublicKey: &r.PublicKey} {
		if path == "" {
			continue
		}
		text, err := flagvalue.ReadText(path)
		if err != nil {
			return err
		}
		if *into = strings.TrimRight(text, "\r\n"); *into == "" {
			return fmt.Errorf("%s is empty", path)
		}
	}
	return c.With(func(cl *client.Client) error {
		out, err := cl.Register(ctx, []v1.Registration{r})
		if err != nil {
			return err
		}
		if out[0].Error != "" {
			return errors.New(out[0].Error)
		}
		if c.JSON {
			return output.JSON(output.Stdout, struct {
				v1.Registered
				Key string `json:"psk_text,omitempty"`
			}{out[0], key})
		}
		watched := progress.Columns(os.Stdout) > 0
		switch {
		case c.PSK:
			fmt.Fprintf(output.Stderr, "%s as text (not shown again):\n", out[0].Credential)
			_, err = fmt.Fprintln(output.Stdout, key)
		case c.Token:
			shown := "" // a script that captures the token may keep standard error in a log
			if watched {
				shown = out[0].Token
			}
			explainConnection(ctx, cl, c.ID, false, shown)
			fmt.Fprintln(output.Stderr, "token (not shown again):")
			_, err = fmt.Fprintln(output.Stdout, out[0].Token)
		case c.Password != "":
			if watched {
				explainConnection(ctx, cl, c.ID, true, "")
				fmt.Fprintln(output.Stderr, "the next line names the new credential, not the password")
			}
			fallthrough
		default:
			_, err = fmt.Fprintf(output.Stdout, "%s has %s\n", c.ID, out[0].Credential)
		}
		return err
	})
}

type deviceCredentialsCmd struct {
	connect.APIFlags
	ID      string `arg:"" optional:"" help:"Device id; default: all registered devices."`
	Expires string `placeholder:"TIME" help:"Show only devices with no credential valid beyond this period, such as 30d."`
	Limit   int    `default:"1000" help:"Maximum number of devices; 0 for all, the default in a pipe or file."`
	JSON    bool   `name:"json" help:"Print JSON, one device per line."`
}

// Run implements kong.
func (c *deviceCredentialsCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		var ends time.Time
		if c.Expires != "" {
			var err error
			if ends, err = flagvalue.ParseFutureTime(c.Expires, time.Now(), time.UTC); err != nil {
				return fmt.Errorf("--expires: %w", err)
			}
		}
		all := cl.AllCredentials(ctx, ends)
		if c.ID != "" {
			all = func(yield func(v1.DeviceCredentials, error) bool) { yield(cl.Credentials(ctx, c.ID)) }
		}
		t := output.NewTable(output.Stdout, "DEVICE", "STATE", "CREDENTIAL", "METHOD", "ADDED", "EXPIRES", "NOTE")
		if c.JSON {
			return listing.UpTo(c.Limit, all, func(d *v1.DeviceCredentials) error { return output.JSONLine(output.Stdout, *d) })
		}
		err := listing.UpTo(c.Limit, all, func(d *v1.DeviceCredentials) error {
			if len(d.Credentials) == 0 {
				t.Row(d.Device, d.State, "none", "", "", "", "")
			}
			for i := range d.Credentials {
				t.Row(credentialRow(d, &d.Credentials[i])...)
			}
			return t.Err
		})
		return errors.Join(err, t.Flush())
	})
}

func credentialRow(d *v1.DeviceCredentials, c *v1.Credential) []string {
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
	return []string{d.Device, state, c.Name, c.Method, c.Added.String(), end, output.Printable(c.Note)}
}

type revokeCmd struct {
	connect.APIFlags
	ID         string `arg:"" help:"Device id."`
	Credential string `arg:"" help:"Credential name or name prefix, as shown by sluice device credentials."`
}

// Run implements kong.
func (c *revokeCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		if err := cl.Revoke(ctx, c.ID, c.Credential); err != nil {
			return err
		}
		_, err := fmt.Fprintln(output.Stdout, "revoked")
		return err
	})
}
