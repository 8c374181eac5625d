package server

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"path"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// collection describes the routes of one kind of named documents: a list at path, and the documents below it.
type collection struct {
	*Server
	path, noun string
	kind       string    // of the setting, if the documents are settings
	role       rbac.Role // changes documents
	readRole   rbac.Role // default: viewer
	// The verbs of the operation IDs, which are also the actions in the audit log. The defaults are put and remove.
	setVerb, deleteVerb string
	bytesMax            int64 // of a document; default: controlBodyBytesMax
}

func (c collection) operation(method, id, summary, description string) huma.Operation {
	return huma.Operation{
		OperationID: id, Method: method, Path: c.path + "/{name}", Summary: summary, Description: description,
		Parameters: []*huma.Param{pathParam("name", c.noun+" name")}, DefaultStatus: http.StatusOK, MaxBodyBytes: c.bytesMax,
	}
}

func listRoute[E, List any](c collection, summary string, list func(context.Context) ([]E, error), wrap func([]E) List) {
	op := huma.Operation{OperationID: path.Base(c.path), Method: http.MethodGet, Path: c.path, Summary: summary, DefaultStatus: http.StatusOK}
	register(c.Server, cmp.Or(c.readRole, rbac.Viewer), op, func(ctx context.Context, _ *params) (List, error) {
		all, err := list(ctx)
		return wrap(notNil(all)), err
	})
}

func getRoute[T any](c collection, get func(context.Context, string) (T, error)) {
	op := c.operation(http.MethodGet, c.noun, "Get a "+c.noun, "")
	register(c.Server, cmp.Or(c.readRole, rbac.Viewer), op, func(ctx context.Context, p *params) (T, error) { return get(ctx, p.path("name")) })
}

func setRoute[In, Out any](c collection, summary, description string, set func(context.Context, string, In) (Out, error)) {
	op := c.operation(http.MethodPut, cmp.Or(c.setVerb, "put")+"-"+c.noun, summary, description)
	if c.kind == "rule" {
		op.Middlewares = append(op.Middlewares, keepSentBody)
	}
	receiveAt(c.Server, c.role, op, func(ctx context.Context, p *params, in *In) (out Out, err error) {
		err = c.reviewed(ctx, c.kind, p.path("name"), in, func() (err error) {
			out, err = set(ctx, p.path("name"), *in)
			return err
		})
		return out, err
	})
}

func deleteRoute(c collection, summary string, remove func(context.Context, string) error) {
	op := c.operation(http.MethodDelete, cmp.Or(c.deleteVerb, "remove")+"-"+c.noun, summary, "")
	c.act(c.role, op, func(ctx context.Context, p *params) error {
		return c.reviewed(ctx, c.kind, p.path("name"), nil, func() error { return remove(ctx, p.path("name")) })
	})
}

func yamlContent() map[string]*huma.MediaType {
	return map[string]*huma.MediaType{"application/yaml": {Schema: stringSchema()}}
}

// getTextRoute returns a YAML document as it was submitted.
func getTextRoute[E any](c collection, mux *http.ServeMux, list func(context.Context) ([]E, error), split func(E) (name, text string)) {
	op := c.operation(http.MethodGet, c.noun, "Get a "+c.noun, "")
	op.Responses = map[string]*huma.Response{"200": {Description: "The document as submitted", Content: yamlContent()}}
	c.plain(mux, rbac.Viewer, op, func(w http.ResponseWriter, r *http.Request, p *params) error {
		all, err := list(r.Context())
		for _, element := range all {
			if name, text := split(element); name == p.path("name") {
				w.Header().Set("Content-Type", "application/yaml")
				w.Header().Set("X-Content-Type-Options", "nosniff")
				_, _ = io.WriteString(w, text) // the client is gone if this fails
				return nil
			}
		}
		return cmp.Or[error](err, newProblem(http.StatusNotFound, "%s %s not found: see GET %s", c.noun, p.path("name"), c.path))
	})
}

func setTextRoute(c collection, mux *http.ServeMux, description string, set func(ctx context.Context, name, text string) error) {
	op := c.operation(http.MethodPut, "put-"+c.noun, "Create or replace a "+c.noun, description)
	op.RequestBody = &huma.RequestBody{Required: true, Description: fmt.Sprintf("at most %d KiB", c.bytesMax>>10), Content: yamlContent()}
	op.Responses = map[string]*huma.Response{"204": {Description: "Applied"}}
	c.plain(mux, c.role, op, func(w http.ResponseWriter, r *http.Request, p *params) error {
		text, err := c.readDocument(r, c.bytesMax, "the document is empty: use DELETE to remove a "+c.noun)
		if err != nil {
			return err
		}
		err = c.reviewed(r.Context(), c.kind, p.path("name"), text, func() error { return set(r.Context(), p.path("name"), text) })
		if err == nil {
			w.WriteHeader(http.StatusNoContent)
		}
		return err
	})
}

// readDocument returns at most one byte more than the limit, so that the check of the document refuses it.
func (s *Server) readDocument(r *http.Request, limit int64, ifEmpty string) (string, error) {
	text, err := io.ReadAll(io.LimitReader(r.Body, limit+1))
	if err != nil {
		return "", s.bodyError(err, 0)
	}
	if len(bytes.TrimSpace(text)) == 0 { // never a removal by mistake
		return "", invalid("%s", ifEmpty)
	}
	return string(text), nil
}
