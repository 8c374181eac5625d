package server

import (
	"context"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/telemetry"
)

// Clients are the MQTT clients of the whole cluster, connected or with a session that waits for them.
type Clients interface {
	// Clients answers in ascending byte order of the client ids, see ClientQuery. ErrInvalid
	// for a question that makes no sense.
	Clients(ctx context.Context, q ClientQuery) ([]v1.MQTTClient, error)
	// Client is one of them with its subscriptions and its will; ErrNotFound when it has no session.
	Client(ctx context.Context, id string) (v1.MQTTClient, error)
	// Disconnect closes the connection of a client, and reports whether it had one. With end its session ends
	// too, as by a clean start; ErrNotFound when it has none.
	Disconnect(ctx context.Context, id string, end bool) (connected bool, err error)
}

// ClientQuery selects clients. The zero value of a field selects all.
type ClientQuery struct {
	After string // resume behind this id
	Limit int    // > 0

	Prefix, Contains   string // of the client id
	Connected, Durable *bool
	Node               telemetry.NodeID
	Address            string // of connected ones: 10.1.2.3, 10.1.2.3:50123 or 10.1.0.0/16
	Protocol           string // of connected ones: 3.1, 3.1.1 or 5

	IDs []string // only these clients, without any other filter
}

func (s *Server) clientRoutes() {
	if s.backend.Clients == nil {
		return
	}
	ids := queryParam("id", "only the client with this id; can be repeated up to 1,000 times, and excludes other parameters", &huma.Schema{Type: huma.TypeArray, Items: stringSchema()})
	ids.Explode = new(true)
	boolean := &huma.Schema{Type: huma.TypeBoolean}
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "clients", Method: http.MethodGet, Path: "/api/v1/clients", Summary: "List connected MQTT clients and persistent sessions, ordered by id",
		Parameters: slices.Concat([]*huma.Param{
			queryParam("connected", "filter by connection state", boolean),
			queryParam("durable", "filter by whether the session is persistent", boolean),
			queryParam("node", "filter by the node of the current or most recent connection", stringSchema()),
			ids,
			queryParam("prefix", "client id prefix", stringSchema()),
			queryParam("contains", "client id substring", stringSchema()),
			queryParam("address", "filter connected clients by address, such as 10.1.2.3, 10.1.2.3:50123 or 10.1.0.0/16", stringSchema()),
			queryParam("protocol", "filter connected clients by MQTT version: 3.1, 3.1.1 or 5", &huma.Schema{Type: huma.TypeString, Enum: []any{"3.1", "3.1.1", "5"}}),
		}, pageParams(v1.ClientsLimitMax)), DefaultStatus: http.StatusOK,
	}, s.listClients)
	one := []*huma.Param{pathParam("id", "URL-encoded client id")}
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "client", Method: http.MethodGet, Path: "/api/v1/clients/{id}", Summary: "Get an MQTT client with its subscriptions and will",
		Parameters: one, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (v1.MQTTClient, error) {
		client, err := s.backend.Clients.Client(ctx, p.path("id"))
		if will := client.Will; will != nil && !s.granted(infoOf(ctx).request, rbac.PermitWatch) {
			will.Payload = ""
			will.Encoding = ""
			will.PayloadHidden = true
		}
		return client, err
	})
	disconnect := func(end bool) func(context.Context, *params) (v1.Disconnected, error) {
		return func(ctx context.Context, p *params) (v1.Disconnected, error) {
			was, err := s.backend.Clients.Disconnect(ctx, p.path("id"), end)
			return v1.Disconnected{ID: p.path("id"), Connected: was, Ended: end}, err
		}
	}
	register(s, rbac.Operator, huma.Operation{
		OperationID: "disconnect-client", Method: http.MethodPost, Path: "/api/v1/clients/{id}/disconnect", Summary: "Disconnect an MQTT client, keeping its persistent session",
		Parameters: one, DefaultStatus: http.StatusOK,
	}, disconnect(false))
	register(s, rbac.Operator, huma.Operation{
		OperationID: "end-client", Method: http.MethodDelete, Path: "/api/v1/clients/{id}", Summary: "Disconnect an MQTT client and delete its session, subscriptions and queued messages",
		Parameters: one, DefaultStatus: http.StatusOK,
	}, disconnect(true))
}

func (s *Server) listClients(ctx context.Context, p *params) (list v1.MQTTClientList, err error) {
	v := p.query
	q := ClientQuery{Prefix: v.Get("prefix"), Contains: v.Get("contains"), Connected: p.boolean("connected"), Durable: p.boolean("durable"),
		Node: telemetry.NodeID(v.Get("node")), Address: v.Get("address"), Protocol: v.Get("protocol")}
	if !slices.Contains([]string{"", "3.1", "3.1.1", "5"}, q.Protocol) {
		p.problem("unknown protocol %q: use 3.1, 3.1.1 or 5", q.Protocol)
	}
	if (q.Address != "" || q.Protocol != "") && q.Connected != nil && !*q.Connected {
		p.problem("address and protocol apply only to connected clients: omit connected=false")
	}
	limit := p.limit(v1.ClientsLimitMax)
	if q.IDs = slices.Compact(slices.Sorted(slices.Values(v["id"]))); q.IDs != nil {
		limit = v1.DevicesMax
		if len(v) > 1 || len(q.IDs) > limit {
			p.problem("id can be given up to %d times, and only without other parameters", limit)
		}
	}
	q.Limit = limit + 1
	if c := v.Get("cursor"); c != "" {
		after, err := openCursor(cursorClient, "", c)
		if err != nil {
			p.problem("%v", err)
		}
		q.After = string(after)
	}
	list.Clients, list.Next, err = listed(ctx, s, p, limit, q, s.backend.Clients.Clients, func(c *v1.MQTTClient) string {
		return sealCursor(cursorClient, "", []byte(c.ID))
	})
	return list, err
}
