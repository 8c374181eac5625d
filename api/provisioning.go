package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/auth"
	"github.com/sluice-iot/sluice/internal/control/identity/provision"
)

// Provisioning says how devices come in.
type Provisioning interface {
	// Templates lists them by name.
	Templates(ctx context.Context) ([]Template, error)
	// PutTemplate replaces one, and returns when every node that can be reached follows it. ErrInvalid says what is
	// wrong with it.
	PutTemplate(ctx context.Context, name, text string) error
	// RemoveTemplate does the same without it; ErrNotFound when there is none, ErrConflict while a claim is for it.
	RemoveTemplate(ctx context.Context, name string) error
	// Claims lists them by name, with the devices that they have brought in.
	Claims(ctx context.Context) ([]Claim, error)
	// CreateClaim makes one. ErrInvalid says what is wrong with the request.
	CreateClaim(ctx context.Context, req ClaimRequest) (NewClaim, error)
	// RevokeClaim returns when no node that can be reached lets a device in with it; ErrNotFound when there is none.
	RevokeClaim(ctx context.Context, name string) error
}

func (s *Server) provisioningRoutes(mux *http.ServeMux) {
	b := s.backend.Provisioning
	if b == nil {
		return
	}
	const templates = "/api/v1/provisioning-templates"
	register(s, auth.Viewer, huma.Operation{OperationID: "provisioning-templates", Method: http.MethodGet, Path: templates, Summary: "List provisioning templates", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *params) (TemplateList, error) {
			list, err := b.Templates(ctx)
			return TemplateList{Templates: notNil(list)}, err
		})
	name := []*huma.Param{pathParam("name", "template")}
	text := map[string]*huma.MediaType{"application/yaml": {Schema: stringSchema()}}
	s.plain(mux, auth.Viewer, huma.Operation{
		OperationID: "provisioning-template", Method: http.MethodGet, Path: templates + "/{name}", Summary: "Get a provisioning template", Parameters: name,
		Responses: map[string]*huma.Response{"200": {Description: "The document as submitted", Content: text}},
	}, s.getTemplate)
	s.plain(mux, auth.Admin, huma.Operation{
		OperationID: "put-provisioning-template", Method: http.MethodPut, Path: templates + "/{name}", Summary: "Create or replace a provisioning template", Parameters: name,
		Description: "Uses the AWS IoT Core template format, as JSON or YAML. A template with unsupported elements is rejected, and the error lists them.",
		RequestBody: &huma.RequestBody{Required: true, Description: "the template, at most 20 KiB", Content: text},
		Responses:   map[string]*huma.Response{"204": {Description: "Applied"}},
	}, s.putTemplate)
	s.act(auth.Admin, huma.Operation{OperationID: "remove-provisioning-template", Method: http.MethodDelete, Path: templates + "/{name}", Summary: "Delete a provisioning template, keeping its devices", Parameters: name},
		func(ctx context.Context, p *params) error { return b.RemoveTemplate(ctx, p.path("name")) })

	const claims = "/api/v1/claims"
	register(s, auth.Operator, huma.Operation{OperationID: "claims", Method: http.MethodGet, Path: claims, Summary: "List provisioning claims", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *params) (ClaimList, error) {
			list, err := b.Claims(ctx)
			return ClaimList{Claims: notNil(list)}, err
		})
	receive(s, auth.Operator, huma.Operation{OperationID: "create-claim", Method: http.MethodPost, Path: claims, Summary: "Create a claim; its secret is shown only once", DefaultStatus: http.StatusCreated},
		func(ctx context.Context, req *ClaimRequest) (NewClaim, error) {
			out, err := b.CreateClaim(ctx, *req)
			infoOf(ctx).entry.Detail(map[string]string{"name": out.Name}) // a random one is not in the request
			return out, err
		})
	s.act(auth.Operator, huma.Operation{
		OperationID: "revoke-claim", Method: http.MethodDelete, Path: claims + "/{name}", Summary: "Revoke a claim on all nodes, keeping the devices it provisioned",
		Parameters: []*huma.Param{pathParam("name", "claim name")},
	}, func(ctx context.Context, p *params) error { return b.RevokeClaim(ctx, p.path("name")) })
}

func (s *Server) getTemplate(w http.ResponseWriter, r *http.Request, p *params) error {
	list, err := s.backend.Provisioning.Templates(r.Context())
	if err != nil {
		return err
	}
	for i := range list {
		if list[i].Name == p.path("name") {
			return writeDocument(w, list[i].Text)
		}
	}
	return newProblem(http.StatusNotFound, "template %s not found: see GET /api/v1/provisioning-templates", p.path("name"))
}

func (s *Server) putTemplate(w http.ResponseWriter, r *http.Request, p *params) error {
	text, err := s.readDocument(r, provision.TemplateBytesMax, "the template is empty: use DELETE to remove a template")
	if err != nil {
		return err
	}
	if err := s.backend.Provisioning.PutTemplate(r.Context(), p.path("name"), text); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}
