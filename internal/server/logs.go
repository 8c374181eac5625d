package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// Logs is what the nodes write to their logs.
type Logs interface {
	// LogLevels tells the level of every node, after change if that is not nil.
	// ErrInvalid for a change that cannot be made anywhere.
	LogLevels(ctx context.Context, change *v1.LogChange) ([]v1.LogLevel, error)
}

func (s *Server) logRoutes() {
	if s.backend.Logs == nil {
		return
	}
	register(s, rbac.Viewer, huma.Operation{OperationID: "log", Method: http.MethodGet, Path: "/api/v1/log", Summary: "Get the log level of each node", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *params) (v1.LogLevels, error) {
			levels, err := s.backend.Logs.LogLevels(ctx, nil)
			return v1.LogLevels{Nodes: notNil(levels)}, err
		})
	receive(s, rbac.Operator, huma.Operation{
		OperationID: "set-log", Method: http.MethodPut, Path: "/api/v1/log", Summary: "Set the log level of running nodes", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, change *v1.LogChange) (v1.LogLevels, error) {
		levels, err := s.backend.Logs.LogLevels(ctx, change)
		return v1.LogLevels{Nodes: notNil(levels)}, err
	})
}
