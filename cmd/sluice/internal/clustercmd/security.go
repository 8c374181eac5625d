package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

type securityCmd struct {
	Show  securityShowCmd  `cmd:"" role:"viewer" default:"withargs" help:"Show whether clients need credentials."`
	Close securityCloseCmd `cmd:"" role:"admin" help:"Require credentials on every listener of every node, after showing who would be locked out."`
	Open  securityOpenCmd  `cmd:"" role:"admin" help:"Allow HTTP requests without credentials. For devices, see sluice device logins."`
}

type securityShowCmd struct{ connect.APIFlags }

// Run implements kong.
func (c *securityShowCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		state, err := cl.Security(ctx)
		if err == nil {
			printSecurity(state)
		}
		return err
	})
}

const closedMessage = "the cluster is closed: every listener of every node requires credentials"

func printSecurity(state v1.Security) {
	if state.Closed {
		fmt.Fprintln(output.Stdout, closedMessage)
		return
	}
	fmt.Fprintln(output.Stdout, "the cluster is not closed: see sluice cluster security close")
	fmt.Fprintln(output.Stdout, "device logins:", state.DeviceLogins)
	fmt.Fprintln(output.Stdout, "anonymous HTTP role:", state.Anonymous)
	for _, node := range slices.Sorted(maps.Keys(state.Nodes)) {
		if role := state.Nodes[node]; role != state.Anonymous {
			fmt.Fprintf(output.Stdout, "  %s grants only %s: see its http.auth.anonymous\n", node, role)
		}
	}
}

// printFirstSteps tells how to get into a new cluster that requires credentials.
func printFirstSteps(ctx context.Context, cl *client.Client) {
	state, err := cl.Security(ctx)
	problem, _ := errors.AsType[*client.Error](err)
	lockedOut := problem != nil && problem.Status == http.StatusUnauthorized
	if lockedOut || err == nil && state.Anonymous == rbac.None {
		fmt.Fprintln(output.Stdout, "  The API requires a token. To log in, run on a node, where DATA is its data directory:")
		fmt.Fprintln(output.Stdout, "    export SLUICE_TOKEN=$(sluice token create NAME --role admin --token-file DATA/admin.token)")
	}
	if lockedOut || state.DeviceLogins == "required" {
		fmt.Fprintln(output.Stdout, "  Devices require credentials. To add one, and print its MQTT password:")
		fmt.Fprintln(output.Stdout, "    sluice device register ID --token")
	}
}

type securityCloseCmd struct {
	connect.APIFlags
	DryRun  bool `xor:"mode" help:"Only show who would be locked out."`
	Confirm bool `xor:"mode" help:"Close the cluster even if clients would be locked out."`

	Keep          []string `placeholder:"KIND/NAME" help:"Credentials from anonymous callers that stay valid, named as in the dry run, such as token/ci; or devices, or all."`
	RevokeDevices bool     `help:"Revoke the device credentials from anonymous callers that --keep does not name."`
}

// Help implements kong.
func (securityCloseCmd) Help() string {
	return "No restart is needed. If you call it without an admin token, it creates one and prints it. " +
		"Other tokens that anonymous callers have created are revoked."
}

// Run implements kong.
func (c *securityCloseCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		found, err := cl.LockoutsKeeping(ctx, c.Keep)
		if err != nil && (!c.Confirm || !errors.Is(err, v1.ErrUnavailable)) {
			return err
		}
		if err != nil {
			fmt.Fprintln(output.Stderr, "warning: the affected clients are unknown; admin.token in a node's data directory remains valid:", err)
		} else if len(found.Lockouts) == 0 {
			fmt.Fprintln(output.Stdout, "no known client would be locked out")
		}
		for _, line := range found.Lockouts {
			fmt.Fprintln(output.Stdout, "would be locked out:", line)
		}
		if c.DryRun {
			return nil
		}
		if len(found.Lockouts) > 0 && !c.Confirm {
			return errors.New("nothing was changed: give these clients credentials, then add --confirm")
		}
		return closeCluster(ctx, cl, v1.CloseRequest{Keep: c.Keep, RevokeDevices: c.RevokeDevices}, found.Caller)
	})
}

func closeCluster(ctx context.Context, cl *client.Client, req v1.CloseRequest, needsToken bool) error {
	if needsToken {
		name := "admin-" + time.Now().UTC().Format("20060102-150405")
		created, err := cl.CreateToken(ctx, v1.TokenRequest{Name: name, Role: rbac.Admin, Expires: "90d"})
		if err != nil {
			return err
		}
		fmt.Fprintf(output.Stdout, "your token %s is valid until %s, and is not shown again:\n  export SLUICE_TOKEN=%s\n", name, created.Expires, created.Secret)
		cl = cl.WithToken(created.Secret) // the caller's token stays valid
	}
	if err := cl.CloseClusterWith(ctx, req); err != nil {
		return err
	}
	fmt.Fprintln(output.Stdout, closedMessage)
	return nil
}

type securityOpenCmd struct {
	connect.APIFlags
	Anonymous string `required:"" enum:"telemetry,viewer,operator,admin" help:"Role of requests without credentials: telemetry, viewer, operator or admin. A node's http.auth.anonymous can restrict it."`
}

// Run implements kong.
func (c *securityOpenCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		state, err := cl.OpenCluster(ctx, v1.SecurityRequest{Anonymous: rbac.Role(c.Anonymous)})
		if err == nil {
			printSecurity(state)
		}
		return err
	})
}
