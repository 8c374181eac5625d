package server

import (
	"context"
	"maps"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// Connectors manages the sinks and sources for Kafka and NATS JetStream. No result or error contains a secret.
type Connectors interface {
	// List returns the connectors of one direction, sorted by name.
	List(context.Context, v1.ConnectorDirection) ([]v1.Connector, error)
	// Put creates or replaces a connector without waiting for it to connect. ErrInvalid names the invalid fields.
	Put(ctx context.Context, d v1.ConnectorDirection, name string, cfg v1.ConnectorConfig) (v1.Connector, error)
	// Delete returns ErrNotFound if there is no such connector.
	Delete(ctx context.Context, d v1.ConnectorDirection, name string) error
}

func (s *Server) connectorRoutes() {
	connectors := s.backend.Connectors
	if connectors == nil {
		return
	}
	for _, d := range []v1.ConnectorDirection{v1.ConnectorSink, v1.ConnectorSource} {
		noun := string(d)
		c := collection{Server: s, path: "/api/v1/feed/" + noun + "s", noun: noun, kind: noun, role: rbac.Admin, readRole: rbac.Admin, deleteVerb: "delete"}
		listRoute(c, "List Kafka and NATS "+noun+"s with state, lag and last error",
			func(ctx context.Context) ([]v1.Connector, error) { return connectors.List(ctx, d) },
			func(l []v1.Connector) v1.ConnectorList { return v1.ConnectorList{Connectors: l} })
		setRoute(c, "Create or replace a "+noun, "Replaces the whole definition, including its secrets. The "+noun+" keeps its position.",
			func(ctx context.Context, name string, cfg v1.ConnectorConfig) (v1.Connector, error) {
				return connectors.Put(ctx, d, name, cfg)
			})
		deleteRoute(c, "Delete a "+noun, func(ctx context.Context, name string) error { return connectors.Delete(ctx, d, name) })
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
