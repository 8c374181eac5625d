package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// Migration moves the cluster from the embedded store to a database. No result or error contains a password.
type Migration interface {
	Status(context.Context) (v1.Migration, error)
	// Start begins a migration, or updates the one under way, without waiting for it. It may be repeated.
	Start(context.Context, v1.MigrationRequest) (v1.Migration, error)
	// Cancel returns ErrConflict after the switch, and ErrNotFound if there has been no migration.
	Cancel(context.Context) error
}

func (s *Server) migrationRoutes() {
	migration := s.backend.Migration
	if migration == nil {
		return
	}
	const path = "/api/v1/store/migration"
	register(s, rbac.Admin, huma.Operation{
		OperationID: "store-migration", Method: http.MethodGet, Path: path, DefaultStatus: http.StatusOK,
		Summary: "Show the progress of the migration to a database",
	}, func(ctx context.Context, _ *params) (v1.Migration, error) { return migration.Status(ctx) })
	receiveAt(s, rbac.Admin, huma.Operation{
		OperationID: "start-store-migration", Method: http.MethodPut, Path: path, Summary: "Move from the embedded store to a database",
		Description: "The cluster copies its files, compares the result and switches, while it keeps serving. It cannot switch back.",
	}, func(ctx context.Context, _ *params, q *v1.MigrationRequest) (v1.Migration, error) {
		return migration.Start(ctx, *q)
	})
	s.act(rbac.Admin, huma.Operation{
		OperationID: "cancel-store-migration", Method: http.MethodDelete, Path: path, Summary: "Cancel the migration to a database",
	}, func(ctx context.Context, _ *params) error { return migration.Cancel(ctx) })
}
