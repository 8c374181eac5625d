package identity

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/identity/provision"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

func (s *routes) provisioningRoutes() {
	b := s.service
	c := httpapi.Collection{Server: s.Server, Path: "/api/v1/provisioning-templates", Noun: "provisioning-template", Kind: "template", Role: rbac.Admin}
	c.BytesMax = provision.TemplateBytesMax
	httpapi.ListRoute(c, "List provisioning templates", b.Templates, func(l []v1.Template) v1.TemplateList { return v1.TemplateList{Templates: l} })
	httpapi.GetTextRoute(c, b.Templates, func(t v1.Template) (string, string) { return t.Name, t.Text })
	httpapi.SetTextRoute(c, "Uses the AWS IoT Core template format, as JSON or YAML. The error lists any unsupported elements.", b.PutTemplate)
	httpapi.DeleteRoute(c, "Delete a provisioning template, keeping its devices", b.RemoveTemplate)

	const claims = "/api/v1/claims"
	c = httpapi.Collection{Server: s.Server, Path: claims, Noun: "claim", Role: rbac.Operator, ReadRole: rbac.Operator, DeleteVerb: "revoke"}
	httpapi.ListRoute(c, "List provisioning claims", b.Claims, func(l []v1.Claim) v1.ClaimList { return v1.ClaimList{Claims: l} })
	httpapi.Receive(s.Server, rbac.Operator, huma.Operation{OperationID: "create-claim", Method: http.MethodPost, Path: claims, Summary: "Create a claim; its secret is shown only once", DefaultStatus: http.StatusCreated},
		func(ctx context.Context, req *v1.ClaimRequest) (v1.NewClaim, error) {
			out, err := b.CreateClaim(ctx, *req)
			httpapi.AuditDetails(ctx, map[string]string{"name": out.Name}) // a random one is not in the request
			return out, err
		})
	httpapi.DeleteRoute(c, "Revoke a claim on all nodes, keeping the devices it provisioned", b.RevokeClaim)
}
