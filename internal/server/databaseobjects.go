package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

func (s *Server) deletionEffectsRoute() {
	register(s, rbac.Operator, huma.Operation{
		OperationID: "deletion-effects", Method: http.MethodGet, Path: "/api/v1/store/deletion-effects", DefaultStatus: http.StatusOK,
		Summary: "List the aggregates, views and foreign keys of users that a deletion of data affects",
	}, func(ctx context.Context, _ *params) (v1.DeletionEffects, error) {
		out := v1.DeletionEffects{Warnings: []string{}}
		if s.backend.Database == nil {
			return out, nil
		}
		effects, err := s.backend.Database.DeletionEffects(ctx)
		out.Warnings = append(out.Warnings, effects...)
		return out, err
	})
}
