package mappings

import (
	"context"
	"net/http"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

type routes struct {
	*httpapi.Server
	service *Service
}

// AddRoutes adds the routes of mappings to a server.
func AddRoutes(server *httpapi.Server, service *Service) {
	s := &routes{Server: server, service: service}
	s.mappingRoutes()

	s.Redact(httpapi.Redaction{Role: rbac.Operator}, "/api/v1/mappings/{name}")
}

type mappingList struct {
	Mappings []v1.Mapping `json:"mappings"`
}

// mappingBytesMax is what the cluster takes, see cluster/meta.
const mappingBytesMax = 1 << 20

func (s *routes) mappingRoutes() {
	m := s.service
	c := httpapi.Collection{Server: s.Server, Path: "/api/v1/mappings", Noun: "mapping", Kind: "mapping", Role: rbac.Operator, BytesMax: mappingBytesMax}
	httpapi.ListRoute(c, "List mappings, which convert messages on custom topics to telemetry", m.Mappings,
		func(l []v1.Mapping) mappingList { return mappingList{l} })
	httpapi.GetTextRoute(c, m.Mappings, func(m v1.Mapping) (string, string) { return m.Name, m.Rules })
	httpapi.SetTextRoute(c, "Returns once every reachable node has applied the rules. Until then, messages use the old or the new rules.",
		func(ctx context.Context, name, rules string) error {
			if len(rules) > mappingBytesMax {
				return httpapi.Problemf(http.StatusRequestEntityTooLarge, "the rules exceed %d bytes: split them into several mappings", mappingBytesMax)
			}
			return m.PutMapping(ctx, name, rules)
		})
	s.mappingTestRoute()
	httpapi.DeleteRoute(c, "Delete a mapping; messages on its topics then go only to subscribers", m.RemoveMapping)
}
