package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/semaphore"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/lib/inputmem"
	"github.com/sluice-iot/sluice/internal/protocol/httpingest"
	"github.com/sluice-iot/sluice/shard/query/promql/engine"
	"github.com/sluice-iot/sluice/shard/query/querymem"
)

const (
	idleTimeout    = 2 * time.Minute // longer than any scrape or poll interval we know
	headerBytesMax = 64 << 10        // cookies of a proxy fit, 8 x 256 MiB does not
)

// Server answers HTTP for one node.
type Server struct {
	logger  *slog.Logger
	cfg     Config
	backend Backend
	metrics *metrics
	handler http.Handler
	ingest  *httpingest.Server
	promQL  *engine.Engine
	pages   Pages // nil: there are none
	huma    huma.API
	openapi []byte
	roles   map[string]rbac.Role            // that the routes need, by pattern
	acts    map[string]*huma.Operation      // that are recorded, by pattern
	forms   map[string]httpingest.ErrorForm // of refusals, where it is not that of a Problem

	reads   *semaphore.Weighted // queries that hold a page
	exports *semaphore.Weighted
	streams *semaphore.Weighted // event streams

	uploads      *inputmem.Budget
	bucketMemory *querymem.Pool // of the queries that package aggregate computes

	closing   chan struct{} // closed when Serve begins to stop: streams end, /readyz fails
	closeOnce sync.Once
	requests  sync.WaitGroup // handlers that run
}

// New builds a server; it listens nowhere yet. reg may be nil.
func New(logger *slog.Logger, reg prometheus.Registerer, cfg Config, backend Backend) (*Server, error) {
	if err := errors.Join(cfg.Validate(), backend.Validate()); err != nil {
		return nil, fmt.Errorf("configure api: %w", err)
	}
	if backend.Gatherer == nil {
		backend.Gatherer = prometheus.DefaultGatherer
	}
	backend.Alerts = scopedAlerts{backend.Alerts}
	s := &Server{logger: logger, cfg: cfg.withDefaults(), backend: backend, metrics: newMetrics(reg), closing: make(chan struct{}),
		roles: map[string]rbac.Role{}, acts: map[string]*huma.Operation{}, forms: map[string]httpingest.ErrorForm{}}
	s.reads = semaphore.NewWeighted(int64(s.cfg.ReadsMax))
	s.bucketMemory = querymem.NewPool(querymem.DefaultBytes, s.cfg.ReadsMax)
	s.uploads = inputmem.NewBudget(s.cfg.UploadBytesMax)
	s.exports = semaphore.NewWeighted(exportsMax)
	s.streams = semaphore.NewWeighted(int64(s.cfg.StreamsMax))
	s.ingest = s.newIngest()
	s.promQL = engine.New(logger, engine.DefaultLimits, backend.PromQL)

	mux := http.NewServeMux()
	if err := s.routes(mux); err != nil {
		return nil, err
	}
	s.metrics.begin(s.huma.OpenAPI())
	var inner http.Handler = s.router(mux)
	if s.cfg.Middleware != nil {
		inner = s.cfg.Middleware(inner)
	}
	s.handler = s.observe(sameOrigin(inner))
	return s, nil
}

// Handler is the whole server without its listener, for tests and for mounting.
func (s *Server) Handler() http.Handler { return s.handler }

// Serve answers on ln until ctx ends, then stops gracefully: no new connection,
// /readyz fails, streams end, other requests have Config.ShutdownTimeout to
// finish before they are cut. It closes ln and returns when no handler runs any
// more; nil after a stop through ctx, with or without cut requests. It may be
// called once for each listener, with the same ctx.
func (s *Server) Serve(ctx context.Context, ln net.Listener) error {
	return s.ServeBeside(ctx, ln, func(http.ResponseWriter, *http.Request) bool { return false })
}

// ServeBeside does the same on a port that serves more than the API: first is called for every request, and
// returns true if it has answered, or taken the connection.
func (s *Server) ServeBeside(ctx context.Context, ln net.Listener, first func(http.ResponseWriter, *http.Request) bool) error {
	bounded := limit(ln, &s.cfg)
	srv := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !first(w, r) {
				s.handler.ServeHTTP(w, r)
			}
		}),
		ConnContext:       withInputAge,
		ConnState:         bounded.observe,
		ReadHeaderTimeout: s.cfg.HeaderTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    headerBytesMax,
		ErrorLog:          slog.NewLogLogger(s.logger.Handler(), slog.LevelDebug),
		// ReadTimeout and WriteTimeout would cut long uploads and streams that do
		// make progress; observe sets a deadline before every read and write.
	}
	stopped := make(chan struct{})
	failed := make(chan struct{})
	go func() {
		defer close(stopped)
		select {
		case <-ctx.Done():
		case <-failed:
		}
		s.stop(srv)
	}()
	err := srv.Serve(bounded)
	if !errors.Is(err, http.ErrServerClosed) {
		close(failed)
	}
	<-stopped
	s.requests.Wait()
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return fmt.Errorf("serve http on %s: %w", ln.Addr(), err)
}

func (s *Server) stop(srv *http.Server) {
	s.closeOnce.Do(func() { close(s.closing) })
	ctx, cancel := context.WithTimeout(context.Background(), s.cfg.ShutdownTimeout)
	defer cancel()
	if err := srv.Shutdown(ctx); err != nil {
		s.logger.Warn("requests aborted at shutdown", "err", err)
		_ = srv.Close() // cancels the contexts of what still runs
	}
}

func (s *Server) isClosing() bool {
	select {
	case <-s.closing:
		return true
	default:
		return false
	}
}
