package devicecmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

// ClaimCmd is the command "sluice claim".
type ClaimCmd struct {
	Create claimCreateCmd `cmd:"" role:"operator" help:"Create a provisioning claim and print it. It is shown only once."`
	List   claimListCmd   `cmd:"" role:"operator" help:"List claims and how many devices each has provisioned."`
	Revoke claimRevokeCmd `cmd:"" role:"operator" help:"Revoke claims on all nodes; provisioned devices are unaffected."`
}

type claimCreateCmd struct {
	connect.APIFlags
	Template string `arg:"" help:"Provisioning template to apply to the devices."`
	Name     string `help:"Name of the claim; default: a random one."`
	Expires  string `placeholder:"TIME" help:"Validity period, 1m to 3660d, such as 5m for a QR code; default: 1h, or 365d for a certificate."`
	Devices  uint64 `placeholder:"N" help:"Maximum number of devices to provision; default: unlimited."`
	Rate     int64  `placeholder:"N" help:"Maximum number of devices per second; default: 100."`
	Again    bool   `help:"Allow reprovisioning of devices that have logged in before. Anyone with the claim can take over any of them."`
	Note     string `placeholder:"TEXT" help:"Free-text note."`

	Certificate string `group:"Certificate that devices share, in place of a code:" placeholder:"FILE" xor:"how" help:"Existing claim certificate (PEM), from any issuer."`
	Fingerprint string `group:"Certificate that devices share, in place of a code:" placeholder:"HEX" xor:"how" help:"SHA-256 fingerprint of the claim certificate (certificateId in AWS)."`
	Issue       string `group:"Certificate that devices share, in place of a code:" placeholder:"NAME" xor:"how" help:"Issue a claim certificate and write it to the new files NAME.pem and NAME.key."`
}

// Help implements kong.
func (claimCreateCmd) Help() string {
	return `A device without its own credential presents the claim and receives a certificate:

  sluice claim create lamps --expires 5m
  openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj / -keyout lamp.key -out lamp.csr
  curl --fail-with-body --cacert ca.pem -H "Authorization: Bearer CODE" --data-binary @lamp.csr \
    "https://NODE:8080/api/v1/provision?SerialNumber=7" -o lamp.pem

Devices built for AWS IoT Core do the same over MQTT, using their shared claim certificate.`
}

// Run implements kong.
func (c *claimCreateCmd) Run(ctx context.Context) error {
	req := v1.ClaimRequest{Template: c.Template, Name: c.Name, Expires: c.Expires, Devices: c.Devices, Rate: c.Rate, Again: c.Again, Note: c.Note,
		Fingerprint: c.Fingerprint, Issue: c.Issue != ""}
	if c.Certificate != "" {
		text, err := flagvalue.ReadText(c.Certificate)
		if err != nil {
			return err
		}
		req.Certificate = text
	}
	files := map[string]*os.File{}
	for _, name := range []string{c.Issue + ".key", c.Issue + ".pem"} { // before there is a secret that could be lost
		if c.Issue == "" {
			break
		}
		f, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
		if err != nil {
			return err
		}
		files[name] = f
	}
	err := c.With(func(cl *client.Client) error {
		out, err := cl.CreateClaim(ctx, req)
		if err != nil {
			return err
		}
		fmt.Fprintf(output.Stderr, "claim %s for the template %s, valid until %s\n", out.Name, out.Template, out.Expires)
		if out.Code != "" {
			fmt.Fprintln(output.Stderr, "claim code (not shown again):")
			fmt.Fprintln(output.Stdout, out.Code)
		}
		if c.Issue == "" {
			return nil
		}
		_, err = files[c.Issue+".pem"].WriteString(out.Certificate)
		_, errKey := files[c.Issue+".key"].WriteString(out.Key)
		return errors.Join(err, errKey)
	})
	for name, f := range files {
		err = errors.Join(err, f.Close())
		if err != nil {
			_ = os.Remove(name) // it is empty, or of a claim that nobody has whole
		}
	}
	return err
}

type claimListCmd struct {
	connect.APIFlags
	JSON bool `name:"json" help:"Print JSON, one claim per line."`
}

// Run implements kong.
func (c *claimListCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		list, err := cl.Claims(ctx)
		if err != nil {
			return err
		}
		t := output.NewTable(output.Stdout, "CLAIM", "TEMPLATE", "METHOD", ">DEVICES", "EXPIRES", "NOTE")
		for i := range list {
			one := &list[i]
			if c.JSON {
				if err := output.JSONLine(output.Stdout, *one); err != nil {
					return err
				}
				continue
			}
			devices, expires := strconv.FormatUint(one.Brought, 10), one.Expires.String()
			if one.Devices > 0 {
				devices += " of " + strconv.FormatUint(one.Devices, 10)
			}
			if int64(one.Expires) <= time.Now().UnixMicro() {
				expires += " (ended)"
			}
			t.Row(one.Name, one.Template, one.Method, devices, expires, output.Printable(one.Note))
		}
		if c.JSON {
			return nil
		}
		return t.Flush()
	})
}

type claimRevokeCmd struct {
	connect.APIFlags
	Name []string `arg:"" help:"Names of the claims."`
}

// Run implements kong.
func (c *claimRevokeCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		for _, name := range c.Name {
			if err := cl.RevokeClaim(ctx, name); err != nil {
				return err
			}
			fmt.Fprintln(output.Stdout, name, "revoked; provisioned devices are unaffected")
		}
		return nil
	})
}
