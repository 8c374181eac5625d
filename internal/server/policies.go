package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/policy"
)

// Policies say what MQTT clients may do.
type Policies interface {
	// Policies lists the documents by name.
	Policies(ctx context.Context) ([]v1.Policy, error)
	// PutPolicy replaces one, and returns when every node that can be reached follows it. ErrInvalid says what is
	// wrong with it.
	PutPolicy(ctx context.Context, name, text string) error
	// RemovePolicy does the same without it; ErrNotFound when there is none.
	RemovePolicy(ctx context.Context, name string) error
	// Explain says whether a client may do something, and why.
	Explain(ctx context.Context, who auth.Client, action auth.Action, topic string) (rbac.Explanation, error)
	// Refusals are the last ones of a client, or of all for "", the latest first.
	Refusals(ctx context.Context, client string) ([]v1.Refusal, error)
}

func (s *Server) policyRoutes(mux *http.ServeMux) {
	b := s.backend.Policies
	if b == nil {
		return
	}
	c := collection{Server: s, path: "/api/v1/policies", noun: "policy", kind: "policy", role: rbac.Admin, bytesMax: policy.TextBytesMax}
	listRoute(c, "List MQTT access policies (ACLs)", b.Policies, func(l []v1.Policy) v1.PolicyList { return v1.PolicyList{Policies: l} })
	getTextRoute(c, mux, b.Policies, func(p v1.Policy) (string, string) { return p.Name, p.Text })
	setTextRoute(c, mux, "Returns once every reachable node has applied the policy, including to open connections.", b.PutPolicy)
	deleteRoute(c, "Delete a policy; with no policies, all actions are allowed", b.RemovePolicy)
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "refusals", Method: http.MethodGet, Path: "/api/v1/refusals", Summary: "List denied MQTT actions, including dry-run denials, newest first",
		Description: "Each node keeps recent denials for 10,000 clients in memory.",
		Parameters:  []*huma.Param{queryParam("client", "filter by client id", stringSchema())}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (v1.RefusalList, error) {
		list, err := s.backend.Policies.Refusals(ctx, p.query.Get("client"))
		return v1.RefusalList{Refusals: notNil(list)}, err
	})
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "explain", Method: http.MethodGet, Path: "/api/v1/explain", Summary: "Explain whether a device may perform an action on a topic, and which rule decides",
		Parameters: []*huma.Param{
			queryParam("device", "device identity", stringSchema()),
			queryParam("action", "action to check", &huma.Schema{Type: huma.TypeString, Enum: []any{"connect", "publish", "retain", "subscribe", "receive", "store"}}),
			queryParam("topic", "topic or subscription filter", stringSchema()),
			queryParam("client", "client id; default: the identity", stringSchema()),
			queryParam("address", "IP address of the client", stringSchema()),
		}, DefaultStatus: http.StatusOK,
	}, s.explain)
}

func (s *Server) explain(ctx context.Context, p *params) (out rbac.Explanation, err error) {
	v := p.query
	who, action, err := policy.Question(v.Get("device"), v.Get("client"), v.Get("address"), v.Get("action"), v.Get("topic"))
	if err != nil {
		return out, invalid("%v", err)
	}
	return s.backend.Policies.Explain(ctx, who, action, v.Get("topic"))
}
