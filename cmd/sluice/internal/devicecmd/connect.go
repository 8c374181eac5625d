package devicecmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

type connectCmd struct {
	connect.APIFlags
	ID       string `arg:"" help:"Device id."`
	Password bool   `help:"The device has a password instead of a token."`
	Client   string `enum:",mosquitto,curl,python" default:"" placeholder:"NAME" help:"Print only the shell script for one client: mosquitto, curl or python."`
	JSON     bool   `name:"json" help:"Print JSON."`
}

// Help is shown with --help.
func (connectCmd) Help() string {
	return `The examples take the token or password from DEVICE_SECRET. With TLS, they save the CA as sluice-ca.pem.

  export DEVICE_SECRET=$(sluice device register pump-7 --token)
  sluice device connect pump-7 --client mosquitto | sh`
}

// Run implements kong.
func (c *connectCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		details, err := cl.DeviceConnection(ctx, c.ID, c.Password)
		switch {
		case err != nil:
			return err
		case c.JSON:
			return output.JSON(output.Stdout, details)
		case c.Client == "":
			return printConnection(output.Stdout, &details, "")
		}
		i := slices.IndexFunc(details.Examples, func(e v1.Snippet) bool { return e.Client == c.Client })
		if i < 0 {
			return fmt.Errorf("there is no example for %s with this device and cluster: omit --client to see the others", c.Client)
		}
		_, err = fmt.Fprintln(output.Stdout, strings.TrimSpace(details.Setup+"\n"+details.Examples[i].Text))
		return err
	})
}

// explainConnection follows a registration, which must not fail because of it.
func explainConnection(ctx context.Context, cl *client.Client, device string, password bool, token string) {
	if details, err := cl.DeviceConnection(ctx, device, password); err == nil {
		_ = printConnection(output.Stderr, &details, token) // the credential is printed all the same
		fmt.Fprintln(output.Stderr)
	}
}

// printConnection does not indent the examples, because that would break them when they are pasted. token may be "".
func printConnection(w io.Writer, c *v1.DeviceConnection, token string) error {
	var b strings.Builder
	if l := c.MQTT; l != nil {
		security := "without TLS"
		if l.TLS {
			security = "with TLS"
		}
		fmt.Fprintf(&b, "MQTT host   %s\nport        %d, %s\n", l.Host, l.Port, security)
	}
	fmt.Fprintf(&b, "client ID   %[1]s\nuser name   %[1]s\npassword    the device's token or password\ntopic       %s\n", c.Device, c.Topic)
	for _, note := range c.Notes {
		fmt.Fprintf(&b, "note: %s\n", note)
	}
	if token == "" {
		fmt.Fprintf(&b, "\n# Export the token or password as %s first.\n", v1.SecretVariable)
	} else {
		fmt.Fprintf(&b, "\n# Paste this first:\nexport %s=%s\n", v1.SecretVariable, token)
	}
	if c.Setup != "" {
		fmt.Fprintln(&b, c.Setup)
	}
	for _, e := range c.Examples {
		fmt.Fprintf(&b, "\n# Publish with %s:\n%s\n", e.Title, e.Text)
	}
	fmt.Fprintf(&b, "\n# See the result with sluice sub 'devices/%[1]s/#', or the reason for a refusal with sluice trace %[1]s\n", c.Device)
	_, err := io.WriteString(w, b.String())
	return err
}
