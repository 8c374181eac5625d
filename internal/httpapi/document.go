package httpapi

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

// Collection describes the routes of one kind of named documents: a list at path, and the documents below it.
type Collection struct {
	*Server
	Path, Noun string
	Kind       string    // of the setting, if the documents are settings
	Role       rbac.Role // changes documents
	ReadRole   rbac.Role // default: viewer
	// The verbs of the operation IDs, which are also the actions in the audit log. The defaults are put and remove.
	SetVerb, DeleteVerb string
	BytesMax            int64 // of a document; default: controlBodyBytesMax
}

func (c Collection) operation(method, id, summary, description string) huma.Operation {
	return huma.Operation{
		OperationID: id, Method: method, Path: c.Path + "/{name}", Summary: summary, Description: description,
		Parameters: []*huma.Param{PathParam("name", c.Noun+" name")}, DefaultStatus: http.StatusOK, MaxBodyBytes: c.BytesMax,
	}
}

// ListRoute adds the route that lists a collection.
func ListRoute[E, List any](c Collection, summary string, list func(context.Context) ([]E, error), wrap func([]E) List) {
	op := huma.Operation{OperationID: path.Base(c.Path), Method: http.MethodGet, Path: c.Path, Summary: summary, DefaultStatus: http.StatusOK}
	Register(c.Server, cmp.Or(c.ReadRole, rbac.Viewer), op, func(ctx context.Context, _ *Params) (List, error) {
		all, err := list(ctx)
		return wrap(NotNil(all)), err
	})
}

// GetRoute adds the route that returns one element.
func GetRoute[T any](c Collection, get func(context.Context, string) (T, error)) {
	op := c.operation(http.MethodGet, c.Noun, "Get a "+c.Noun, "")
	Register(c.Server, cmp.Or(c.ReadRole, rbac.Viewer), op, func(ctx context.Context, p *Params) (T, error) { return get(ctx, p.Path("name")) })
}

// SetRoute adds the route that creates or replaces an element.
func SetRoute[In, Out any](c Collection, summary, description string, set func(context.Context, string, In) (Out, error)) {
	op := c.operation(http.MethodPut, cmp.Or(c.SetVerb, "put")+"-"+c.Noun, summary, description)
	if c.Kind == "rule" {
		op.Middlewares = append(op.Middlewares, keepSentBody)
	}
	ReceiveAt(c.Server, c.Role, op, func(ctx context.Context, p *Params, in *In) (out Out, err error) {
		err = c.Reviewed(ctx, c.Kind, p.Path("name"), in, func() (err error) {
			out, err = set(ctx, p.Path("name"), *in)
			return err
		})
		return out, err
	})
}

// DeleteRoute adds the route that deletes an element.
func DeleteRoute(c Collection, summary string, remove func(context.Context, string) error) {
	op := c.operation(http.MethodDelete, cmp.Or(c.DeleteVerb, "remove")+"-"+c.Noun, summary, "")
	c.RegisterAction(c.Role, op, func(ctx context.Context, p *Params) error {
		return c.Reviewed(ctx, c.Kind, p.Path("name"), nil, func() error { return remove(ctx, p.Path("name")) })
	})
}

func yamlContent() map[string]*huma.MediaType {
	return map[string]*huma.MediaType{"application/yaml": {Schema: StringSchema()}}
}

// GetTextRoute returns a YAML document as it was submitted.
func GetTextRoute[E any](c Collection, list func(context.Context) ([]E, error), split func(E) (name, text string)) {
	op := c.operation(http.MethodGet, c.Noun, "Get a "+c.Noun, "")
	op.Responses = map[string]*huma.Response{"200": {Description: "The document as submitted", Content: yamlContent()}}
	c.RegisterPlain(rbac.Viewer, op, func(w http.ResponseWriter, r *http.Request, p *Params) error {
		all, err := list(r.Context())
		for _, element := range all {
			if name, text := split(element); name == p.Path("name") {
				w.Header().Set("Content-Type", "application/yaml")
				w.Header().Set("X-Content-Type-Options", "nosniff")
				_, _ = io.WriteString(w, text) // the client is gone if this fails
				return nil
			}
		}
		return cmp.Or[error](err, Problemf(http.StatusNotFound, "%s %s not found: see GET %s", c.Noun, p.Path("name"), c.Path))
	})
}

// SetTextRoute is SetRoute for an element that is a text.
func SetTextRoute(c Collection, description string, set func(ctx context.Context, name, text string) error) {
	op := c.operation(http.MethodPut, "put-"+c.Noun, "Create or replace a "+c.Noun, description)
	op.RequestBody = &huma.RequestBody{Required: true, Description: fmt.Sprintf("at most %d KiB", c.BytesMax>>10), Content: yamlContent()}
	op.Responses = map[string]*huma.Response{"204": {Description: "Applied"}}
	c.RegisterPlain(c.Role, op, func(w http.ResponseWriter, r *http.Request, p *Params) error {
		text, err := c.ReadDocument(r, c.BytesMax, "the document is empty: use DELETE to remove a "+c.Noun)
		if err != nil {
			return err
		}
		err = c.Reviewed(r.Context(), c.Kind, p.Path("name"), text, func() error { return set(r.Context(), p.Path("name"), text) })
		if err == nil {
			w.WriteHeader(http.StatusNoContent)
		}
		return err
	})
}

// ReadDocument returns at most one byte more than the limit, so that the check of the document refuses it.
func (s *Server) ReadDocument(r *http.Request, limit int64, ifEmpty string) (string, error) {
	text, err := io.ReadAll(io.LimitReader(r.Body, limit+1))
	if err != nil {
		return "", s.BodyError(err)
	}
	if len(bytes.TrimSpace(text)) == 0 { // never a removal by mistake
		return "", Invalidf("%s", ifEmpty)
	}
	return string(text), nil
}
