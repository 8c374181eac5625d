package server

import (
	"context"
	"net/http"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// Mappings keeps the rules by which messages in other forms become telemetry.
type Mappings interface {
	// Mappings lists them by name.
	Mappings(ctx context.Context) ([]v1.Mapping, error)
	// PutMapping replaces one, and returns when every node that can be reached reads messages by it.
	// ErrInvalid says what is wrong with the rules.
	PutMapping(ctx context.Context, name, rules string) error
	// RemoveMapping does the same without it; ErrNotFound when there is none.
	RemoveMapping(ctx context.Context, name string) error
	// TestMapping saves nothing. It returns ErrInvalid for invalid rules, and warns of nodes that do not respond.
	TestMapping(ctx context.Context, req *v1.MappingTestRequest, withPayloads bool) (v1.MappingTest, error)
}

type mappingList struct {
	Mappings []v1.Mapping `json:"mappings"`
}

// mappingBytesMax is what the cluster takes, see cluster/meta.
const mappingBytesMax = 1 << 20

func (s *Server) mappingRoutes(mux *http.ServeMux) {
	m := s.backend.Mappings
	if m == nil {
		return
	}
	c := collection{Server: s, path: "/api/v1/mappings", noun: "mapping", kind: "mapping", role: rbac.Operator, bytesMax: mappingBytesMax}
	listRoute(c, "List mappings, which convert messages on custom topics to telemetry", m.Mappings,
		func(l []v1.Mapping) mappingList { return mappingList{l} })
	getTextRoute(c, mux, m.Mappings, func(m v1.Mapping) (string, string) { return m.Name, m.Rules })
	setTextRoute(c, mux, "Returns once every reachable node has applied the rules. Until then, messages use the old or the new rules.",
		func(ctx context.Context, name, rules string) error {
			if len(rules) > mappingBytesMax {
				return newProblem(http.StatusRequestEntityTooLarge, "the rules exceed %d bytes: split them into several mappings", mappingBytesMax)
			}
			return m.PutMapping(ctx, name, rules)
		})
	s.mappingTestRoute(mux)
	deleteRoute(c, "Delete a mapping; messages on its topics then go only to subscribers", m.RemoveMapping)
}
