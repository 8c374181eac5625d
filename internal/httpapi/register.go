package httpapi

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/protocol/httpingest"
)

// ControlBodyBytesMax bounds the bodies of operator's acts; a list of 1,000
// node ids fits.
const ControlBodyBytesMax = 64 << 10

// Output is what huma makes an answer of.
type Output[B any] struct {
	Status int
	Body   B
}

// Operation completes the description of a route, and says who may use it.
func (s *Server) Operation(role rbac.Role, op huma.Operation) huma.Operation {
	s.roles[op.Method+" "+op.Path] = role
	if op.Method != http.MethodGet && (role == rbac.Operator || role == rbac.Admin) {
		s.acts[op.Method+" "+op.Path] = &op
	}
	if role != rbac.Anybody {
		op.Security = []map[string][]string{{"token": {string(role)}}}
	}
	op.SkipValidateParams = true // params does it, with better words
	if op.MaxBodyBytes == 0 {
		op.MaxBodyBytes = ControlBodyBytesMax
	}
	if op.Responses == nil {
		op.Responses = map[string]*huma.Response{}
	}
	op.Responses["default"] = errorResponse()
	return op
}

// Register adds a JSON route without a body.
func Register[B any](s *Server, role rbac.Role, op huma.Operation, handle func(context.Context, *Params) (B, error)) {
	op = s.Operation(role, op)
	status := op.DefaultStatus
	huma.Register(s.API, op, func(ctx context.Context, p *Params) (*Output[B], error) {
		if err := p.Err(); err != nil {
			return nil, err
		}
		body, err := handle(ctx, p)
		if err != nil {
			return nil, s.Problem(ctx, err)
		}
		return &Output[B]{Status: status, Body: body}, nil
	})
}

// Receive adds a JSON route with a body.
func Receive[In, Out any](s *Server, role rbac.Role, op huma.Operation, handle func(context.Context, *In) (Out, error)) {
	op = s.Operation(role, op)
	status := op.DefaultStatus
	huma.Register(s.API, op, func(ctx context.Context, in *struct{ Body In }) (*Output[Out], error) {
		s.auditBody(ctx, &in.Body)
		body, err := handle(ctx, &in.Body)
		if err != nil {
			return nil, s.Problem(ctx, err)
		}
		return &Output[Out]{Status: status, Body: body}, nil
	})
}

// RegisterAction adds a route that does something to what its path names, and has nothing to say.
func (s *Server) RegisterAction(role rbac.Role, op huma.Operation, do func(context.Context, *Params) error) {
	op.DefaultStatus = http.StatusNoContent
	huma.Register(s.API, s.Operation(role, op), func(ctx context.Context, p *Params) (*struct{}, error) {
		if err := p.Err(); err != nil {
			return nil, err
		}
		if err := do(ctx, p); err != nil {
			return nil, s.Problem(ctx, err)
		}
		return nil, nil
	})
}

// NotNil returns an empty list for nil, which JSON would show as null.
func NotNil[T any](s []T) []T {
	if s == nil {
		return []T{}
	}
	return s
}

// RegisterPlain adds a route that huma only documents.
func (s *Server) RegisterPlain(role rbac.Role, op huma.Operation, handle func(http.ResponseWriter, *http.Request, *Params) error) {
	op = s.Operation(role, op)
	s.OpenAPI().AddOperation(&op)
	s.mux.HandleFunc(op.Method+" "+op.Path, func(w http.ResponseWriter, r *http.Request) {
		p := Params{Header: r.Header.Get}
		p.open(r.URL, r.PathValue, &op)
		if err := handle(w, r, &p); err != nil {
			s.Fail(w, r, err)
		}
	})
}

// BinaryContent is the media type of files.
const BinaryContent = "application/octet-stream"

// ReceiveAt is receive for a route that has parameters, too.
func ReceiveAt[In, Out any](s *Server, role rbac.Role, op huma.Operation, handle func(context.Context, *Params, *In) (Out, error)) {
	op.DefaultStatus = http.StatusOK
	huma.Register(s.API, s.Operation(role, op), func(ctx context.Context, in *bodyAt[In]) (*Output[Out], error) {
		s.auditBody(ctx, &in.Body)
		if err := in.at.Err(); err != nil {
			return nil, err
		}
		body, err := handle(ctx, &in.at, &in.Body)
		if err != nil {
			return nil, s.Problem(ctx, err)
		}
		return &Output[Out]{Status: http.StatusOK, Body: body}, nil
	})
}

type bodyAt[In any] struct {
	at   Params
	Body In
}

// Resolve implements huma.Resolver.
func (b *bodyAt[In]) Resolve(ctx huma.Context) []error { return b.at.Resolve(ctx) }

// Respond writes the JSON response of a plain route, unless there is an error.
func Respond(w http.ResponseWriter, body any, err error) error {
	if err == nil {
		w.Header().Set("Content-Type", "application/json")
		_ = MarshalBody(w, body) // the client is gone if this fails
	}
	return err
}

// BodyError returns the problem for an error in reading a request body.
func (s *Server) BodyError(err error) error {
	return httpingest.BodyError(err, 0, s.Config.ProgressTimeout)
}

// SetErrorForm makes a route refuse requests in the format that its clients read.
func (s *Server) SetErrorForm(pattern string, form httpingest.ErrorForm) { s.forms[pattern] = form }
