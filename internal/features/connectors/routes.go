package connectors

import (
	"context"
	"maps"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

type routes struct {
	*httpapi.Server
	service *Service
}

// AddRoutes adds the routes of sinks and sources to a server.
func AddRoutes(server *httpapi.Server, service *Service) {
	s := &routes{Server: server, service: service}
	s.connectorRoutes()

	httpapi.AuditFields(server, connectorDetails)
}

func (s *routes) connectorRoutes() {
	connectors := s.service
	for _, d := range []v1.ConnectorDirection{v1.ConnectorSink, v1.ConnectorSource} {
		noun := string(d)
		c := httpapi.Collection{Server: s.Server, Path: "/api/v1/feed/" + noun + "s", Noun: noun, Kind: noun, Role: rbac.Admin, ReadRole: rbac.Admin, DeleteVerb: "delete"}
		httpapi.ListRoute(c, "List Kafka and NATS "+noun+"s with state, lag and last error",
			func(ctx context.Context) ([]v1.Connector, error) { return connectors.List(ctx, d) },
			func(l []v1.Connector) v1.ConnectorList { return v1.ConnectorList{Connectors: l} })
		httpapi.SetRoute(c, "Create or replace a "+noun, "Replaces the whole definition, including its secrets. The "+noun+" keeps its position.",
			func(ctx context.Context, name string, cfg v1.ConnectorConfig) (v1.Connector, error) {
				return connectors.Put(ctx, d, name, cfg)
			})
		httpapi.DeleteRoute(c, "Delete a "+noun, func(ctx context.Context, name string) error { return connectors.Delete(ctx, d, name) })
	}
}

// connectorDetails are the fields of a definition that the audit log records.
func connectorDetails(c *v1.ConnectorConfig) map[string]string {
	servers := ""
	for _, server := range c.Servers {
		if strings.ContainsAny(server, "@/") { // a URL is refused, and may contain a password
			server = "(invalid)"
		}
		servers += " " + server
	}
	details := map[string]string{"type": c.Type, "servers": strings.TrimSpace(servers), "topic": c.Topic, "stream": c.Stream, "subject": c.Subject, "user": c.User}
	details["domain"], details["sasl"] = c.Domain, c.SASL
	maps.DeleteFunc(details, func(_, value string) bool { return value == "" })
	return details
}
