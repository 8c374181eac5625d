package server

import (
	"io"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/telemetry/senml"
)

func (s *Server) telemetryRoutes(mux *http.ServeMux) {
	header := func(name, doc string) *huma.Param {
		return &huma.Param{Name: name, In: "header", Description: doc, Schema: stringSchema()}
	}
	body := func(doc string, more ...string) *huma.RequestBody {
		b := &huma.RequestBody{Description: doc, Content: map[string]*huma.MediaType{"application/x-ndjson": {}, "application/json": {}}}
		for _, media := range more {
			b.Content[media] = &huma.MediaType{}
		}
		return b
	}
	s.ingestRoute(mux, huma.Operation{
		OperationID: "publish", Method: http.MethodPost, Path: "/api/v1/telemetry", Summary: "Publish messages; returns 200 only once they are durable",
		Description: "Returns 422 if all messages are invalid, 429 if the cluster is at capacity, or 503 with Retry-After if an outcome is unknown (resend the same body, preferably with the same Idempotency-Key).",
		Parameters: []*huma.Param{
			header("Idempotency-Key", "deduplicates retries of messages without a timestamp; a retry returns the original counts"),
			header("traceparent", "W3C Trace Context: the spans of the messages become part of this trace"),
			header("Content-Encoding", "gzip or zstd"),
		},
		RequestBody: body("one message per line, an array of messages, one message, or a SenML pack", senml.TypeJSON, senml.TypeCBOR),
		Responses:   map[string]*huma.Response{"200": jsonResponse[v1.Counts](s, "All outcomes are durable")},
	})
	s.publishesRoute()
	s.replayAllRoute()
	s.plain(mux, rbac.Operator, huma.Operation{
		OperationID: "replay", Method: http.MethodPost, Path: "/api/v1/quarantine/{id}/replay", Summary: "Replay a quarantined message",
		Parameters:  []*huma.Param{pathParam("id", "quarantined message id")},
		RequestBody: body("corrected message; leave empty to replay the original"),
		Responses:   map[string]*huma.Response{"200": jsonResponse[v1.Counts](s, "The message was removed from quarantine")},
	}, s.postReplay)
}

func (s *Server) postReplay(w http.ResponseWriter, r *http.Request, p *params) error {
	if err := p.err(); err != nil {
		return err
	}
	payload, err := io.ReadAll(io.LimitReader(r.Body, int64(s.cfg.MessageBytesMax)+1))
	if err != nil {
		return s.bodyError(err, 0)
	}
	if len(payload) > s.cfg.MessageBytesMax {
		return newProblem(http.StatusRequestEntityTooLarge, "message exceeds %d bytes: split it", s.cfg.MessageBytesMax)
	}
	if len(payload) == 0 {
		payload = nil
	}
	result, err := s.backend.Quarantine.ReplayQuarantine(r.Context(), p.path("id"), payload)
	if err != nil {
		return err
	}
	return s.ingest.WriteResult(r.Context(), w, &result)
}
