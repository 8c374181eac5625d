package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/auth"
	"github.com/sluice-iot/sluice/auth/policy"
)

// Policies say what MQTT clients may do.
type Policies interface {
	// Policies lists the documents by name.
	Policies(ctx context.Context) ([]Policy, error)
	// PutPolicy replaces one, and returns when every node that can be reached follows it. ErrInvalid says what is
	// wrong with it.
	PutPolicy(ctx context.Context, name, text string) error
	// RemovePolicy does the same without it; ErrNotFound when there is none.
	RemovePolicy(ctx context.Context, name string) error
	// Explain says whether a client may do something, and why.
	Explain(ctx context.Context, who auth.Client, action auth.Action, topic string) (policy.Explanation, error)
	// Refusals are the last ones of a client, or of all for "", the latest first.
	Refusals(ctx context.Context, client string) ([]Refusal, error)
}

func (s *Server) policyRoutes(mux *http.ServeMux) {
	if s.backend.Policies == nil {
		return
	}
	register(s, auth.Viewer, huma.Operation{OperationID: "policies", Method: http.MethodGet, Path: "/api/v1/policies", Summary: "List MQTT access policies (ACLs)", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *params) (PolicyList, error) {
			list, err := s.backend.Policies.Policies(ctx)
			return PolicyList{Policies: notNil(list)}, err
		})
	register(s, auth.Viewer, huma.Operation{
		OperationID: "refusals", Method: http.MethodGet, Path: "/api/v1/refusals", Summary: "List denied MQTT actions, including dry-run denials, newest first",
		Description: "Each node keeps recent denials for 10,000 clients in memory.",
		Parameters:  []*huma.Param{queryParam("client", "filter by client id", stringSchema())}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (RefusalList, error) {
		list, err := s.backend.Policies.Refusals(ctx, p.query.Get("client"))
		return RefusalList{Refusals: notNil(list)}, err
	})
	register(s, auth.Viewer, huma.Operation{
		OperationID: "explain", Method: http.MethodGet, Path: "/api/v1/explain", Summary: "Explain whether a device may perform an action on a topic, and which rule decides",
		Parameters: []*huma.Param{
			queryParam("device", "device identity", stringSchema()),
			queryParam("action", "action to check", &huma.Schema{Type: huma.TypeString, Enum: []any{"connect", "publish", "retain", "subscribe", "receive"}}),
			queryParam("topic", "topic or subscription filter", stringSchema()),
			queryParam("client", "client id; default: the identity", stringSchema()),
			queryParam("address", "IP address of the client", stringSchema()),
		}, DefaultStatus: http.StatusOK,
	}, s.explain)

	const path = "/api/v1/policies/{name}"
	name := []*huma.Param{pathParam("name", "policy")}
	text := map[string]*huma.MediaType{"application/yaml": {Schema: stringSchema()}}
	s.plain(mux, auth.Viewer, huma.Operation{
		OperationID: "policy", Method: http.MethodGet, Path: path, Summary: "Get a policy document", Parameters: name,
		Responses: map[string]*huma.Response{"200": {Description: "The document as submitted", Content: text}},
	}, s.getPolicy)
	s.plain(mux, auth.Admin, huma.Operation{
		OperationID: "put-policy", Method: http.MethodPut, Path: path, Summary: "Create or replace a policy", Parameters: name,
		Description: "Returns once every reachable node has applied the policy, including to open connections.",
		RequestBody: &huma.RequestBody{Required: true, Description: "the document, at most 64 KiB", Content: text},
		Responses:   map[string]*huma.Response{"204": {Description: "Applied"}},
	}, s.putPolicy)
	s.act(auth.Admin, huma.Operation{OperationID: "remove-policy", Method: http.MethodDelete, Path: path, Summary: "Delete a policy; with no policies, all actions are allowed", Parameters: name},
		func(ctx context.Context, p *params) error {
			return s.backend.Policies.RemovePolicy(ctx, p.path("name"))
		})
}

func (s *Server) explain(ctx context.Context, p *params) (out policy.Explanation, err error) {
	v := p.query
	who, action, err := policy.Question(v.Get("device"), v.Get("client"), v.Get("address"), v.Get("action"), v.Get("topic"))
	if err != nil {
		return out, invalid("%v", err)
	}
	return s.backend.Policies.Explain(ctx, who, action, v.Get("topic"))
}

func (s *Server) getPolicy(w http.ResponseWriter, r *http.Request, p *params) error {
	list, err := s.backend.Policies.Policies(r.Context())
	if err != nil {
		return err
	}
	for i := range list {
		if list[i].Name == p.path("name") {
			return writeDocument(w, list[i].Text)
		}
	}
	return newProblem(http.StatusNotFound, "policy %s not found: see GET /api/v1/policies", p.path("name"))
}

func (s *Server) putPolicy(w http.ResponseWriter, r *http.Request, p *params) error {
	text, err := s.readDocument(r, policy.TextBytesMax, "the document is empty: use DELETE to remove a policy")
	if err != nil {
		return err
	}
	if err := s.backend.Policies.PutPolicy(r.Context(), p.path("name"), text); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}
