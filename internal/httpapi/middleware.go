package httpapi

import (
	"context"
	"net/http"
	"runtime/debug"
	"time"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth/sigv4"
	"github.com/sluice-iot/sluice/internal/protocol/httpingest"
)

// observe is the outermost handler: deadlines that follow progress, metrics, the
// debug log and the last line of defence against a panic.
func (s *Server) observe(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.requests.Add(1)
		defer s.requests.Done()
		s.metrics.open.Inc()
		defer s.metrics.open.Dec()
		begin := time.Now()
		rc := http.NewResponseController(w)
		res := &response{ResponseWriter: w, rc: rc, timeout: s.Config.ProgressTimeout}
		in := &info{route: noRoute, res: res}
		r = r.WithContext(context.WithValue(r.Context(), infoKey{}, in))
		httpingest.RequireProgress(r, rc, s.Config.ProgressTimeout)
		r, release := s.uploads.Charging(r)
		defer release()
		in.request = r
		defer func() {
			cause := recover()
			if cause != nil && cause != http.ErrAbortHandler {
				s.Logger.Error("handler panicked", "route", in.route, "err", cause, "stack", string(debug.Stack()))
				if res.status == 0 {
					p, _ := ProblemOf(errPanicked)
					WriteProblem(res, p)
					cause = nil
				} else {
					cause = http.ErrAbortHandler // the client must not take half an answer for a whole one
				}
			}
			status := res.status
			if status == 0 {
				status = http.StatusOK
			}
			took := time.Since(begin)
			s.metrics.request(in.route, status, took)
			s.metrics.sent.Add(float64(res.bytes))
			s.Logger.Debug("request completed", "method", r.Method, "path", r.URL.Path, "route", in.route, "status", status, "bytes", res.bytes, "dur", took, "remote", r.RemoteAddr)
			if cause != nil {
				panic(cause)
			}
			res.extend() // for what net/http still has to flush
		}()
		next.ServeHTTP(res, r)
	})
}

// response sets the write deadline anew before every write: what makes progress
// may last as long as it likes.
type response struct {
	http.ResponseWriter
	rc      *http.ResponseController
	timeout time.Duration
	status  int
	bytes   int64
}

func (w *response) extend() {
	_ = w.rc.SetWriteDeadline(time.Now().Add(w.timeout)) // unsupported only under test recorders
}

func (w *response) WriteHeader(status int) {
	if w.status == 0 && status >= http.StatusOK {
		w.status = status
	}
	w.extend()
	w.ResponseWriter.WriteHeader(status)
}

func (w *response) Write(b []byte) (int, error) {
	if w.status == 0 {
		w.status = http.StatusOK
	}
	w.extend()
	n, err := w.ResponseWriter.Write(b)
	w.bytes += int64(n)
	return n, err
}

// Unwrap lets http.ResponseController find the connection.
func (w *response) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// router finds the route and answers for the routes that do not exist, which
// http.ServeMux does in plain text.
func (s *Server) router(mux *http.ServeMux) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h, pattern := mux.Handler(r)
		if pattern != "" {
			infoOf(r.Context()).route = pattern
			if s.Config.BeforeRead != nil && s.access[pattern].Action == rbac.PermitRead {
				r = r.WithContext(s.Config.BeforeRead(r.Context()))
			}
			r = s.Prepared(r)
			if refusal := s.Refusal(r); refusal != nil {
				s.RecordRefusal(r, pattern, refusal)
				s.refuse(w, r, pattern, refusal)
				return
			}
			if leave := s.afterPause(w, r); leave != nil {
				defer leave()
				s.recorded(w, r, pattern, s.confining(r, pattern, s.redacting(r, pattern, mux)))
			}
			return
		}
		if sigv4.Signed(r) {
			s.FailThing(w, r, Problemf(http.StatusNotFound, "Sluice does not implement %s %s: the supported AWS IoT Core APIs are publish, shadows, retained messages and the jobs data plane", r.Method, r.URL.Path))
			return
		}
		probe := probeWriter{header: http.Header{}}
		h.ServeHTTP(&probe, r)
		if allow := probe.header.Get("Allow"); probe.status == http.StatusMethodNotAllowed {
			w.Header().Set("Allow", allow)
			WriteProblem(w, Problemf(http.StatusMethodNotAllowed, "%s is not allowed on %s: use %s", r.Method, r.URL.Path, allow))
			return
		}
		if !s.servePage(w, r) {
			WriteProblem(w, Problemf(http.StatusNotFound, "unknown route %s: see /openapi.json", r.URL.Path))
		}
	})
}

// probeWriter learns what http.ServeMux would have answered.
type probeWriter struct {
	header http.Header
	status int
}

func (p *probeWriter) Header() http.Header { return p.header }

func (p *probeWriter) Write(b []byte) (int, error) { return len(b), nil }

func (p *probeWriter) WriteHeader(status int) { p.status = status }

// sameOrigin keeps web pages of others from posting through a user's browser;
// clients that are no browsers pass.
func sameOrigin(next http.Handler) http.Handler {
	guard := http.NewCrossOriginProtection()
	guard.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		WriteProblem(w, Problemf(http.StatusForbidden, "cross-origin request rejected: open the page from the node's own address"))
	}))
	return guard.Handler(next)
}
