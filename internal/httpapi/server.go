package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"reflect"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/semaphore"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/lib/inputmem"
	"github.com/sluice-iot/sluice/internal/protocol/httpingest"
)

const (
	idleTimeout    = 2 * time.Minute // longer than any scrape or poll interval we know
	headerBytesMax = 64 << 10        // cookies of a proxy fit, 8 x 256 MiB does not
)

// Server answers HTTP for one node. Routes are added from one goroutine, before Finish.
type Server struct {
	Logger *slog.Logger
	Config Config // with its defaults
	// API is for routes that none of the functions of register.go fits.
	API huma.API
	// Streams bounds the requests that wait for events.
	Streams *semaphore.Weighted
	// Closing is closed when Serve begins to stop.
	Closing chan struct{}

	deps    Deps
	metrics *metrics
	mux     *http.ServeMux
	handler http.Handler
	pages   Pages // nil: there are none
	openapi []byte

	// These have the pattern of a route as their key.
	roles      map[string]rbac.Role
	roleRules  map[string]func(*http.Request) rbac.Role
	access     map[string]Access
	acts       map[string]*huma.Operation // that are recorded
	forms      map[string]httpingest.ErrorForm
	redactions map[string]Redaction
	pauseRules map[string]PauseRule

	auditFields map[reflect.Type]func(body any) map[string]string

	reads     *semaphore.Weighted // queries that hold a page
	uploads   *inputmem.Budget
	closeOnce sync.Once
	requests  sync.WaitGroup // handlers that run
}

// New returns a server that has only /metrics and /openapi.json. reg may be nil.
func New(logger *slog.Logger, reg prometheus.Registerer, cfg Config, deps Deps) (*Server, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("configure api: %w", err)
	}
	cfg = cfg.withDefaults()
	mux := http.NewServeMux()
	s := &Server{
		Logger:      logger,
		Config:      cfg,
		API:         newAPI(mux, cfg.Version),
		Streams:     semaphore.NewWeighted(int64(cfg.StreamsMax)),
		Closing:     make(chan struct{}),
		deps:        deps,
		metrics:     newMetrics(reg),
		mux:         mux,
		roles:       map[string]rbac.Role{},
		roleRules:   map[string]func(*http.Request) rbac.Role{},
		access:      map[string]Access{},
		acts:        map[string]*huma.Operation{},
		forms:       map[string]httpingest.ErrorForm{},
		redactions:  map[string]Redaction{},
		pauseRules:  map[string]PauseRule{},
		auditFields: map[reflect.Type]func(any) map[string]string{},
		reads:       semaphore.NewWeighted(int64(cfg.ReadsMax)),
		uploads:     inputmem.NewBudget(cfg.UploadBytesMax),
	}
	s.addOwnRoutes()
	inner := s.router(mux)
	if cfg.Middleware != nil {
		inner = cfg.Middleware(inner)
	}
	s.handler = s.observe(sameOrigin(inner))
	return s, nil
}

// Finish completes the OpenAPI document. It fails if a rule names a route that does not exist.
func (s *Server) Finish() (err error) {
	for _, patterns := range []iter.Seq[string]{maps.Keys(s.roleRules), maps.Keys(s.access), maps.Keys(s.redactions), maps.Keys(s.pauseRules)} {
		for pattern := range patterns {
			if _, exists := s.roles[pattern]; !exists {
				return fmt.Errorf("a rule names the unknown route %s", pattern)
			}
		}
	}
	s.metrics.begin(s.OpenAPI())
	if s.openapi, err = json.Marshal(s.OpenAPI()); err != nil {
		return fmt.Errorf("encode OpenAPI document: %w", err)
	}
	return nil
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
	bounded := limit(ln, &s.Config)
	srv := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !first(w, r) {
				s.handler.ServeHTTP(w, r)
			}
		}),
		ConnContext:       withInputAge,
		ConnState:         bounded.observe,
		ReadHeaderTimeout: s.Config.HeaderTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    headerBytesMax,
		ErrorLog:          slog.NewLogLogger(s.Logger.Handler(), slog.LevelDebug),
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
	s.closeOnce.Do(func() { close(s.Closing) })
	ctx, cancel := context.WithTimeout(context.Background(), s.Config.ShutdownTimeout)
	defer cancel()
	if err := srv.Shutdown(ctx); err != nil {
		s.Logger.Warn("requests aborted at shutdown", "err", err)
		_ = srv.Close() // cancels the contexts of what still runs
	}
}

// IsClosing reports whether Serve has begun to stop.
func (s *Server) IsClosing() bool {
	select {
	case <-s.Closing:
		return true
	default:
		return false
	}
}
