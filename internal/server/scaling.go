package server

import (
	"context"
	"net/http"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/telemetry"
)

// Scaling is how nodes come and go. What is unsafe fails with an error that has a method Unsafe, and a
// node that is not registered with ErrNotFound.
type Scaling interface {
	// Rebalance says what moves, or would; it changes nothing.
	Rebalance(context.Context, v1.RebalanceQuery) (v1.Rebalance, error)
	// Leave drains nodes if the others can take their replicas now, and returns when that is recorded.
	Leave(context.Context, []telemetry.NodeID) error
	// MayStop is nil if no quorum depends on a node.
	MayStop(context.Context, telemetry.NodeID) error
	// ShedClients disconnects clients of a node, and says how many.
	ShedClients(ctx context.Context, node telemetry.NodeID, clients int) (int, error)
	// ForceEvict and ForceReplicas are Evict and SetReplicas of Cluster, safe or not.
	ForceEvict(context.Context, telemetry.NodeID) error
	ForceReplicas(ctx context.Context, replicas int) error

	Changes(context.Context) ([]v1.Change, error)
	// BeginChange announces a change for a while, or renews it.
	BeginChange(ctx context.Context, kind string, r v1.ChangeRequest) error
	// EndChange ends the one with that id, or whichever it is if id is "".
	EndChange(ctx context.Context, kind, id string) error
}

func (s *Server) scalingRoutes() {
	if s.backend.Scaling == nil {
		return
	}
	number := &huma.Schema{Type: huma.TypeInteger}
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "rebalance", Method: http.MethodGet, Path: "/api/v1/cluster/rebalance", Summary: "Get current or planned replica moves, with each node's load before and after", DefaultStatus: http.StatusOK,
		Parameters: []*huma.Param{
			queryParam("add", "comma-separated zones of nodes to add", stringSchema()),
			queryParam("remove", "comma-separated nodes to remove", stringSchema()),
			queryParam("replicas", "replication factor to plan for", number),
		},
	}, func(ctx context.Context, p *params) (v1.Rebalance, error) {
		q := v1.RebalanceQuery{Add: commas[telemetry.Zone](p, "add"), Remove: commas[telemetry.NodeID](p, "remove"), Replicas: p.positive("replicas")}
		if err := p.err(); err != nil {
			return v1.Rebalance{}, err
		}
		return s.backend.Scaling.Rebalance(ctx, q)
	})
	receive(s, rbac.Admin, huma.Operation{
		OperationID: "leave", Method: http.MethodPost, Path: "/api/v1/cluster/leave", Summary: "Drain nodes for eviction, if the remaining nodes can hold their replicas", DefaultStatus: http.StatusAccepted,
	}, func(ctx context.Context, r *v1.LeaveRequest) (v1.LeaveRequest, error) {
		return *r, s.backend.Scaling.Leave(ctx, r.Nodes)
	})
	s.act(rbac.Viewer, huma.Operation{
		OperationID: "ok-to-stop", Method: http.MethodGet, Path: "/api/v1/nodes/{id}/ok-to-stop", Summary: "Check whether a node can be stopped; returns 409 if a quorum depends on it",
		Parameters: []*huma.Param{pathParam("id", "node")},
	}, func(ctx context.Context, p *params) error {
		return s.backend.Scaling.MayStop(ctx, telemetry.NodeID(p.path("id")))
	})
	register(s, rbac.Operator, huma.Operation{
		OperationID: "shed", Method: http.MethodPost, Path: "/api/v1/nodes/{id}/shed", Summary: "Disconnect some of a node's MQTT clients so that they reconnect through the load balancer", DefaultStatus: http.StatusOK,
		Parameters: []*huma.Param{pathParam("id", "node"), queryParam("clients", "number of clients, 1 to 10,000", number)},
	}, func(ctx context.Context, p *params) (out v1.Shed, err error) {
		clients := p.positive("clients")
		if clients < 1 || clients > v1.ShedMax {
			return out, invalid("invalid clients %q: use 1 to %d", p.query.Get("clients"), v1.ShedMax)
		}
		out.Clients, err = s.backend.Scaling.ShedClients(ctx, telemetry.NodeID(p.path("id")), clients)
		return out, err
	})
	s.changeRoutes()
}

func (s *Server) changeRoutes() {
	kind := pathParam("name", "pause, upgrade, backup or restore")
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "changes", Method: http.MethodGet, Path: "/api/v1/cluster/changes", Summary: "List cluster changes in progress", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, _ *params) (v1.ChangeList, error) {
		changes, err := s.backend.Scaling.Changes(ctx)
		return v1.ChangeList{Changes: notNil(changes)}, err
	})
	s.act(rbac.Admin, huma.Operation{
		OperationID: "begin-change", Method: http.MethodPut, Path: "/api/v1/cluster/changes/{name}", Summary: "Acquire or renew the lease for a cluster change; returns 409 if another change is in progress",
		Parameters: []*huma.Param{kind, queryParam("for", "lease duration, 1s to 7d", stringSchema()), queryParam("id", "owner id; use the same id to renew", stringSchema()), queryParam("what", "human-readable description", stringSchema())},
	}, func(ctx context.Context, p *params) error {
		return s.backend.Scaling.BeginChange(ctx, p.path("name"), v1.ChangeRequest{ID: p.query.Get("id"), What: p.query.Get("what"), For: p.query.Get("for")})
	})
	s.act(rbac.Admin, huma.Operation{
		OperationID: "end-change", Method: http.MethodDelete, Path: "/api/v1/cluster/changes/{name}", Summary: "Release the lease for a cluster change",
		Parameters: []*huma.Param{kind, queryParam("id", "release only if held by this owner", stringSchema())},
	}, func(ctx context.Context, p *params) error {
		return s.backend.Scaling.EndChange(ctx, p.path("name"), p.query.Get("id"))
	})
}

// commas reads a list.
func commas[T ~string](p *params, name string) (out []T) {
	if text := p.query.Get(name); text != "" {
		for one := range strings.SplitSeq(text, ",") {
			out = append(out, T(one))
		}
	}
	return out
}

// positive reads a number, 0 if there is none.
func (p *params) positive(name string) int {
	text := p.query.Get(name)
	n, err := strconv.Atoi(text)
	if text != "" && (err != nil || n < 1) {
		p.problem("invalid %s %q: use a positive integer", name, text)
	}
	return n
}
