package identity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/identity/access"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
)

// AccessOf returns the anonymous roles of the peers that answer in time.
func (b *Service) AccessOf(ctx context.Context, peers []string) (nodes []access.Node) {
	ctx, cancel := context.WithTimeout(ctx, coordinator.ReportTimeout)
	defer cancel()
	for _, answer := range coordinator.ReportMethod.AskAll(ctx, b.Nodes, peers, struct{}{}) {
		if answer.Err == nil {
			nodes = append(nodes, accessOf(&answer.Value))
		}
	}
	return nodes
}

// ClosedSettings are the documents of a closed cluster.
func ClosedSettings() map[string]meta.Documents {
	return map[string]meta.Documents{
		access.Kind:      {Version: 1, Texts: map[string]string{access.Kind: access.Closed().Text()}},
		devices.Settings: {Version: 1, Texts: map[string]string{devices.Settings: string(devices.Required)}},
	}
}

// SecurityState reports whether the cluster requires a login.
func (b *Service) SecurityState(ctx context.Context) (v1.Security, error) {
	limit := access.Parse(b.Documents.Texts(ctx, access.Kind)[access.Kind])
	mode, err := devices.ParseMode(b.Documents.Texts(ctx, devices.Settings)[devices.Settings])
	state := v1.Security{
		Closed:       limit == access.Closed() && mode == devices.Required,
		Anonymous:    limit.Anonymous,
		DeviceLogins: string(mode),
		Nodes:        map[string]rbac.Role{},
	}
	for id, r := range b.Reports(ctx) {
		state.Nodes[string(id)] = accessOf(&r).Granted()
	}
	return state, err
}

// CloseCluster also revokes the credentials that anonymous callers have created.
// It revokes first, while an anonymous caller still may, and again for the credentials
// that were created in between. An unavailable audit log does not keep the cluster open.
func (b *Service) CloseCluster(ctx context.Context, req v1.CloseRequest) error {
	if _, err := b.ShardCount(); err != nil {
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
		return &apitype.UnavailableError{Reason: "the cluster is closed, but credentials of anonymous callers may remain: repeat the command: " + err.Error()}
	}
	return nil
}

// revokeFirstMax leaves a request the time to close the cluster.
const revokeFirstMax = 5 * time.Second

// requireCredentials closes the cluster with one log entry.
func (b *Service) requireCredentials(ctx context.Context) error {
	ctx, tx := b.Documents.Begin(ctx)
	for kind, documents := range ClosedSettings() {
		if err := b.ChangeDocument(ctx, kind, kind, coordinator.ReplaceWith(documents.Texts[kind])); err != nil {
			return err
		}
	}
	_, err := tx.Commit(ctx)
	if errors.Is(err, meta.ErrVersion) {
		return &apitype.UnavailableError{Reason: "nothing was changed, because of a concurrent change: retry"}
	}
	return err
}

// OpenAPI lets nodes grant a role to requests without credentials.
func (b *Service) OpenAPI(ctx context.Context, role rbac.Role) error {
	return b.ChangeDocument(ctx, access.Kind, access.Kind, coordinator.ReplaceWith(access.Limit{Anonymous: role, Declared: true}.Text()))
}

// accessOf returns a node's anonymous role.
func accessOf(r *coordinator.Report) access.Node {
	return access.Node{
		Configured: cmp.Or(rbac.Role(r.Settings["http.auth.anonymous"]), rbac.Admin),
		Limit:      cmp.Or(r.AnonymousLimit, rbac.Admin),
	}
}
