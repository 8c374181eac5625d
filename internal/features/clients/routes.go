package clients

import (
	"context"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/telemetry"
)

type routes struct {
	*httpapi.Server
	service *Service
}

// AddRoutes adds the routes of MQTT clients, messages and policies to a server.
func AddRoutes(server *httpapi.Server, service *Service) {
	s := &routes{Server: server, service: service}
	s.clientRoutes()
	s.retainedRoutes()
	s.thingRetainedRoutes()
	s.messageRoutes()
	s.policyRoutes()

	s.Admit(httpapi.Access{Action: rbac.PermitWatch}, "GET", messagesPath, retainedPath, retainedMessagePath)
	s.Admit(httpapi.Access{Action: rbac.PermitPublish}, "POST", messagesPath)
	s.SetRoleRule("GET "+retainedPath, roleForTopicsOnly)
	s.Redact(httpapi.Redaction{Role: rbac.Admin}, "/api/v1/policies/{name}")
	httpapi.AuditFields(server, publishDetails)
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

func (s *routes) clientRoutes() {
	ids := httpapi.QueryParam("id", "only the client with this id; can be repeated up to 1,000 times, and excludes other parameters", &huma.Schema{Type: huma.TypeArray, Items: httpapi.StringSchema()})
	ids.Explode = new(true)
	boolean := &huma.Schema{Type: huma.TypeBoolean}
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "clients", Method: http.MethodGet, Path: "/api/v1/clients", Summary: "List connected MQTT clients and persistent sessions, ordered by id",
		Parameters: slices.Concat([]*huma.Param{
			httpapi.QueryParam("connected", "filter by connection state", boolean),
			httpapi.QueryParam("durable", "filter by whether the session is persistent", boolean),
			httpapi.QueryParam("node", "filter by the node of the current or most recent connection", httpapi.StringSchema()),
			ids,
			httpapi.QueryParam("prefix", "client id prefix", httpapi.StringSchema()),
			httpapi.QueryParam("contains", "client id substring", httpapi.StringSchema()),
			httpapi.QueryParam("address", "filter connected clients by address, such as 10.1.2.3, 10.1.2.3:50123 or 10.1.0.0/16", httpapi.StringSchema()),
			httpapi.QueryParam("protocol", "filter connected clients by MQTT version: 3.1, 3.1.1 or 5", &huma.Schema{Type: huma.TypeString, Enum: []any{"3.1", "3.1.1", "5"}}),
		}, httpapi.PageParams(v1.ClientsLimitMax)), DefaultStatus: http.StatusOK,
	}, s.listClients)
	one := []*huma.Param{httpapi.PathParam("id", "URL-encoded client id")}
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "client", Method: http.MethodGet, Path: "/api/v1/clients/{id}", Summary: "Get an MQTT client with its subscriptions and will",
		Parameters: one, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (v1.MQTTClient, error) {
		client, err := s.service.Client(ctx, p.Path("id"))
		if will := client.Will; will != nil && !s.Granted(httpapi.RequestOf(ctx), rbac.PermitWatch) {
			will.Payload = ""
			will.Encoding = ""
			will.PayloadHidden = true
		}
		return client, err
	})
	disconnect := func(end bool) func(context.Context, *httpapi.Params) (v1.Disconnected, error) {
		return func(ctx context.Context, p *httpapi.Params) (v1.Disconnected, error) {
			was, err := s.service.Disconnect(ctx, p.Path("id"), end)
			return v1.Disconnected{ID: p.Path("id"), Connected: was, Ended: end}, err
		}
	}
	httpapi.Register(s.Server, rbac.Operator, huma.Operation{
		OperationID: "disconnect-client", Method: http.MethodPost, Path: "/api/v1/clients/{id}/disconnect", Summary: "Disconnect an MQTT client, keeping its persistent session",
		Parameters: one, DefaultStatus: http.StatusOK,
	}, disconnect(false))
	httpapi.Register(s.Server, rbac.Operator, huma.Operation{
		OperationID: "end-client", Method: http.MethodDelete, Path: "/api/v1/clients/{id}", Summary: "Disconnect an MQTT client and delete its session, subscriptions and queued messages",
		Parameters: one, DefaultStatus: http.StatusOK,
	}, disconnect(true))
}

func (s *routes) listClients(ctx context.Context, p *httpapi.Params) (list v1.MQTTClientList, err error) {
	v := p.Query
	q := ClientQuery{Prefix: v.Get("prefix"), Contains: v.Get("contains"), Connected: p.Boolean("connected"), Durable: p.Boolean("durable"),
		Node: telemetry.NodeID(v.Get("node")), Address: v.Get("address"), Protocol: v.Get("protocol")}
	if !slices.Contains([]string{"", "3.1", "3.1.1", "5"}, q.Protocol) {
		p.Problemf("unknown protocol %q: use 3.1, 3.1.1 or 5", q.Protocol)
	}
	if (q.Address != "" || q.Protocol != "") && q.Connected != nil && !*q.Connected {
		p.Problemf("address and protocol apply only to connected clients: omit connected=false")
	}
	limit := p.Limit(v1.ClientsLimitMax)
	if q.IDs = slices.Compact(slices.Sorted(slices.Values(v["id"]))); q.IDs != nil {
		limit = v1.DevicesMax
		if len(v) > 1 || len(q.IDs) > limit {
			p.Problemf("id can be given up to %d times, and only without other parameters", limit)
		}
	}
	q.Limit = limit + 1
	if c := v.Get("cursor"); c != "" {
		after, err := httpapi.DecodeCursor(httpapi.CursorClient, "", c)
		if err != nil {
			p.Problemf("%v", err)
		}
		q.After = string(after)
	}
	list.Clients, list.Next, err = httpapi.ListPage(ctx, s.Server, p, limit, q, s.service.Clients, func(c *v1.MQTTClient) string {
		return httpapi.EncodeCursor(httpapi.CursorClient, "", []byte(c.ID))
	})
	return list, err
}
