package mappings

import (
	"encoding/json"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

// mappingTestRoute is for operators, because they could store the same values by saving the rules.
func (s *routes) mappingTestRoute() {
	s.RegisterPlain(rbac.Operator, huma.Operation{
		OperationID: "test-mapping", Method: http.MethodPost, Path: "/api/v1/mappings/test", Summary: "Read recent messages with rules, without saving them",
		Description: "Uses the nodes' samples of mapped and unread topics, and the quarantine. Only administrators get the payloads.",
		RequestBody: &huma.RequestBody{Required: true, Content: httpapi.JSONResponse[v1.MappingTestRequest](s.Server, "").Content},
		Responses:   map[string]*huma.Response{"200": httpapi.JSONResponse[v1.MappingTest](s.Server, "The results")},
	}, s.testMapping)
}

func (s *routes) testMapping(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
	if err := p.Err(); err != nil {
		return err
	}
	var req v1.MappingTestRequest
	body := json.NewDecoder(http.MaxBytesReader(w, r.Body, 2*mappingBytesMax)) // with room for escapes
	body.DisallowUnknownFields()
	if err := body.Decode(&req); err != nil {
		return httpapi.Invalidf("read the request: %v", err)
	}
	if body.More() { // reading to the end also lifts the deadline for the body
		return httpapi.Invalidf("the request has more than one JSON value")
	}
	httpapi.AuditDetails(r.Context(), map[string]string{"name": req.Name})
	release, err := s.AcquireRead(r.Context())
	if err != nil {
		return err
	}
	defer release()
	result, err := s.service.TestMapping(r.Context(), &req, s.Who(r).Scope == nil && s.CheckRole(r, rbac.Admin).Open())
	result.Messages = httpapi.NotNil(result.Messages)
	return httpapi.Respond(w, result, err)
}
