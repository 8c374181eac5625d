package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
)

type claimCmd struct {
	Create claimCreateCmd `cmd:"" role:"operator" help:"Make a claim, and print it: once and never again."`
	List   claimListCmd   `cmd:"" role:"operator" help:"List claims with the devices that they have brought in."`
	Revoke claimRevokeCmd `cmd:"" role:"operator" help:"Take claims away on all nodes; their devices stay."`
}

type claimCreateCmd struct {
	apiFlag
	Template string `arg:"" help:"Template that says what becomes of the devices."`
	Name     string `help:"Name of the claim; default: a random one."`
	Expires  string `placeholder:"TIME" help:"How long it is good: 5m for a QR code, 1m to 3660d; default: 1h, a certificate 365d."`
	Devices  uint64 `placeholder:"N" help:"How many devices it may bring in; default: any number."`
	Rate     int64  `placeholder:"N" help:"How many a second; default: 100."`
	Again    bool   `help:"Also devices that have logged in before, after a reset. Whoever has the claim can take over any of them."`
	Note     string `placeholder:"TEXT" help:"What to remember of it."`

	Certificate string `group:"Certificate that devices share, in place of a code:" placeholder:"FILE" xor:"how" help:"One that they have (PEM), whoever issued it."`
	Fingerprint string `group:"Certificate that devices share, in place of a code:" placeholder:"HEX" xor:"how" help:"Its SHA-256; AWS calls it certificateId."`
	Issue       string `group:"Certificate that devices share, in place of a code:" placeholder:"NAME" xor:"how" help:"Make one, and write it to the new files NAME.pem and NAME.key."`
}

// Help implements kong.
func (claimCreateCmd) Help() string {
	return `A device without a credential of its own shows the claim, and gets a certificate:

  sluice claim create lamps --expires 5m
  openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj / -keyout lamp.key -out lamp.csr
  curl --fail-with-body --cacert ca.pem -H "Authorization: Bearer CODE" --data-binary @lamp.csr \
    "https://NODE:8080/api/v1/provision?SerialNumber=7" -o lamp.pem

Devices built for AWS IoT Core do the same over MQTT, with the certificate that they share.`
}

// Run implements kong.
func (c *claimCreateCmd) Run(ctx context.Context) error {
	req := api.ClaimRequest{Template: c.Template, Name: c.Name, Expires: c.Expires, Devices: c.Devices, Rate: c.Rate, Again: c.Again, Note: c.Note,
		Fingerprint: c.Fingerprint, Issue: c.Issue != ""}
	if c.Certificate != "" {
		text, err := readText(c.Certificate)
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
	err := c.with(func(cl *client.Client) error {
		out, err := cl.CreateClaim(ctx, req)
		if err != nil {
			return err
		}
		fmt.Fprintf(stderr, "claim %s for the template %s, valid until %s\n", out.Name, out.Template, out.Expires)
		if out.Code != "" {
			fmt.Fprintln(stderr, "the code, which is not shown again:")
			fmt.Fprintln(stdout, out.Code)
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
	apiFlag
	JSON bool `name:"json" help:"Print JSON, one claim a line."`
}

// Run implements kong.
func (c *claimListCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		list, err := cl.Claims(ctx)
		if err != nil {
			return err
		}
		t := newTable(stdout, "CLAIM", "TEMPLATE", "METHOD", ">DEVICES", "EXPIRES", "NOTE")
		for i := range list {
			one := &list[i]
			if c.JSON {
				if err := printLine(stdout, *one); err != nil {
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
			t.row(one.Name, one.Template, one.Method, devices, expires, printable(one.Note))
		}
		if c.JSON {
			return nil
		}
		return t.flush()
	})
}

type claimRevokeCmd struct {
	apiFlag
	Name []string `arg:"" help:"Names of the claims."`
}

// Run implements kong.
func (c *claimRevokeCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		for _, name := range c.Name {
			if err := cl.RevokeClaim(ctx, name); err != nil {
				return err
			}
			fmt.Fprintln(stdout, name, "revoked; the devices that it has brought in stay")
		}
		return nil
	})
}
