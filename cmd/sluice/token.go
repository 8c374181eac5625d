package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/auth"
)

type tokenCmd struct {
	Create tokenCreateCmd `cmd:"" role:"admin" help:"Make a token, and print it: once and never again."`
	List   tokenListCmd   `cmd:"" role:"admin" help:"List tokens with their roles and when they were used last."`
	Revoke tokenRevokeCmd `cmd:"" role:"admin" help:"Make tokens invalid on all nodes."`
}

type tokenCreateCmd struct {
	apiFlag
	Name    string `arg:"" help:"Name of the person or program that it is for."`
	Role    string `required:"" enum:"telemetry,viewer,operator,admin" help:"What it allows: telemetry (send it, and nothing else), viewer, operator or admin."`
	Expires string `default:"90d" help:"How long it is valid, 1m to 3660d."`
	AWS     bool   `name:"aws" help:"Make it an access key for boto3, the aws tool and other AWS SDKs, and print it as their environment variables."`
}

// Help implements kong.
func (tokenCreateCmd) Help() string {
	return "The first token is made on a node, by somebody who may read its data directory: --token-file DATA/admin.token"
}

// Run implements kong.
func (c *tokenCreateCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		t, err := cl.CreateToken(ctx, api.TokenRequest{Name: c.Name, Role: auth.Role(c.Role), Expires: c.Expires, AWS: c.AWS})
		if err != nil {
			return err
		}
		fmt.Fprintf(stderr, "token of %s, role %s, valid until %s. It is not shown again:\n", t.Name, t.Role, t.Expires)
		if c.AWS {
			fmt.Fprintf(stdout, "AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\n", t.AccessKeyID, t.Secret)
		} else {
			fmt.Fprintln(stdout, t.Secret)
		}
		return nil
	})
}

type tokenListCmd struct{ apiFlag }

// Run implements kong.
func (c *tokenListCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		list, err := cl.Tokens(ctx)
		if err != nil {
			return err
		}
		columns := []string{"TOKEN", "ROLE", "EXPIRES", "LAST USED"}
		if slices.ContainsFunc(list, func(t api.Token) bool { return t.AccessKeyID != "" }) {
			columns = append(columns, "AWS ACCESS KEY")
		}
		t := newTable(stdout, columns...)
		for _, one := range list {
			expires, used := one.Expires.String(), one.LastUsed
			if int64(one.Expires) <= time.Now().UnixMicro() {
				expires += " (expired)"
			}
			if used == "" {
				used = "never"
			}
			t.row([]string{one.Name, string(one.Role), expires, used, cmp.Or(one.AccessKeyID, "-")}[:len(columns)]...)
		}
		return t.flush()
	})
}

type tokenRevokeCmd struct {
	apiFlag
	Name []string `arg:"" help:"Names of the tokens."`
}

// Run implements kong.
func (c *tokenRevokeCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		for _, name := range c.Name {
			if err := cl.RevokeToken(ctx, name); err != nil {
				return err
			}
			fmt.Fprintln(stdout, name, "revoked")
		}
		return nil
	})
}
