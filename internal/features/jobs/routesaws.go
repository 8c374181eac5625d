package jobs

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	jobstate "github.com/sluice-iot/sluice/internal/features/jobs/state"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

// thingJobRoutes are those on which a device asks about its jobs.
func (s *routes) thingJobRoutes() {
	object := map[string]*huma.MediaType{"application/json": {Schema: &huma.Schema{Type: huma.TypeObject}}}
	add := func(op jobstate.Op, role rbac.Role, call string, about huma.Operation) {
		about.Parameters = append([]*huma.Param{httpapi.PathParam("thing", "device")}, about.Parameters...)
		about.Responses = map[string]*huma.Response{"200": {Description: "Same as over MQTT, except that jobDocument is a JSON-encoded string", Content: object}}
		if about.Method != http.MethodGet {
			about.RequestBody = &huma.RequestBody{Description: "Same as over MQTT", Content: object}
		}
		s.RegisterForThings(about, httpapi.ThingRoute{
			Role: role,
			Topic: func(p *httpapi.Params) string {
				if op == jobstate.Describe || op == jobstate.Update {
					return "$aws/things/" + p.Path("thing") + "/jobs/" + p.Path("job") + "/" + call
				}
				return "$aws/things/" + p.Path("thing") + "/jobs/" + call
			},
			Handle: func(w http.ResponseWriter, r *http.Request, p *httpapi.Params, _ string) error {
				return s.thingJobs(w, r, p, op)
			},
		})
	}
	job := httpapi.PathParam("job", "job id")
	add(jobstate.Pending, rbac.Viewer, "get", huma.Operation{OperationID: "thing-jobs", Method: http.MethodGet, Path: "/things/{thing}/jobs", Summary: "List a device's pending job executions"})
	add(jobstate.StartNext, rbac.Operator, "start-next", huma.Operation{
		OperationID: "start-thing-job", Method: http.MethodPut, Path: "/things/{thing}/jobs/{job}", Summary: "Start a device's next job execution", Parameters: []*huma.Param{httpapi.PathParam("job", "$next")},
	})
	add(jobstate.Describe, rbac.Viewer, "get", huma.Operation{
		OperationID: "thing-job", Method: http.MethodGet, Path: "/things/{thing}/jobs/{job}", Summary: "Get a job execution; $next selects the next one",
		Parameters: []*huma.Param{job, httpapi.QueryParam("executionNumber", "attempt number", &huma.Schema{Type: huma.TypeInteger}), httpapi.QueryParam("includeJobDocument", "default: true", &huma.Schema{Type: huma.TypeBoolean})},
	})
	add(jobstate.Update, rbac.Operator, "update", huma.Operation{
		OperationID: "update-thing-job", Method: http.MethodPost, Path: "/things/{thing}/jobs/{job}", Summary: "Update the status of a job execution", Parameters: []*huma.Param{job},
	})
}

// jobRefusals are the status and the name of each refusal over HTTPS.
var jobRefusals = map[string]struct {
	status    int
	exception string
}{
	jobstate.InvalidJSON:            {http.StatusBadRequest, "InvalidRequestException"},
	jobstate.InvalidRequest:         {http.StatusBadRequest, "InvalidRequestException"},
	jobstate.ResourceNotFound:       {http.StatusNotFound, "ResourceNotFoundException"},
	jobstate.InvalidStateTransition: {http.StatusConflict, "InvalidStateTransitionException"},
	jobstate.VersionMismatch:        {http.StatusConflict, "InvalidStateTransitionException"},
}

func (s *routes) thingJobs(w http.ResponseWriter, r *http.Request, p *httpapi.Params, op jobstate.Op) (err error) {
	call := &Call{Op: op, Device: p.Path("thing")}
	if op != jobstate.Pending {
		call.Job = p.Path("job")
	}
	if r.Method == http.MethodGet {
		call.Payload, err = json.Marshal(map[string]string{"executionNumber": p.Query.Get("executionNumber"), "includeJobDocument": p.Query.Get("includeJobDocument")})
	} else if call.Payload, err = io.ReadAll(io.LimitReader(r.Body, PayloadBytesMax+1)); err != nil {
		err = s.BodyError(err)
	}
	if err != nil {
		return err
	}
	if op == jobstate.StartNext && call.Job != jobstate.Next {
		return httpapi.Invalidf("PUT is only allowed on /things/THING/jobs/$next: use POST to update a job execution")
	}
	reply, err := s.service.Answer(r.Context(), call)
	if err != nil {
		return err
	}
	if reply.JobDocument = asText(reply.JobDocument); reply.Execution != nil {
		reply.Execution.JobDocument = asText(reply.Execution.JobDocument)
	}
	w.Header().Set("Content-Type", "application/json")
	if refusal, ok := jobRefusals[reply.Code]; ok {
		httpapi.SetCause(r.Context(), reply.Message)
		w.Header().Set("X-Amzn-Errortype", refusal.exception)
		w.WriteHeader(refusal.status)
	}
	_ = httpapi.MarshalBody(w, reply) // the client is gone if this fails
	return nil
}

// asText is a document as the SDKs of AWS read it over HTTPS.
func asText(document json.RawMessage) json.RawMessage {
	if document == nil {
		return nil
	}
	var b bytes.Buffer
	_ = httpapi.MarshalBody(&b, string(document)) // a text into memory
	return b.Bytes()
}
