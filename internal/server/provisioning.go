package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/identity/provision"
)

// Provisioning says how devices come in.
type Provisioning interface {
	// Templates lists them by name.
	Templates(ctx context.Context) ([]v1.Template, error)
	// PutTemplate replaces one, and returns when every node that can be reached follows it. ErrInvalid says what is
	// wrong with it.
	PutTemplate(ctx context.Context, name, text string) error
	// RemoveTemplate does the same without it; ErrNotFound when there is none, ErrConflict while a claim is for it.
	RemoveTemplate(ctx context.Context, name string) error
	// Claims lists them by name, with the devices that they have brought in.
	Claims(ctx context.Context) ([]v1.Claim, error)
	// CreateClaim makes one. ErrInvalid says what is wrong with the request.
	CreateClaim(ctx context.Context, req v1.ClaimRequest) (v1.NewClaim, error)
	// RevokeClaim returns when no node that can be reached lets a device in with it; ErrNotFound when there is none.
	RevokeClaim(ctx context.Context, name string) error
}

func (s *Server) provisioningRoutes(mux *http.ServeMux) {
	b := s.backend.Provisioning
	if b == nil {
		return
	}
	c := collection{Server: s, path: "/api/v1/provisioning-templates", noun: "provisioning-template", kind: "template", role: rbac.Admin}
	c.bytesMax = provision.TemplateBytesMax
	listRoute(c, "List provisioning templates", b.Templates, func(l []v1.Template) v1.TemplateList { return v1.TemplateList{Templates: l} })
	getTextRoute(c, mux, b.Templates, func(t v1.Template) (string, string) { return t.Name, t.Text })
	setTextRoute(c, mux, "Uses the AWS IoT Core template format, as JSON or YAML. The error lists any unsupported elements.", b.PutTemplate)
	deleteRoute(c, "Delete a provisioning template, keeping its devices", b.RemoveTemplate)

	const claims = "/api/v1/claims"
	c = collection{Server: s, path: claims, noun: "claim", role: rbac.Operator, readRole: rbac.Operator, deleteVerb: "revoke"}
	listRoute(c, "List provisioning claims", b.Claims, func(l []v1.Claim) v1.ClaimList { return v1.ClaimList{Claims: l} })
	receive(s, rbac.Operator, huma.Operation{OperationID: "create-claim", Method: http.MethodPost, Path: claims, Summary: "Create a claim; its secret is shown only once", DefaultStatus: http.StatusCreated},
		func(ctx context.Context, req *v1.ClaimRequest) (v1.NewClaim, error) {
			out, err := b.CreateClaim(ctx, *req)
			infoOf(ctx).entry.Detail(map[string]string{"name": out.Name}) // a random one is not in the request
			return out, err
		})
	deleteRoute(c, "Revoke a claim on all nodes, keeping the devices it provisioned", b.RevokeClaim)
}
