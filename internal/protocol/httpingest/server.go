package httpingest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/sluice-iot/sluice/api/v1/reply"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/devicetag"
)

// Config holds the limits of a Server. All limits are required.
type Config struct {
	Name string // of the receiver in error messages, such as "the cluster"

	BodyBytesMax     int64 // of a streamed body after decompression
	WholeBytesMax    int64 // of a body that is held in memory: remote write, and accept_partial=false
	FormBytesMax     int64 // of the body of /query
	MessageBytesMax  int
	InflightBytesMax int64 // of the messages of all requests that await their outcome
	AnswersBytesMax  int   // of the cached responses
	ReadBufferBytes  int   // per request

	CommitTimeout   time.Duration // without any outcome, after which the open ones count as unknown
	ProgressTimeout time.Duration // as passed to RequireProgress

	DeviceTags *devicetag.Tracker // nil means only the built-in tags

	AcceptsDecoded bool // the Backend takes telemetry.Publish.Decoded
}

// Backend stores messages. Each ctx is that of a request.
type Backend interface {
	// Publish calls done once, and may use p until then.
	Publish(ctx context.Context, p *telemetry.Publish, done func(telemetry.Result))
	// TraceRefusal records a message that was refused before Publish.
	TraceRefusal(p *telemetry.Publish, reason string)
	// Now returns the time in microseconds since the epoch.
	Now() int64
	// ClusterID is part of the write tokens.
	ClusterID() string
	// Ready returns the cause of unknown outcomes, if it is known.
	Ready(ctx context.Context) error
	// KeyPrefix separates the idempotency keys of different users.
	KeyPrefix(ctx context.Context) string
	// Problem converts an error of a route: a *reply.Problem, ErrBusy or the error of ctx.
	Problem(ctx context.Context, err error) *reply.Problem
}

// Metrics counts the work of a Server.
type Metrics interface {
	Received(bytes int64)
	Outcomes(c *reply.Counts)
	Replayed()
	// Unread counts the parts of a remote write request that gave no reading.
	Unread(kind string, n int)
}

// ErrBusy is the error of a request that has waited too long for memory.
var ErrBusy = errors.New("too many concurrent requests")

// Server implements the routes. It is safe for concurrent use.
type Server struct {
	cfg      Config
	backend  Backend
	metrics  Metrics
	routes   map[string]Route
	inflight *semaphore.Weighted
	answers  *answers
	lines    sync.Pool // *line
}

// New returns a Server.
func New(cfg Config, backend Backend, metrics Metrics) *Server {
	if cfg.DeviceTags == nil {
		cfg.DeviceTags = &devicetag.Tracker{}
	}
	s := &Server{cfg: cfg, backend: backend, metrics: metrics, inflight: semaphore.NewWeighted(cfg.InflightBytesMax), answers: newAnswers(cfg.AnswersBytesMax)}
	s.lines.New = func() any { return newLine() }
	s.routes = s.newRoutes()
	return s
}

// Inflight returns the budget of Config.InflightBytesMax, for other routes that publish.
func (s *Server) Inflight() *semaphore.Weighted { return s.inflight }

// WriteResult responds as POST /api/v1/telemetry does to a single line.
func (s *Server) WriteResult(ctx context.Context, w http.ResponseWriter, result *telemetry.Result) error {
	t := newTally()
	t.add(1, result)
	return s.answer(ctx, w, t.settle(s.backend.ClusterID()), nil)
}

// TooLong traces an oversized message by its beginning, and returns the reason for its refusal.
func (s *Server) TooLong(topic string, head []byte, traceParent string) string {
	reason := fmt.Sprintf("message exceeds %d bytes: split it", s.cfg.MessageBytesMax)
	s.backend.TraceRefusal(&telemetry.Publish{Topic: topic, Payload: head, Received: s.backend.Now(), Token: true, TraceParent: traceParent}, reason)
	return reason
}

func (s *Server) scopedKey(r *http.Request) (string, error) {
	key, err := IdempotencyKey(r.Header)
	if key != "" {
		key = s.backend.KeyPrefix(r.Context()) + key
	}
	return key, err
}
