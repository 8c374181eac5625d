package api

import (
	"bytes"
	"context"
	"io"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/auth"
)

// Mappings keeps the rules by which messages in other forms become telemetry.
type Mappings interface {
	// Mappings lists them by name.
	Mappings(ctx context.Context) ([]Mapping, error)
	// PutMapping replaces one, and returns when every node that can be reached reads messages by it.
	// ErrInvalid says what is wrong with the rules; ErrConflict is for nodes of an earlier version.
	PutMapping(ctx context.Context, name, rules string) error
	// RemoveMapping does the same without it; ErrNotFound when there is none.
	RemoveMapping(ctx context.Context, name string) error
}

type mappingList struct {
	Mappings []Mapping `json:"mappings"`
}

// mappingBytesMax is what the cluster takes, see cluster/meta.
const mappingBytesMax = 1 << 20

func (s *Server) mappingRoutes(mux *http.ServeMux) {
	if s.backend.Mappings == nil {
		return
	}
	register(s, auth.Viewer, huma.Operation{OperationID: "mappings", Method: http.MethodGet, Path: "/api/v1/mappings", Summary: "List mappings, which convert messages on custom topics to telemetry", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *params) (mappingList, error) {
			list, err := s.backend.Mappings.Mappings(ctx)
			return mappingList{Mappings: notNil(list)}, err
		})
	const path = "/api/v1/mappings/{name}"
	name := []*huma.Param{pathParam("name", "mapping")}
	text := map[string]*huma.MediaType{"application/yaml": {Schema: stringSchema()}}
	s.plain(mux, auth.Viewer, huma.Operation{
		OperationID: "mapping", Method: http.MethodGet, Path: path, Summary: "Get a mapping's rules", Parameters: name,
		Responses: map[string]*huma.Response{"200": {Description: "The rules as submitted", Content: text}},
	}, s.getMapping)
	s.plain(mux, auth.Operator, huma.Operation{
		OperationID: "put-mapping", Method: http.MethodPut, Path: path, Summary: "Create or replace a mapping", Parameters: name,
		Description: "Returns once every reachable node has applied the rules. Messages received in the meantime use either the old or the new rules.",
		RequestBody: &huma.RequestBody{Required: true, Description: "the rules, at most 1 MiB", Content: text},
		Responses:   map[string]*huma.Response{"204": {Description: "Applied"}},
	}, s.putMapping)
	s.plain(mux, auth.Operator, huma.Operation{
		OperationID: "remove-mapping", Method: http.MethodDelete, Path: path, Summary: "Delete a mapping", Parameters: name,
		Responses: map[string]*huma.Response{"204": {Description: "Deleted; messages on its topics now go only to subscribers"}},
	}, func(w http.ResponseWriter, r *http.Request, p *params) error {
		if err := s.backend.Mappings.RemoveMapping(r.Context(), p.path("name")); err != nil {
			return err
		}
		w.WriteHeader(http.StatusNoContent)
		return nil
	})
}

func (s *Server) getMapping(w http.ResponseWriter, r *http.Request, p *params) error {
	list, err := s.backend.Mappings.Mappings(r.Context())
	if err != nil {
		return err
	}
	for i := range list {
		if list[i].Name == p.path("name") {
			w.Header().Set("Content-Type", "application/yaml")
			w.Header().Set("X-Content-Type-Options", "nosniff")
			_, _ = io.WriteString(w, list[i].Rules) // the client is gone if this fails
			return nil
		}
	}
	return newProblem(http.StatusNotFound, "mapping %s not found: see GET /api/v1/mappings", p.path("name"))
}

func (s *Server) putMapping(w http.ResponseWriter, r *http.Request, p *params) error {
	rules, err := io.ReadAll(io.LimitReader(r.Body, mappingBytesMax+1))
	if err != nil {
		return s.bodyError(err, 0)
	}
	if len(rules) > mappingBytesMax {
		return newProblem(http.StatusRequestEntityTooLarge, "the rules exceed %d bytes: split them into several mappings", mappingBytesMax)
	}
	if len(bytes.TrimSpace(rules)) == 0 { // never a removal by mistake
		return invalid("the rules are empty: use DELETE to remove a mapping")
	}
	if err := s.backend.Mappings.PutMapping(r.Context(), p.path("name"), string(rules)); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}
