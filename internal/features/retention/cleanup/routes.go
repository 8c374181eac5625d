package cleanup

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

// AddRoutes adds the routes of usage and pruning to a server.
func AddRoutes(server *httpapi.Server, service *Service) {
	s := &routes{Server: server, service: service}
	s.cleanupRoutes()

	httpapi.AuditFields(server, func(r *v1.PruneSessions) map[string]string {
		return map[string]string{"prefix": r.Prefix, "contains": r.Contains, "offline_for": r.OfflineFor, "confirm": strconv.FormatBool(r.Confirm)}
	})
}

func (s *routes) cleanupRoutes() {
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "usage", Method: http.MethodGet, Path: "/api/v1/usage", DefaultStatus: http.StatusOK,
		Summary: "Get the memory and disk usage of each node, by kind and largest owner",
	}, func(ctx context.Context, _ *httpapi.Params) (v1.Usage, error) { return s.service.Usage(ctx) })
	httpapi.Receive(s.Server, rbac.Operator, huma.Operation{
		OperationID: "prune-sessions", Method: http.MethodPost, Path: "/api/v1/sessions/prune", DefaultStatus: http.StatusOK,
		Summary: "Count or end the persistent sessions of offline clients that match a filter",
	}, func(ctx context.Context, req *v1.PruneSessions) (v1.PrunedSessions, error) {
		return s.service.PruneSessions(ctx, req)
	})
}
