package securitycmd

import (
	"context"
	"fmt"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

// UserCmd is the command "sluice user".
type UserCmd struct {
	Logout userLogoutCmd `cmd:"" role:"admin" help:"End the console logins and JWTs of users on all nodes."`
}

type userLogoutCmd struct {
	connect.APIFlags
	Name []string `arg:"" help:"Names or subjects of the users, as in sluice audit list --action login."`
}

// Help implements kong.
func (userLogoutCmd) Help() string {
	return "Disable the user at the identity provider first, or they can log in again. The cluster has no list of users, so it cannot check the name."
}

// Run implements kong.
func (c *userLogoutCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		for _, name := range c.Name {
			if err := cl.LogOut(ctx, name); err != nil {
				return err
			}
			fmt.Fprintf(output.Stdout, "all logins with the name or subject %s have ended\n", name)
		}
		return nil
	})
}
