package sites

import (
	"context"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

type routes struct {
	*httpapi.Server
	service *Service
}

// AddRoutes adds the routes of edge sites to a server.
func AddRoutes(server *httpapi.Server, service *Service) {
	s := &routes{Server: server, service: service}
	s.siteRoutes()

	httpapi.AuditFields(server, settingsDetails)
	httpapi.AuditFields(server, func(r *v1.SiteCodeRequest) map[string]string {
		return map[string]string{"expires": r.Expires}
	})
	httpapi.AuditFields(server, func(r *v1.SiteRequest) map[string]string {
		details := settingsDetails(&r.SiteSettings)
		details["name"] = r.ID
		details["expires"] = r.Expires
		return details
	})
}

func (s *routes) siteRoutes() {
	b := s.service
	const all, one = "/api/v1/sites", "/api/v1/sites/{id}"
	id := []*huma.Param{httpapi.PathParam("id", "site ID")}
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{OperationID: "sites", Method: http.MethodGet, Path: all, Summary: "List edge sites", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *httpapi.Params) (v1.SiteList, error) {
			list, err := b.List(ctx)
			return v1.SiteList{Sites: httpapi.NotNil(list)}, err
		})
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{OperationID: "site", Method: http.MethodGet, Path: one, Summary: "Get an edge site", Parameters: id, DefaultStatus: http.StatusOK},
		func(ctx context.Context, p *httpapi.Params) (v1.Site, error) { return b.Site(ctx, p.Path("id")) })
	httpapi.Receive(s.Server, rbac.Operator, huma.Operation{OperationID: "create-site", Method: http.MethodPost, Path: all, Summary: "Create an edge site and its enrollment code", DefaultStatus: http.StatusCreated},
		func(ctx context.Context, req *v1.SiteRequest) (v1.SiteEnrollment, error) { return b.Create(ctx, req) })
	httpapi.ReceiveAt(s.Server, rbac.Operator, huma.Operation{OperationID: "create-site-code", Method: http.MethodPost, Path: one + "/code", Summary: "Replace the enrollment code of an edge site", Parameters: id},
		func(ctx context.Context, p *httpapi.Params, req *v1.SiteCodeRequest) (v1.SiteEnrollment, error) {
			return b.NewCode(ctx, p.Path("id"), req)
		})
	httpapi.ReceiveAt(s.Server, rbac.Operator, huma.Operation{OperationID: "update-site", Method: http.MethodPatch, Path: one, Summary: "Change the settings of an edge site", Parameters: id},
		func(ctx context.Context, p *httpapi.Params, change *v1.SiteSettings) (v1.Site, error) {
			return b.Update(ctx, p.Path("id"), change)
		})
	s.RegisterAction(rbac.Operator, huma.Operation{OperationID: "delete-site", Method: http.MethodDelete, Path: one, Summary: "Delete an edge site, keeping its devices and their readings", Parameters: id},
		func(ctx context.Context, p *httpapi.Params) error { return b.Delete(ctx, p.Path("id")) })
}

func settingsDetails(r *v1.SiteSettings) map[string]string {
	return map[string]string{"devices": strings.Join(r.Devices, ","), "offline_after": r.OfflineAfter, "certificate_lifetime": r.CertificateLifetime}
}
