package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// Holds shows and ends the hold that follows a restore, a recovery or a rollback.
type Holds interface {
	// Hold asks all shards.
	Hold(context.Context) (v1.Hold, error)
	// Resume returns ErrConflict if another hold is active than the request names. Shards follow within a second.
	Resume(context.Context, *v1.ResumeRequest) error
}

func (s *Server) holdRoutes() {
	b := s.backend.Holds
	if b == nil {
		return
	}
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "hold", Method: http.MethodGet, Path: "/api/v1/cluster/hold", DefaultStatus: http.StatusOK,
		Summary: "List the state that is withheld from devices after a restore, recovery or rollback",
	}, func(ctx context.Context, _ *params) (v1.Hold, error) { return b.Hold(ctx) })
	receive(s, rbac.Admin, huma.Operation{
		OperationID: "resume-cluster", Method: http.MethodPost, Path: "/api/v1/cluster/resume", DefaultStatus: http.StatusOK,
		Summary: "Let the withheld state act on devices",
	}, func(ctx context.Context, req *v1.ResumeRequest) (v1.Hold, error) {
		if err := b.Resume(ctx, req); err != nil {
			return v1.Hold{}, err
		}
		return b.Hold(ctx)
	})
}
