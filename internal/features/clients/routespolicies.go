package clients

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

func (s *routes) policyRoutes() {
	b := s.service
	c := httpapi.Collection{Server: s.Server, Path: "/api/v1/policies", Noun: "policy", Kind: "policy", Role: rbac.Admin, BytesMax: policy.TextBytesMax}
	httpapi.ListRoute(c, "List MQTT access policies (ACLs)", b.Policies, func(l []v1.Policy) v1.PolicyList { return v1.PolicyList{Policies: l} })
	httpapi.GetTextRoute(c, b.Policies, func(p v1.Policy) (string, string) { return p.Name, p.Text })
	httpapi.SetTextRoute(c, "Returns once every reachable node has applied the policy, including to open connections.", b.PutPolicy)
	httpapi.DeleteRoute(c, "Delete a policy; with no policies, all actions are allowed", b.RemovePolicy)
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "refusals", Method: http.MethodGet, Path: "/api/v1/refusals", Summary: "List denied MQTT actions, including dry-run denials, newest first",
		Description: "Each node keeps recent denials for 10,000 clients in memory.",
		Parameters:  []*huma.Param{httpapi.QueryParam("client", "filter by client id", httpapi.StringSchema())}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (v1.RefusalList, error) {
		list, err := s.service.Refusals(ctx, p.Query.Get("client"))
		return v1.RefusalList{Refusals: httpapi.NotNil(list)}, err
	})
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "explain", Method: http.MethodGet, Path: "/api/v1/explain", Summary: "Explain whether a device may perform an action on a topic, and which rule decides",
		Parameters: []*huma.Param{
			httpapi.QueryParam("device", "device identity", httpapi.StringSchema()),
			httpapi.QueryParam("action", "action to check", &huma.Schema{Type: huma.TypeString, Enum: []any{"connect", "publish", "retain", "subscribe", "receive", "store"}}),
			httpapi.QueryParam("topic", "topic or subscription filter", httpapi.StringSchema()),
			httpapi.QueryParam("client", "client id; default: the identity", httpapi.StringSchema()),
			httpapi.QueryParam("address", "IP address of the client", httpapi.StringSchema()),
		}, DefaultStatus: http.StatusOK,
	}, s.explain)
}

func (s *routes) explain(ctx context.Context, p *httpapi.Params) (out rbac.Explanation, err error) {
	v := p.Query
	who, action, err := policy.Question(v.Get("device"), v.Get("client"), v.Get("address"), v.Get("action"), v.Get("topic"))
	if err != nil {
		return out, httpapi.Invalidf("%v", err)
	}
	return s.service.Explain(ctx, who, action, v.Get("topic"))
}
