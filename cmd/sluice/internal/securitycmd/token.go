package securitycmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

// TokenCmd is the command "sluice token".
type TokenCmd struct {
	Create tokenCreateCmd `cmd:"" role:"admin" help:"Create an API token and print it. It is shown only once."`
	List   tokenListCmd   `cmd:"" role:"admin" help:"List tokens with their roles and time of last use."`
	Revoke tokenRevokeCmd `cmd:"" role:"admin" help:"Revoke tokens on all nodes."`
}

type tokenCreateCmd struct {
	connect.APIFlags
	Name    string   `arg:"" help:"Name of the user or program that will use the token."`
	Role    string   `required:"" enum:"telemetry,viewer,operator,admin" help:"Role: telemetry (can only send telemetry), viewer, operator or admin."`
	Allow   []string `sep:"none" placeholder:"ACTION" help:"Permit only these actions: read, ingest, feed, commands, shadows, alerts, metrics, plan, watch, publish. Repeat it, or use commas."`
	Group   []string `sep:"none" placeholder:"GROUP" help:"Permit only the devices in these groups. Repeat it, or use commas."`
	Manage  bool     `help:"With --group, also permit changes to the attributes, credentials, rules and silences of those groups."`
	Expires string   `default:"90d" help:"Validity period, 1m to 3660d."`
	AWS     bool     `name:"aws" help:"Create an access key for boto3, the AWS CLI and other AWS SDKs, and print it as environment variables."`

	Consumer []string `sep:"none" placeholder:"NAME" help:"With --allow feed, permit only this consumer. Repeat it for several."`
}

// Help implements kong.
func (tokenCreateCmd) Help() string {
	return "Create the first token on a node, as a user who can read its data directory: --token-file DATA/admin.token"
}

// Run implements kong.
func (c *tokenCreateCmd) Run(ctx context.Context) error {
	if c.Manage && c.Group == nil {
		return errors.New("--manage requires --group: without it, an operator manages all devices")
	}
	return c.With(func(cl *client.Client) error {
		t, err := cl.CreateToken(ctx, v1.TokenRequest{Name: c.Name, Role: rbac.Role(c.Role), Expires: c.Expires, AWS: c.AWS, Scope: c.scope()})
		if err != nil {
			return err
		}
		fmt.Fprintf(output.Stderr, "token for %s, role %s, valid until %s. It is not shown again:\n", t.Name, describeRole(&t.Token), t.Expires)
		if c.AWS {
			fmt.Fprintf(output.Stdout, "AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\n", t.AccessKeyID, t.Secret)
		} else {
			fmt.Fprintln(output.Stdout, t.Secret)
		}
		return nil
	})
}

// scope keeps empty values, so that an unset shell variable causes an error instead of an unlimited token.
func (c *tokenCreateCmd) scope() *rbac.Scope {
	if c.Allow == nil && c.Group == nil && c.Consumer == nil {
		return nil
	}
	scope := &rbac.Scope{Consumers: c.Consumer}
	for _, list := range c.Allow {
		for action := range strings.SplitSeq(list, ",") {
			scope.Allow = append(scope.Allow, rbac.Permission(action))
		}
	}
	for _, list := range c.Group {
		scope.Groups = append(scope.Groups, strings.Split(list, ",")...)
	}
	if c.Manage {
		scope.Manage = scope.Groups
	}
	return scope
}

func describeRole(t *v1.Token) string {
	text := string(t.Role)
	if t.Scope != nil && len(t.Scope.Allow) > 0 {
		text += fmt.Sprint(" ", t.Scope.Allow)
	}
	if t.Scope.HasGroups() {
		text += " in " + strings.Join(t.Scope.Groups, ",")
	}
	if t.Scope != nil && len(t.Scope.Consumers) > 0 {
		text += " as " + strings.Join(t.Scope.Consumers, ",")
	}
	if t.Scope.Manages() {
		text += ", manages " + strings.Join(t.Scope.Manage, ",")
	}
	return text
}

type tokenListCmd struct{ connect.APIFlags }

// Run implements kong.
func (c *tokenListCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		list, err := cl.Tokens(ctx)
		if err != nil {
			return err
		}
		columns := []string{"TOKEN", "ROLE", "EXPIRES", "LAST USED"}
		if slices.ContainsFunc(list, func(t v1.Token) bool { return t.AccessKeyID != "" }) {
			columns = append(columns, "AWS ACCESS KEY")
		}
		t := output.NewTable(output.Stdout, columns...)
		for _, one := range list {
			expires, used := one.Expires.String(), one.LastUsed
			if int64(one.Expires) <= time.Now().UnixMicro() {
				expires += " (expired)"
			}
			if used == "" {
				used = "never"
			}
			t.Row([]string{one.Name, describeRole(&one), expires, used, cmp.Or(one.AccessKeyID, "-")}[:len(columns)]...)
		}
		return t.Flush()
	})
}

type tokenRevokeCmd struct {
	connect.APIFlags
	Name []string `arg:"" help:"Names of the tokens."`
}

// Run implements kong.
func (c *tokenRevokeCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		for _, name := range c.Name {
			if err := cl.RevokeToken(ctx, name); err != nil {
				return err
			}
			fmt.Fprintln(output.Stdout, name, "revoked")
		}
		return nil
	})
}
