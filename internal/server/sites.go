package server

import (
	"context"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// Sites manages edge sites. Errors wrap ErrInvalid, ErrNotFound or ErrConflict where one applies.
type Sites interface {
	// List returns all sites by ID.
	List(ctx context.Context) ([]v1.Site, error)
	Site(ctx context.Context, id string) (v1.Site, error)
	Create(ctx context.Context, req *v1.SiteRequest) (v1.SiteEnrollment, error)
	// NewCode replaces the enrollment code of a site.
	NewCode(ctx context.Context, id string, req *v1.SiteCodeRequest) (v1.SiteEnrollment, error)
	Update(ctx context.Context, id string, change *v1.SiteSettings) (v1.Site, error)
	Delete(ctx context.Context, id string) error
	// Untrusting returns the gateways that have not been sent the new CA of a rotation.
	Untrusting(context.Context) ([]string, error)
}

func (s *Server) siteRoutes() {
	b := s.backend.Sites
	if b == nil {
		return
	}
	const all, one = "/api/v1/sites", "/api/v1/sites/{id}"
	id := []*huma.Param{pathParam("id", "site ID")}
	register(s, rbac.Viewer, huma.Operation{OperationID: "sites", Method: http.MethodGet, Path: all, Summary: "List edge sites", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *params) (v1.SiteList, error) {
			list, err := b.List(ctx)
			return v1.SiteList{Sites: notNil(list)}, err
		})
	register(s, rbac.Viewer, huma.Operation{OperationID: "site", Method: http.MethodGet, Path: one, Summary: "Get an edge site", Parameters: id, DefaultStatus: http.StatusOK},
		func(ctx context.Context, p *params) (v1.Site, error) { return b.Site(ctx, p.path("id")) })
	receive(s, rbac.Operator, huma.Operation{OperationID: "create-site", Method: http.MethodPost, Path: all, Summary: "Create an edge site and its enrollment code", DefaultStatus: http.StatusCreated},
		func(ctx context.Context, req *v1.SiteRequest) (v1.SiteEnrollment, error) { return b.Create(ctx, req) })
	receiveAt(s, rbac.Operator, huma.Operation{OperationID: "create-site-code", Method: http.MethodPost, Path: one + "/code", Summary: "Replace the enrollment code of an edge site", Parameters: id},
		func(ctx context.Context, p *params, req *v1.SiteCodeRequest) (v1.SiteEnrollment, error) {
			return b.NewCode(ctx, p.path("id"), req)
		})
	receiveAt(s, rbac.Operator, huma.Operation{OperationID: "update-site", Method: http.MethodPatch, Path: one, Summary: "Change the settings of an edge site", Parameters: id},
		func(ctx context.Context, p *params, change *v1.SiteSettings) (v1.Site, error) {
			return b.Update(ctx, p.path("id"), change)
		})
	s.act(rbac.Operator, huma.Operation{OperationID: "delete-site", Method: http.MethodDelete, Path: one, Summary: "Delete an edge site, keeping its devices and their readings", Parameters: id},
		func(ctx context.Context, p *params) error { return b.Delete(ctx, p.path("id")) })
}

// siteDetails is auditDetails for the requests about sites.
func siteDetails(body any) map[string]string {
	switch r := body.(type) {
	case *v1.SiteSettings:
		return map[string]string{"devices": strings.Join(r.Devices, ","), "offline_after": r.OfflineAfter, "certificate_lifetime": r.CertificateLifetime}
	case *v1.SiteCodeRequest:
		return map[string]string{"expires": r.Expires}
	case *v1.SiteRequest:
		details := siteDetails(&r.SiteSettings)
		details["name"], details["expires"] = r.ID, r.Expires
		return details
	}
	return nil
}
