package publish

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/prometheus/client_golang/prometheus"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/clients"
	"github.com/sluice-iot/sluice/internal/features/tracing"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/protocol/httpingest"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/devicetag"
)

// Deps are the parts that messages pass through.
type Deps struct {
	Ingest     Ingestor
	Clients    *clients.Service // publishes on MQTT topics
	Tracing    *tracing.Service
	DeviceTags *devicetag.Tracker
	// Ready returns nil while the node accepts messages.
	Ready func(context.Context) error
}

type routes struct {
	*httpapi.Server
	Deps
	reader *httpingest.Server
}

// AddRoutes adds the routes of publishing to a server.
func AddRoutes(server *httpapi.Server, deps Deps, reg prometheus.Registerer) *httpingest.Server {
	s := &routes{Server: server}
	s.Deps = deps
	s.reader = s.newIngest(reg)
	s.telemetryRoutes()
	s.influxRoutes()
	s.remoteWriteRoutes()
	s.topicRoutes()

	ingest := httpapi.Access{Action: rbac.PermitIngest, Confine: httpapi.ByHandler}
	s.Admit(ingest, "POST", "/api/v1/telemetry", "/api/v1/telemetry/publishes", "/api/v1/write", "/write", "/api/v2/write", "/api/v3/write_lp")
	s.Admit(httpapi.Access{Action: rbac.PermitIngest, Also: rbac.PermitPublish, Confine: byTopic}, "POST", "/topics/{topic}")
	s.Admit(httpapi.Access{Action: rbac.PermitIngest, Confine: httpapi.WithoutDevices}, "GET POST", "/query")
	s.Admit(httpapi.Public, "GET", "/ping", "/health")
	return s.reader
}

const (
	// answersBytesMax holds about 40,000 responses without errors, which covers minutes of any client's retries.
	answersBytesMax = 16 << 20
	// readBufferBytes holds a few hundred messages.
	readBufferBytes = 64 << 10
)

func (s *routes) newIngest(reg prometheus.Registerer) *httpingest.Server {
	return httpingest.New(httpingest.Config{
		Name: "the cluster", BodyBytesMax: s.Config.BodyBytesMax, WholeBytesMax: min(s.Config.BodyBytesMax, s.Config.UploadBytesMax/2),
		FormBytesMax:    httpapi.ControlBodyBytesMax,
		MessageBytesMax: s.Config.MessageBytesMax, InflightBytesMax: s.Config.InflightBytesMax, AnswersBytesMax: answersBytesMax,
		ReadBufferBytes: readBufferBytes, CommitTimeout: s.Config.CommitTimeout, ProgressTimeout: s.Config.ProgressTimeout,
		DeviceTags: s.DeviceTags, AcceptsDecoded: true,
	}, ingestBackend{s}, newMetrics(reg))
}

// ingestRoute documents and mounts a route of package httpingest.
func (s *routes) ingestRoute(op huma.Operation) {
	pattern := op.Method + " " + op.Path
	route, role := s.reader.Routes()[pattern], rbac.Telemetry
	if route.Public {
		role = rbac.Anybody
	}
	if route.Form != nil {
		s.SetErrorForm(pattern, route.Form)
	}
	s.RegisterPlain(role, op, func(w http.ResponseWriter, r *http.Request, _ *httpapi.Params) error { return route.Serve(w, r) })
}

// ingestBackend implements httpingest.Backend.
type ingestBackend struct{ *routes }

func (b ingestBackend) Publish(ctx context.Context, p *telemetry.Publish, done func(telemetry.Result)) {
	b.publish(ctx, p, done)
}

func (b ingestBackend) TraceRefusal(p *telemetry.Publish, reason string) {
	b.Tracing.TraceRefusal(p, reason)
}

func (ingestBackend) Now() int64 { return clock.Micros(time.Now()) }

func (b ingestBackend) ClusterID() string { return b.Clients.ClusterID() }

func (b ingestBackend) Ready(ctx context.Context) error { return b.Deps.Ready(ctx) }

func (b ingestBackend) Problem(ctx context.Context, err error) *v1.Problem {
	return b.Server.Problem(ctx, err)
}

// KeyPrefix keeps a caller with groups from replaying the responses of others.
func (ingestBackend) KeyPrefix(ctx context.Context) string {
	if g := httpapi.GroupScopeOf(ctx); g != nil {
		return g.User + "/"
	}
	return ""
}

// Ingestor takes messages into the log.
type Ingestor interface {
	// Publish submits the payload of one line. done is called exactly once, from
	// any goroutine, possibly before Publish returns, and never blocks. The
	// Ingestor owns p and its Payload until then. Publish may wait while the way
	// into the log is full (that is the back-pressure), but an outcome that
	// stays open is reported as Unknown after the commit timeout.
	//
	// Client is the Idempotency-Key with the line's high bits appended, and
	// PacketID its low 16 bits, so that equal lines of one request differ; Dup
	// is set whenever a key was given. p may have Decoded instead of a Payload.
	Publish(p *telemetry.Publish, done func(telemetry.Result))
	// PublishUnannounced has the contract of Publish, but gives the message to no subscriber.
	PublishUnannounced(p *telemetry.Publish, done func(telemetry.Result))
}
