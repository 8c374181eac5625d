package operations

import (
	"context"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/telemetry"
)

func (s *routes) scalingRoutes() {
	number := &huma.Schema{Type: huma.TypeInteger}
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "rebalance", Method: http.MethodGet, Path: "/api/v1/cluster/rebalance", Summary: "Get current or planned replica moves, with each node's load before and after", DefaultStatus: http.StatusOK,
		Parameters: []*huma.Param{
			httpapi.QueryParam("add", "comma-separated zones of nodes to add", httpapi.StringSchema()),
			httpapi.QueryParam("remove", "comma-separated nodes to remove", httpapi.StringSchema()),
			httpapi.QueryParam("replicas", "replication factor to plan for", number),
		},
	}, func(ctx context.Context, p *httpapi.Params) (v1.Rebalance, error) {
		q := v1.RebalanceQuery{Add: commas[telemetry.Zone](p, "add"), Remove: commas[telemetry.NodeID](p, "remove"), Replicas: p.PositiveInt("replicas")}
		if err := p.Err(); err != nil {
			return v1.Rebalance{}, err
		}
		return s.service.Rebalance(ctx, q)
	})
	httpapi.Receive(s.Server, rbac.Admin, huma.Operation{
		OperationID: "leave", Method: http.MethodPost, Path: "/api/v1/cluster/leave", Summary: "Drain nodes for eviction, if the remaining nodes can hold their replicas", DefaultStatus: http.StatusAccepted,
	}, func(ctx context.Context, r *v1.LeaveRequest) (v1.LeaveRequest, error) {
		return *r, s.service.Leave(ctx, r.Nodes)
	})
	s.RegisterAction(rbac.Viewer, huma.Operation{
		OperationID: "ok-to-stop", Method: http.MethodGet, Path: "/api/v1/nodes/{id}/ok-to-stop", Summary: "Check whether a node can be stopped; returns 409 if a quorum depends on it",
		Parameters: []*huma.Param{httpapi.PathParam("id", "node")},
	}, func(ctx context.Context, p *httpapi.Params) error {
		return s.service.MayStop(ctx, telemetry.NodeID(p.Path("id")))
	})
	httpapi.Register(s.Server, rbac.Operator, huma.Operation{
		OperationID: "shed", Method: http.MethodPost, Path: "/api/v1/nodes/{id}/shed", Summary: "Disconnect some of a node's MQTT clients so that they reconnect through the load balancer", DefaultStatus: http.StatusOK,
		Parameters: []*huma.Param{httpapi.PathParam("id", "node"), httpapi.QueryParam("clients", "number of clients, 1 to 10,000", number)},
	}, func(ctx context.Context, p *httpapi.Params) (out v1.Shed, err error) {
		clients := p.PositiveInt("clients")
		if clients < 1 || clients > v1.ShedMax {
			return out, httpapi.Invalidf("invalid clients %q: use 1 to %d", p.Query.Get("clients"), v1.ShedMax)
		}
		out.Clients, err = s.service.ShedClients(ctx, telemetry.NodeID(p.Path("id")), clients)
		return out, err
	})
	s.changeRoutes()
}

func (s *routes) changeRoutes() {
	kind := httpapi.PathParam("name", "pause, upgrade, backup or restore")
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "changes", Method: http.MethodGet, Path: "/api/v1/cluster/changes", Summary: "List cluster changes in progress", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, _ *httpapi.Params) (v1.ChangeList, error) {
		changes, err := s.service.Changes(ctx)
		return v1.ChangeList{Changes: httpapi.NotNil(changes)}, err
	})
	s.RegisterAction(rbac.Admin, huma.Operation{
		OperationID: "begin-change", Method: http.MethodPut, Path: "/api/v1/cluster/changes/{name}", Summary: "Acquire or renew the lease for a cluster change; returns 409 if another change is in progress",
		Parameters: []*huma.Param{kind, httpapi.QueryParam("for", "lease duration, 1s to 7d", httpapi.StringSchema()), httpapi.QueryParam("id", "owner id; use the same id to renew", httpapi.StringSchema()), httpapi.QueryParam("what", "human-readable description", httpapi.StringSchema())},
	}, func(ctx context.Context, p *httpapi.Params) error {
		return s.service.BeginChange(ctx, p.Path("name"), v1.ChangeRequest{ID: p.Query.Get("id"), What: p.Query.Get("what"), For: p.Query.Get("for")})
	})
	s.RegisterAction(rbac.Admin, huma.Operation{
		OperationID: "end-change", Method: http.MethodDelete, Path: "/api/v1/cluster/changes/{name}", Summary: "Release the lease for a cluster change",
		Parameters: []*huma.Param{kind, httpapi.QueryParam("id", "release only if held by this owner", httpapi.StringSchema())},
	}, func(ctx context.Context, p *httpapi.Params) error {
		return s.service.EndChange(ctx, p.Path("name"), p.Query.Get("id"))
	})
}

// commas reads a list.
func commas[T ~string](p *httpapi.Params, name string) (out []T) {
	if text := p.Query.Get(name); text != "" {
		for one := range strings.SplitSeq(text, ",") {
			out = append(out, T(one))
		}
	}
	return out
}
