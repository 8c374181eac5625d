package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// Cleanup shows what fills the nodes, and ends abandoned sessions.
type Cleanup interface {
	// Usage asks all nodes, and needs no quorum.
	Usage(context.Context) (v1.Usage, error)
	// PruneSessions works on one page of the sessions. ErrInvalid for a request without a valid condition.
	PruneSessions(context.Context, *v1.PruneSessions) (v1.PrunedSessions, error)
}

func (s *Server) cleanupRoutes() {
	if s.backend.Cleanup == nil {
		return
	}
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "usage", Method: http.MethodGet, Path: "/api/v1/usage", DefaultStatus: http.StatusOK,
		Summary: "Get the memory and disk usage of each node, by kind and largest owner",
	}, func(ctx context.Context, _ *params) (v1.Usage, error) { return s.backend.Cleanup.Usage(ctx) })
	receive(s, rbac.Operator, huma.Operation{
		OperationID: "prune-sessions", Method: http.MethodPost, Path: "/api/v1/sessions/prune", DefaultStatus: http.StatusOK,
		Summary: "Count or end the persistent sessions of offline clients that match a filter",
	}, func(ctx context.Context, req *v1.PruneSessions) (v1.PrunedSessions, error) {
		return s.backend.Cleanup.PruneSessions(ctx, req)
	})
}
