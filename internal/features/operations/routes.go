package operations

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/telemetry"
)

type routes struct {
	*httpapi.Server
	service *Service
	resizer *Resizer
	probes  Probes
}

// AddRoutes adds the routes of probes, status, nodes, shards and upgrades to a server.
func AddRoutes(server *httpapi.Server, service *Service, resizer *Resizer, probes Probes) {
	s := &routes{Server: server, service: service, resizer: resizer, probes: probes}
	s.probeRoutes()
	s.clusterRoutes()
	s.scalingRoutes()
	s.liveRoutes()
	s.resizeRoutes()
	s.logRoutes()
	s.upgradeRoutes()
	s.configurationRoute()

	s.Admit(httpapi.Public, "GET", "/healthz", "/startupz", "/readyz")
	s.Admit(httpapi.Access{Action: rbac.PermitMetrics}, "GET", "/api/v1/status", "/api/v1/ledger")
	auditFields(server)
}

// drained is the body of POST and DELETE /api/v1/nodes/{id}/drain.
type drained struct {
	Node  telemetry.NodeID `json:"node"`
	State string           `json:"state" enum:"draining,alive" doc:"requested state of the node"`
}

type evicted struct {
	Node telemetry.NodeID `json:"node"`
}

func (s *routes) clusterRoutes() {
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{OperationID: "status", Method: http.MethodGet, Path: "/api/v1/status", Summary: "Get the status of nodes and shards", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *httpapi.Params) (v1.Status, error) { return s.status(ctx) })
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{OperationID: "ledger", Method: http.MethodGet, Path: "/api/v1/ledger", Summary: "Get message counts by outcome", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *httpapi.Params) (v1.Ledger, error) {
			ledger, err := s.service.Ledger(ctx)
			ledger.Shards = httpapi.NotNil(ledger.Shards)
			return ledger, err
		})
	httpapi.Register(s.Server, rbac.Operator, huma.Operation{
		OperationID: "drain", Method: http.MethodPost, Path: "/api/v1/nodes/{id}/drain", Summary: "Drain a node: finish in-flight requests, disconnect clients and transfer leadership",
		Parameters: []*huma.Param{httpapi.PathParam("id", "node")}, DefaultStatus: http.StatusAccepted,
	}, func(ctx context.Context, p *httpapi.Params) (drained, error) {
		node := telemetry.NodeID(p.Path("id"))
		return drained{Node: node, State: v1.NodeDraining}, s.service.Drain(ctx, node)
	})
	httpapi.Register(s.Server, rbac.Operator, huma.Operation{
		OperationID: "end-drain", Method: http.MethodDelete, Path: "/api/v1/nodes/{id}/drain", Summary: "Return a draining or drained node to service",
		Parameters: []*huma.Param{httpapi.PathParam("id", "node")}, DefaultStatus: http.StatusAccepted,
	}, func(ctx context.Context, p *httpapi.Params) (drained, error) {
		node := telemetry.NodeID(p.Path("id"))
		return drained{Node: node, State: v1.NodeAlive}, s.service.EndDrain(ctx, node)
	})

	httpapi.Register(s.Server, rbac.Admin, huma.Operation{
		OperationID: "evict", Method: http.MethodPost, Path: "/api/v1/nodes/{id}/evict", Summary: "Permanently remove a lost or drained node; its id can be reused with a new data directory",
		Parameters: []*huma.Param{httpapi.PathParam("id", "node"), httpapi.QueryParam("force", "proceed even if a quorum depends on the node", &huma.Schema{Type: huma.TypeBoolean})}, DefaultStatus: http.StatusAccepted,
	}, func(ctx context.Context, p *httpapi.Params) (evicted, error) {
		node, force := telemetry.NodeID(p.Path("id")), p.Boolean("force")
		if err := p.Err(); err != nil {
			return evicted{}, err
		}
		if force != nil && *force {
			return evicted{Node: node}, s.service.ForceEvict(ctx, node)
		}
		return evicted{Node: node}, s.service.Evict(ctx, node)
	})

	httpapi.Receive(s.Server, rbac.Admin, huma.Operation{
		OperationID: "replicas", Method: http.MethodPut, Path: "/api/v1/cluster/replicas", Summary: "Set the replication factor",
		DefaultStatus: http.StatusAccepted,
	}, func(ctx context.Context, want *v1.ReplicasRequest) (v1.ReplicasRequest, error) {
		if want.Force {
			return *want, s.service.ForceReplicas(ctx, want.Replicas)
		}
		return *want, s.service.SetReplicas(ctx, want.Replicas)
	})
	httpapi.Receive(s.Server, rbac.Admin, huma.Operation{
		OperationID: "init", Method: http.MethodPost, Path: "/api/v1/cluster/init", Summary: "Bootstrap a new cluster",
		DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, want *v1.InitRequest) (v1.Status, error) {
		if err := s.service.Init(ctx, *want); err != nil {
			return v1.Status{}, err
		}
		return s.status(ctx)
	})
}

func (s *routes) status(ctx context.Context) (v1.Status, error) {
	status, err := s.service.Status(ctx)
	status.Nodes, status.Shards = httpapi.NotNil(status.Nodes), httpapi.NotNil(status.Shards)
	for i := range status.Shards {
		status.Shards[i].Replicas = httpapi.NotNil(status.Shards[i].Replicas)
	}
	return status, err
}
