package httpapi

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"syscall"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/reply"
	"github.com/sluice-iot/sluice/internal/protocol/httpingest"
	"github.com/sluice-iot/sluice/store"
)

// StatusClientClosed is recorded for a request whose client has left.
const StatusClientClosed = reply.StatusClientClosed

// Problemf returns a problem with a status and a formatted detail.
func Problemf(status int, format string, args ...any) *v1.Problem {
	return reply.Problemf(status, format, args...)
}

// Invalidf is an ErrInvalid whose text is all that the user needs.
func Invalidf(format string, args ...any) error { return reply.Invalidf(format, args...) }

// WriteProblem sends a problem as the response.
func WriteProblem(w http.ResponseWriter, p *v1.Problem) { reply.WriteProblem(w, p) }

// ProblemOf finds the problem for an error of the backend. known is false for an
// error that is nobody's fault but ours and must be logged.
func ProblemOf(err error) (p *v1.Problem, known bool) {
	var unavailable *UnavailableError
	var unsafe interface{ Unsafe() } // a refusal of package guard
	switch {
	case errors.As(err, &p):
		return p, true
	case errors.Is(err, v1.ErrNotFound):
		return Problemf(http.StatusNotFound, "%v", err), true
	case errors.Is(err, v1.ErrInvalid), errors.Is(err, store.ErrRolledUp):
		return Problemf(http.StatusBadRequest, "%s", WithoutKind(err, v1.ErrInvalid)), true
	case errors.Is(err, v1.ErrConflict), errors.As(err, &unsafe):
		return Problemf(http.StatusConflict, "%s", WithoutKind(err, v1.ErrConflict)), true
	case errors.As(err, &unavailable):
		return UnavailableProblem(err, unavailable.RetryAfter), true
	case errors.Is(err, v1.ErrUnavailable), errors.Is(err, httpingest.ErrBusy), errors.Is(err, store.ErrUnavailable), errors.Is(err, context.DeadlineExceeded):
		return UnavailableProblem(err, 0), true
	case errors.Is(err, context.Canceled):
		return Problemf(StatusClientClosed, "the client disconnected"), true
	}
	return Problemf(http.StatusInternalServerError, "internal error: see the node's log for details; retry or use another node"), false
}

// WithoutKind is the text of an error, which names cause and remedy, without that of the kind at its end, which the
// status says.
func WithoutKind(err, kind error) string { return strings.TrimSuffix(err.Error(), ": "+kind.Error()) }

// UnavailableProblem returns the problem that asks for a retry.
func UnavailableProblem(err error, retryAfter time.Duration) *v1.Problem {
	if retryAfter <= 0 {
		retryAfter = RetryAfterDefault
	}
	p := Problemf(http.StatusServiceUnavailable, "%v: retry in %s, or check /api/v1/status", err, retryAfter)
	p.RetryAfter = retryAfter
	return p
}

// Problem is problemOf for handlers: what is ours is logged here, once.
func (s *Server) Problem(ctx context.Context, err error) *v1.Problem {
	// A failed write to the client cancels the request, unlike one to a peer or a store.
	if errors.Is(ctx.Err(), context.Canceled) && (errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.ECONNRESET)) {
		err = context.Canceled
	}
	p, known := ProblemOf(err)
	if !known {
		s.Logger.ErrorContext(ctx, "request failed", "route", infoOf(ctx).route, "err", err)
	}
	infoOf(ctx).cause = p.Detail
	return p
}

// Fail answers a plain handler's request with the problem for err.
func (s *Server) Fail(w http.ResponseWriter, r *http.Request, err error) {
	WriteProblem(w, s.Problem(r.Context(), err))
}

// humaProblems turns the errors that huma makes by itself (a body that is not
// JSON, a wrong type in it) into problems of ours: one sentence with the place.
func humaProblems(ctx huma.Context, _ string, v any) (any, error) {
	if p, ok := v.(*v1.Problem); ok {
		infoOf(ctx.Context()).cause = p.Detail
	}
	e, ok := v.(*huma.ErrorModel)
	if !ok {
		return v, nil
	}
	parts := make([]string, 0, len(e.Errors)+1)
	for _, d := range e.Errors {
		if d != nil {
			parts = append(parts, strings.Trim(d.Location+": "+d.Message, ": "))
		}
	}
	if len(parts) == 0 {
		parts = append(parts, e.Detail)
	}
	p := Problemf(e.Status, "%s: see /openapi.json for the expected format", strings.Join(parts, "; "))
	infoOf(ctx.Context()).cause = p.Detail
	return p, nil
}

// errorSchema documents Problem for every route.
func errorResponse() *huma.Response {
	str := func(doc string) *huma.Schema { return &huma.Schema{Type: huma.TypeString, Description: doc} }
	return &huma.Response{
		Description: "Problem details (RFC 9457); detail includes the remedy",
		Content: map[string]*huma.MediaType{v1.ProblemContentType: {Schema: &huma.Schema{
			Type: huma.TypeObject,
			Properties: map[string]*huma.Schema{
				"title":  str("HTTP status text"),
				"status": {Type: huma.TypeInteger},
				"detail": str("cause and remedy"),
			},
			Required: []string{"title", "status", "detail"},
		}}},
	}
}

var errPanicked = errors.New("handler panicked")
