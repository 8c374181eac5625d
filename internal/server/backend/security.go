package backend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/features/identity/access"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/internal/server"
)

// Access returns a node's anonymous role.
func (r *Report) Access() access.Node {
	return access.Node{
		Configured: cmp.Or(rbac.Role(r.Settings["http.auth.anonymous"]), rbac.Admin),
		Limit:      cmp.Or(r.AnonymousLimit, rbac.Admin),
	}
}

// AccessOf returns the anonymous roles of the peers that answer in time.
func (b *Backend) AccessOf(ctx context.Context, peers []string) (nodes []access.Node) {
	ctx, cancel := context.WithTimeout(ctx, reportMax)
	defer cancel()
	for _, answer := range report.AskAll(ctx, b.Nodes, peers, struct{}{}) {
		if answer.Err == nil {
			nodes = append(nodes, answer.Value.Access())
		}
	}
	return nodes
}

// closedSettings are the documents of a closed cluster.
func closedSettings() map[string]meta.Documents {
	return map[string]meta.Documents{
		access.Kind:      {Version: 1, Texts: map[string]string{access.Kind: access.Closed().Text()}},
		devices.Settings: {Version: 1, Texts: map[string]string{devices.Settings: string(devices.Required)}},
	}
}

// SecurityState implements api.Security.
func (b *Backend) SecurityState(ctx context.Context) (v1.Security, error) {
	limit := access.Parse(b.Documents.Texts(ctx, access.Kind)[access.Kind])
	mode, err := devices.ParseMode(b.Documents.Texts(ctx, devices.Settings)[devices.Settings])
	state := v1.Security{
		Closed:       limit == access.Closed() && mode == devices.Required,
		Anonymous:    limit.Anonymous,
		DeviceLogins: string(mode),
		Nodes:        map[string]rbac.Role{},
	}
	for id, r := range b.Reports(ctx) {
		state.Nodes[string(id)] = r.Access().Granted()
	}
	return state, err
}

// CloseCluster implements api.Security. It revokes first, while an anonymous caller still may, and again for the credentials
// that were created in between. An unavailable audit log does not keep the cluster open.
func (b *Backend) CloseCluster(ctx context.Context, req v1.CloseRequest) error {
	if _, err := b.fleetShards(); err != nil {
		return err
	}
	open := b.grantsAdmin(ctx)
	first, cancel := context.WithTimeout(ctx, revokeFirstMax)
	defer cancel()
	if err := b.revokeAnonymous(first, req, open); errors.Is(err, v1.ErrConflict) {
		return fmt.Errorf("the cluster was not closed: %w", err)
	}
	if err := b.requireCredentials(ctx); err != nil {
		return err
	}
	if err := b.revokeAnonymous(ctx, req, open); err != nil {
		return &server.UnavailableError{Reason: "the cluster is closed, but credentials of anonymous callers may remain: repeat the command: " + err.Error()}
	}
	return nil
}

// revokeFirstMax leaves a request the time to close the cluster.
const revokeFirstMax = 5 * time.Second

// requireCredentials closes the cluster with one log entry.
func (b *Backend) requireCredentials(ctx context.Context) error {
	ctx, tx := b.Documents.Begin(ctx)
	for kind, documents := range closedSettings() {
		if err := b.changeDocument(ctx, kind, kind, replace(documents.Texts[kind])); err != nil {
			return err
		}
	}
	_, err := tx.Commit(ctx)
	if errors.Is(err, meta.ErrVersion) {
		return &server.UnavailableError{Reason: "nothing was changed, because of a concurrent change: retry"}
	}
	return err
}

// OpenAPI implements api.Security.
func (b *Backend) OpenAPI(ctx context.Context, role rbac.Role) error {
	return b.changeDocument(ctx, access.Kind, access.Kind, replace(access.Limit{Anonymous: role, Declared: true}.Text()))
}
