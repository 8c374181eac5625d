package server

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/protocol/httpingest"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// answersBytesMax holds about 40,000 responses without errors, which covers minutes of any client's retries.
	answersBytesMax = 16 << 20
	// readBufferBytes holds a few hundred messages.
	readBufferBytes = 64 << 10
)

func (s *Server) newIngest() *httpingest.Server {
	return httpingest.New(httpingest.Config{
		Name: "the cluster", BodyBytesMax: s.cfg.BodyBytesMax, WholeBytesMax: min(s.cfg.BodyBytesMax, s.cfg.UploadBytesMax/2),
		FormBytesMax:    controlBodyBytesMax,
		MessageBytesMax: s.cfg.MessageBytesMax, InflightBytesMax: s.cfg.InflightBytesMax, AnswersBytesMax: answersBytesMax,
		ReadBufferBytes: readBufferBytes, CommitTimeout: s.cfg.CommitTimeout, ProgressTimeout: s.cfg.ProgressTimeout,
		DeviceTags: s.backend.TagTracker, AcceptsDecoded: true,
	}, ingestBackend{s}, s.metrics)
}

// ingestRoute documents and mounts a route of package httpingest.
func (s *Server) ingestRoute(mux *http.ServeMux, op huma.Operation) {
	pattern := op.Method + " " + op.Path
	route, role := s.ingest.Routes()[pattern], rbac.Telemetry
	if route.Public {
		role = rbac.Anybody
	}
	if route.Form != nil {
		s.forms[pattern] = route.Form
	}
	s.plain(mux, role, op, func(w http.ResponseWriter, r *http.Request, _ *params) error { return route.Serve(w, r) })
}

func (s *Server) bodyError(err error, number int) error { return s.ingest.BodyError(err, number) }

// ingestBackend implements httpingest.Backend.
type ingestBackend struct{ *Server }

func (b ingestBackend) Publish(ctx context.Context, p *telemetry.Publish, done func(telemetry.Result)) {
	b.publish(ctx, p, done)
}

func (b ingestBackend) TraceRefusal(p *telemetry.Publish, reason string) {
	if b.backend.Traces != nil {
		b.backend.Traces.TraceRefusal(p, reason)
	}
}

func (ingestBackend) Now() int64                        { return clock.Micros(time.Now()) }
func (b ingestBackend) ClusterID() string               { return b.backend.Cluster.ClusterID() }
func (b ingestBackend) Ready(ctx context.Context) error { return b.backend.Cluster.Ready(ctx) }
func (b ingestBackend) Problem(ctx context.Context, err error) *v1.Problem {
	return b.problem(ctx, err)
}

// KeyPrefix keeps a caller with groups from replaying the responses of others.
func (ingestBackend) KeyPrefix(ctx context.Context) string {
	if g := groupsOf(ctx); g != nil {
		return g.user + "/"
	}
	return ""
}
