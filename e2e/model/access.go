package model

import (
	"context"
	"errors"
	"fmt"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// accessKind is the scope of a token.
const accessKind = "access"

// writeAccess creates one token per load, which keeps a long run below the cluster's limit.
func (w *writer) writeAccess(ctx context.Context) error {
	if w.hasToken {
		return nil
	}
	w.hasToken = true
	name := fmt.Sprint("team-", w.unique())
	scope := &rbac.Scope{Allow: []rbac.Permission{rbac.PermitRead}, Groups: []string{name}}
	return w.set(ctx, key{accessKind, "", name}, fmt.Sprint(scope), func(ctx context.Context, cl *client.Client) error {
		_, err := cl.CreateToken(ctx, v1.TokenRequest{Name: name, Role: rbac.Viewer, Expires: "3000d", Scope: scope})
		if errors.Is(err, v1.ErrInvalid) { // an earlier attempt has created it
			return nil
		}
		return err
	})
}

func (r *run) readAccess(ctx context.Context, cl *client.Client, into observed) error {
	tokens, err := cl.Tokens(ctx)
	for _, t := range tokens {
		into.add(key{accessKind, "", t.Name}, fmt.Sprint(t.Scope))
	}
	return err
}
