package server

import (
	"encoding/json"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// mappingTestRoute is for operators, because they could store the same values by saving the rules.
func (s *Server) mappingTestRoute(mux *http.ServeMux) {
	s.plain(mux, rbac.Operator, huma.Operation{
		OperationID: "test-mapping", Method: http.MethodPost, Path: "/api/v1/mappings/test", Summary: "Read recent messages with rules, without saving them",
		Description: "Uses the nodes' samples of mapped and unread topics, and the quarantine. Only administrators get the payloads.",
		RequestBody: &huma.RequestBody{Required: true, Content: jsonResponse[v1.MappingTestRequest](s, "").Content},
		Responses:   map[string]*huma.Response{"200": jsonResponse[v1.MappingTest](s, "The results")},
	}, s.testMapping)
}

func (s *Server) testMapping(w http.ResponseWriter, r *http.Request, p *params) error {
	if err := p.err(); err != nil {
		return err
	}
	var req v1.MappingTestRequest
	body := json.NewDecoder(http.MaxBytesReader(w, r.Body, 2*mappingBytesMax)) // with room for escapes
	body.DisallowUnknownFields()
	if err := body.Decode(&req); err != nil {
		return invalid("read the request: %v", err)
	}
	if body.More() { // reading to the end also lifts the deadline for the body
		return invalid("the request has more than one JSON value")
	}
	infoOf(r.Context()).entry.Detail(map[string]string{"name": req.Name})
	release, err := s.acquireRead(r.Context())
	if err != nil {
		return err
	}
	defer release()
	result, err := s.backend.Mappings.TestMapping(r.Context(), &req, s.Who(r).Scope == nil && s.checkRole(r, rbac.Admin).open())
	result.Messages = notNil(result.Messages)
	return respond(w, result, err)
}
