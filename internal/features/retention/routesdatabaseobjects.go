package retention

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

func (s *routes) deletionEffectsRoute() {
	httpapi.Register(s.Server, rbac.Operator, huma.Operation{
		OperationID: "deletion-effects", Method: http.MethodGet, Path: "/api/v1/store/deletion-effects", DefaultStatus: http.StatusOK,
		Summary: "List the aggregates, views and foreign keys of users that a deletion of data affects",
	}, func(ctx context.Context, _ *httpapi.Params) (v1.DeletionEffects, error) {
		out := v1.DeletionEffects{Warnings: []string{}}
		if s.service.Database == nil {
			return out, nil
		}
		effects, err := s.service.Database.DeletionEffects(ctx)
		out.Warnings = append(out.Warnings, effects...)
		return out, err
	})
}
