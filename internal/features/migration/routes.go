package migration

import (
	"context"
	"net/http"
	"strconv"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

type routes struct {
	*httpapi.Server
	service *Service
}

// AddRoutes adds the routes of the migration to a database to a server.
func AddRoutes(server *httpapi.Server, service *Service) {
	s := &routes{Server: server, service: service}
	s.migrationRoutes()

	// The URL has a password.
	httpapi.AuditFields(server, func(r *v1.MigrationRequest) map[string]string {
		return map[string]string{"confirm": strconv.FormatBool(r.Confirm)}
	})
}

func (s *routes) migrationRoutes() {
	migration := s.service
	const path = "/api/v1/store/migration"
	httpapi.Register(s.Server, rbac.Admin, huma.Operation{
		OperationID: "store-migration", Method: http.MethodGet, Path: path, DefaultStatus: http.StatusOK,
		Summary: "Show the progress of the migration to a database",
	}, func(ctx context.Context, _ *httpapi.Params) (v1.Migration, error) { return migration.Status(ctx) })
	httpapi.ReceiveAt(s.Server, rbac.Admin, huma.Operation{
		OperationID: "start-store-migration", Method: http.MethodPut, Path: path, Summary: "Move from the embedded store to a database",
		Description: "The cluster copies its files, compares the result and switches, while it keeps serving. It cannot switch back.",
	}, func(ctx context.Context, _ *httpapi.Params, q *v1.MigrationRequest) (v1.Migration, error) {
		return migration.Start(ctx, *q)
	})
	s.RegisterAction(rbac.Admin, huma.Operation{
		OperationID: "cancel-store-migration", Method: http.MethodDelete, Path: path, Summary: "Cancel the migration to a database",
	}, func(ctx context.Context, _ *httpapi.Params) error { return migration.Cancel(ctx) })
}
