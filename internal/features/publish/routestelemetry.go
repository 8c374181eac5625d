package publish

import (
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/telemetry/senml"
)

func (s *routes) telemetryRoutes() {
	header := func(name, doc string) *huma.Param {
		return &huma.Param{Name: name, In: "header", Description: doc, Schema: httpapi.StringSchema()}
	}
	body := func(doc string, more ...string) *huma.RequestBody {
		b := &huma.RequestBody{Description: doc, Content: map[string]*huma.MediaType{"application/x-ndjson": {}, "application/json": {}}}
		for _, media := range more {
			b.Content[media] = &huma.MediaType{}
		}
		return b
	}
	s.ingestRoute(huma.Operation{
		OperationID: "publish", Method: http.MethodPost, Path: "/api/v1/telemetry", Summary: "Publish messages; returns 200 only once they are durable",
		Description: "Returns 422 if all messages are invalid, 429 if the cluster is at capacity, or 503 with Retry-After if an outcome is unknown (resend the same body, preferably with the same Idempotency-Key).",
		Parameters: []*huma.Param{
			header("Idempotency-Key", "deduplicates retries of messages without a timestamp; a retry returns the original counts"),
			header("traceparent", "W3C Trace Context: the spans of the messages become part of this trace"),
			header("Content-Encoding", "gzip or zstd"),
		},
		RequestBody: body("one message per line, an array of messages, one message, or a SenML pack", senml.TypeJSON, senml.TypeCBOR),
		Responses:   map[string]*huma.Response{"200": httpapi.JSONResponse[v1.Counts](s.Server, "All outcomes are durable")},
	})
	s.publishesRoute()
}
