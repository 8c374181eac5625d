package hold

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

type routes struct {
	*httpapi.Server
	service Service
}

// AddRoutes adds the routes of the hold to a server.
func AddRoutes(server *httpapi.Server, service Service) {
	s := &routes{Server: server, service: service}
	s.holdRoutes()
}

func (s *routes) holdRoutes() {
	b := s.service
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "hold", Method: http.MethodGet, Path: "/api/v1/cluster/hold", DefaultStatus: http.StatusOK,
		Summary: "List the state that is withheld from devices after a restore, recovery or rollback",
	}, func(ctx context.Context, _ *httpapi.Params) (v1.Hold, error) { return b.Hold(ctx) })
	httpapi.Receive(s.Server, rbac.Admin, huma.Operation{
		OperationID: "resume-cluster", Method: http.MethodPost, Path: "/api/v1/cluster/resume", DefaultStatus: http.StatusOK,
		Summary: "Let the withheld state act on devices",
	}, func(ctx context.Context, req *v1.ResumeRequest) (v1.Hold, error) {
		if err := b.Resume(ctx, req); err != nil {
			return v1.Hold{}, err
		}
		return b.Hold(ctx)
	})
}
