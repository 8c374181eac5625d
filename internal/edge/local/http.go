package local

import (
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"net/http"
	"strings"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/sluice-iot/sluice/api/v1/reply"
	"github.com/sluice-iot/sluice/internal/auth/slowdown"
	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/protocol/httpingest"
)

const (
	httpConnectionsMax = 256
	httpIdleTimeout    = 2 * time.Minute
	headerBytesMax     = 8 << 10
	// httpWaitTimeout is how long a request waits for memory, or for room in the queue.
	httpWaitTimeout = 10 * time.Second

	// Requests share httpSlots by their need for memory: 32 small ones, 3 large ones, or one with a zstd window.
	httpSlots      = 32
	largeBodySlots = 10
	zstdBodySlots  = 20
	smallBodyBytes = 16 << 10
)

var httpLimits = httpingest.Config{
	Name: "the agent's queue", BodyBytesMax: 64 << 20, WholeBytesMax: 2 << 20, FormBytesMax: smallBodyBytes,
	MessageBytesMax: payloadBytesMax, InflightBytesMax: payloadBytesMax, AnswersBytesMax: 256 << 10, ReadBufferBytes: 4 << 10,
	CommitTimeout: 15 * time.Second, ProgressTimeout: 30 * time.Second,
}

// httpHandler authenticates and limits the requests to the write routes.
type httpHandler struct {
	auth    *authenticator
	backend httpBackend
	slots   *semaphore.Weighted
	mux     *http.ServeMux
}

func newHTTPHandler(intake edge.Intake, a *authenticator) *httpHandler {
	h := &httpHandler{auth: a, backend: httpBackend{intake, a.faults}, slots: semaphore.NewWeighted(httpSlots), mux: http.NewServeMux()}
	allowed := map[string][]string{}
	for pattern, route := range httpingest.New(httpLimits, h.backend, h.backend).Routes() {
		method, path, _ := strings.Cut(pattern, " ")
		allowed[path] = append(allowed[path], method)
		h.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			if err := h.serve(w, r, route); err != nil {
				writeError(w, route, h.backend.Problem(r.Context(), err))
			}
		})
	}
	for path, status := range map[string]string{"/healthz": "ok", "/readyz": "ready"} {
		h.mux.HandleFunc("GET "+path, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, "{\"status\":%q}\n", status)
		})
	}
	h.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		p := reply.Problemf(http.StatusNotFound, "unknown route %s: the edge agent serves only the write routes, such as POST /api/v1/telemetry", r.URL.Path)
		if allow := strings.Join(allowed[r.URL.Path], ", "); allow != "" {
			w.Header().Set("Allow", allow)
			p = reply.Problemf(http.StatusMethodNotAllowed, "%s is not allowed on %s: use %s", r.Method, r.URL.Path, allow)
		}
		reply.WriteProblem(w, p)
	})
	return h
}

func (h *httpHandler) newServer() *http.Server {
	return &http.Server{Handler: http.NewCrossOriginProtection().Handler(h.mux), MaxHeaderBytes: headerBytesMax,
		ReadTimeout: stallTimeout, ReadHeaderTimeout: connectTimeout, IdleTimeout: httpIdleTimeout, WriteTimeout: time.Hour,
		ErrorLog: log.New(httpErrorLog{h.auth.faults}, "", 0)}
}

// httpErrorLog reports the errors of net/http, such as failed TLS handshakes.
type httpErrorLog struct{ faults *faults }

func (l httpErrorLog) Write(line []byte) (int, error) {
	if text := strings.TrimSpace(string(line)); !strings.HasSuffix(text, ": EOF") { // a TCP health check
		l.faults.report(faultProtocol, "err", text)
	}
	return len(line), nil
}

func (h *httpHandler) serve(w http.ResponseWriter, r *http.Request, route httpingest.Route) error {
	if route.Public {
		return route.Serve(w, r)
	}
	wait, cancel := context.WithTimeout(r.Context(), httpWaitTimeout)
	defer cancel()
	u, err := h.auth.authenticate(wait, httpLogin(r))
	if errors.Is(err, slowdown.ErrBusy) {
		return err
	} else if err != nil {
		w.Header().Set("WWW-Authenticate", `Basic realm="sluice-edge"`)
		return reply.Problemf(http.StatusUnauthorized, "missing or invalid credentials: use Basic authentication, or USERNAME:PASSWORD as the token")
	}
	slots := slotsFor(r)
	if h.slots.Acquire(wait, slots) != nil {
		return httpingest.ErrBusy
	}
	defer h.slots.Release(slots)
	r = r.WithContext(context.WithValue(r.Context(), httpRequestKey{}, &httpRequest{rights: h.auth.rights(u)}))
	httpingest.RequireProgress(r, http.NewResponseController(w), httpLimits.ProgressTimeout)
	return route.Serve(w, r)
}

func slotsFor(r *http.Request) int64 {
	switch encoding := r.Header.Get("Content-Encoding"); {
	case strings.EqualFold(encoding, "zstd"):
		return zstdBodySlots
	case encoding != "" || r.ContentLength < 0 || r.ContentLength > smallBodyBytes:
		return largeBodySlots
	}
	return 1
}

// httpLogin accepts the forms of InfluxDB 1.8: Basic, USERNAME:PASSWORD as a token, and the parameters u and p.
func httpLogin(r *http.Request) login {
	l := login{remote: r.RemoteAddr, tls: r.TLS}
	switch scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.ToLower(scheme) {
	case "basic":
		l.username, l.password, _ = r.BasicAuth()
	case "bearer", "token":
		l.password = strings.TrimSpace(token) // without a colon, it must not be logged as a username
		if username, password, ok := strings.Cut(l.password, ":"); ok {
			l.username, l.password = username, password
		}
	default:
		query := r.URL.Query()
		l.username, l.password = query.Get("u"), query.Get("p")
	}
	return l
}

func writeError(w http.ResponseWriter, route httpingest.Route, p *reply.Problem) {
	if route.Form == nil {
		reply.WriteProblem(w, p)
		return
	}
	maps.Copy(w.Header(), p.GetHeaders())
	httpingest.WriteInflux(w, p.Status, route.Form(p.Status, p.Detail))
}
