package api

import (
	"context"
	"maps"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/auth"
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
		path, name := "/api/v1/feed/"+noun+"s", []*huma.Param{pathParam("name", noun+" name")}
		register(s, auth.Admin, huma.Operation{
			OperationID: noun + "s", Method: http.MethodGet, Path: path, Summary: "List Kafka and NATS " + noun + "s with state, lag and last error", DefaultStatus: http.StatusOK,
		}, func(ctx context.Context, _ *params) (v1.ConnectorList, error) {
			list, err := connectors.List(ctx, d)
			return v1.ConnectorList{Connectors: notNil(list)}, err
		})
		receiveAt(s, auth.Admin, huma.Operation{
			OperationID: "put-" + noun, Method: http.MethodPut, Path: path + "/{name}", Summary: "Create or replace a " + noun, Parameters: name,
			Description: "Replaces the whole definition, including its secrets. The " + noun + " keeps its position.",
		}, func(ctx context.Context, p *params, cfg *v1.ConnectorConfig) (v1.Connector, error) {
			return connectors.Put(ctx, d, p.path("name"), *cfg)
		})
		s.act(auth.Admin, huma.Operation{
			OperationID: "delete-" + noun, Method: http.MethodDelete, Path: path + "/{name}", Summary: "Delete a " + noun, Parameters: name,
		}, func(ctx context.Context, p *params) error { return connectors.Delete(ctx, d, p.path("name")) })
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
