package server

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"reflect"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/telemetry"
)

// controlBodyBytesMax bounds the bodies of operator's acts; a list of 1,000
// node ids fits.
const controlBodyBytesMax = 64 << 10

// output is what huma makes an answer of.
type output[B any] struct {
	Status int
	Body   B
}

// drained is the body of POST and DELETE /api/v1/nodes/{id}/drain.
type drained struct {
	Node  telemetry.NodeID `json:"node"`
	State string           `json:"state" enum:"draining,alive" doc:"requested state of the node"`
}

type evicted struct {
	Node telemetry.NodeID `json:"node"`
}

// routes registers everything and freezes the OpenAPI document.
func (s *Server) routes(mux *http.ServeMux) error {
	format := huma.Format{Marshal: marshalBody, Unmarshal: json.Unmarshal}
	// Not huma.DefaultConfig: it would add $schema members to every body, a
	// documentation page that loads scripts from elsewhere, and a document that
	// is built on first use without a lock.
	s.huma = humago.New(mux, huma.Config{
		OpenAPI: &huma.OpenAPI{
			OpenAPI: "3.1.0",
			Info:    &huma.Info{Title: "Sluice", Version: s.cfg.Version, Description: "Any node can serve requests for the whole cluster."},
			Components: &huma.Components{
				Schemas: huma.NewMapRegistry("#/components/schemas/", huma.DefaultSchemaNamer),
				SecuritySchemes: map[string]*huma.SecurityScheme{"token": {Type: "http", Scheme: "bearer",
					Description: "An API token or OIDC JWT, if the node's http.auth requires one. Each route lists its required role (RBAC): telemetry, viewer, operator or admin."}},
			},
		},
		Formats:       map[string]huma.Format{"application/json": format, "json": format},
		DefaultFormat: "application/json",
		Transformers:  []huma.Transformer{humaProblems},
	})
	s.probeRoutes()
	s.clusterRoutes()
	s.scalingRoutes()
	s.liveRoutes()
	s.listRoutes()
	s.resizeRoutes()
	s.databaseRoutes()
	s.logRoutes()
	s.upgradeRoutes()
	s.tokenRoutes()
	s.securityRoutes(mux)
	s.holdRoutes()
	s.configurationRoute()
	s.connectorRoutes()
	s.authorityRoutes()
	s.clientRoutes()
	s.cleanupRoutes()
	s.retainedRoutes()
	s.messageRoutes()
	s.connectionRoute()
	s.commandRoutes()
	s.credentialRoutes()
	s.loginRoutes()
	s.traceRoutes()
	s.diagnosisRoutes()
	s.retentionRoutes()
	s.deviceTagRoutes()
	s.migrationRoutes()
	s.jobRoutes(mux)
	s.modelRoutes(mux)
	s.peerRoutes()
	s.fleetRoutes()
	s.feedRoutes()
	s.dashboardRoutes()
	s.provisioningRoutes(mux)
	s.siteRoutes()
	s.provisionRoutes(mux)
	s.plainRoutes(mux)

	doc, err := json.Marshal(s.huma.OpenAPI())
	if err != nil {
		return fmt.Errorf("encode OpenAPI document: %w", err)
	}
	s.openapi = doc
	return nil
}

// marshalBody writes what huma answers; lists go element by element.
func marshalBody(w io.Writer, v any) error {
	switch l := v.(type) {
	case v1.BucketList:
		return writeList(w, "buckets", l.Buckets, l.Next)
	case v1.MQTTClientList:
		return writeList(w, "clients", l.Clients, l.Next)
	case v1.CommandList:
		return writeList(w, "commands", l.Commands, l.Next)
	case v1.CredentialList:
		return writeList(w, "devices", l.Devices, l.Next)
	case v1.DeadLetterList:
		return writeList(w, "deadletters", l.DeadLetters, l.Next)
	case v1.DeletionList:
		return writeList(w, "deletions", l.Deletions, l.Next)
	case v1.HealthList:
		return writeList(w, "devices", l.Devices, l.Next)
	case v1.DeviceList:
		return writeList(w, "devices", l.Devices, l.Next)
	case v1.QuarantineList:
		return writeList(w, "quarantine", l.Quarantine, l.Next)
	case v1.StateIntervalList:
		return writeList(w, "states", l.States, l.Next)
	case v1.RetainedList:
		return writeList(w, "retained", l.Retained, l.Next)
	}
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// operation completes the description of a route, and says who may use it.
func (s *Server) operation(role rbac.Role, op huma.Operation) huma.Operation {
	s.roles[op.Method+" "+op.Path] = role
	if op.Method != http.MethodGet && (role == rbac.Operator || role == rbac.Admin) {
		s.acts[op.Method+" "+op.Path] = &op
	}
	if role != rbac.Anybody {
		op.Security = []map[string][]string{{"token": {string(role)}}}
	}
	op.SkipValidateParams = true // params does it, with better words
	if op.MaxBodyBytes == 0 {
		op.MaxBodyBytes = controlBodyBytesMax
	}
	if op.Responses == nil {
		op.Responses = map[string]*huma.Response{}
	}
	op.Responses["default"] = errorResponse()
	return op
}

// register adds a JSON route without a body.
func register[B any](s *Server, role rbac.Role, op huma.Operation, handle func(context.Context, *params) (B, error)) {
	op = s.operation(role, op)
	status := op.DefaultStatus
	huma.Register(s.huma, op, func(ctx context.Context, p *params) (*output[B], error) {
		if err := p.err(); err != nil {
			return nil, err
		}
		body, err := handle(ctx, p)
		if err != nil {
			return nil, s.problem(ctx, err)
		}
		return &output[B]{Status: status, Body: body}, nil
	})
}

// receive adds a JSON route with a body.
func receive[In, Out any](s *Server, role rbac.Role, op huma.Operation, handle func(context.Context, *In) (Out, error)) {
	op = s.operation(role, op)
	status := op.DefaultStatus
	huma.Register(s.huma, op, func(ctx context.Context, in *struct{ Body In }) (*output[Out], error) {
		if details := auditDetails(&in.Body); details != nil {
			infoOf(ctx).entry.Detail(details)
		}
		body, err := handle(ctx, &in.Body)
		if err != nil {
			return nil, s.problem(ctx, err)
		}
		return &output[Out]{Status: status, Body: body}, nil
	})
}

// act adds a route that does something to what its path names, and has nothing to say.
func (s *Server) act(role rbac.Role, op huma.Operation, do func(context.Context, *params) error) {
	op.DefaultStatus = http.StatusNoContent
	huma.Register(s.huma, s.operation(role, op), func(ctx context.Context, p *params) (*struct{}, error) {
		if err := p.err(); err != nil {
			return nil, err
		}
		if err := do(ctx, p); err != nil {
			return nil, s.problem(ctx, err)
		}
		return nil, nil
	})
}

func (s *Server) clusterRoutes() {
	register(s, rbac.Viewer, huma.Operation{OperationID: "status", Method: http.MethodGet, Path: "/api/v1/status", Summary: "Get the status of nodes and shards", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *params) (v1.Status, error) { return s.status(ctx) })
	register(s, rbac.Viewer, huma.Operation{OperationID: "ledger", Method: http.MethodGet, Path: "/api/v1/ledger", Summary: "Get message counts by outcome", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *params) (v1.Ledger, error) {
			ledger, err := s.backend.Cluster.Ledger(ctx)
			ledger.Shards = notNil(ledger.Shards)
			return ledger, err
		})
	register(s, rbac.Operator, huma.Operation{
		OperationID: "drain", Method: http.MethodPost, Path: "/api/v1/nodes/{id}/drain", Summary: "Drain a node: finish in-flight requests, disconnect clients and transfer leadership",
		Parameters: []*huma.Param{pathParam("id", "node")}, DefaultStatus: http.StatusAccepted,
	}, func(ctx context.Context, p *params) (drained, error) {
		node := telemetry.NodeID(p.path("id"))
		return drained{Node: node, State: v1.NodeDraining}, s.backend.Cluster.Drain(ctx, node)
	})
	register(s, rbac.Operator, huma.Operation{
		OperationID: "end-drain", Method: http.MethodDelete, Path: "/api/v1/nodes/{id}/drain", Summary: "Return a draining or drained node to service",
		Parameters: []*huma.Param{pathParam("id", "node")}, DefaultStatus: http.StatusAccepted,
	}, func(ctx context.Context, p *params) (drained, error) {
		node := telemetry.NodeID(p.path("id"))
		return drained{Node: node, State: v1.NodeAlive}, s.backend.Cluster.EndDrain(ctx, node)
	})

	register(s, rbac.Admin, huma.Operation{
		OperationID: "evict", Method: http.MethodPost, Path: "/api/v1/nodes/{id}/evict", Summary: "Permanently remove a lost or drained node; its id can be reused with a new data directory",
		Parameters: []*huma.Param{pathParam("id", "node"), queryParam("force", "proceed even if a quorum depends on the node", &huma.Schema{Type: huma.TypeBoolean})}, DefaultStatus: http.StatusAccepted,
	}, func(ctx context.Context, p *params) (evicted, error) {
		node, force := telemetry.NodeID(p.path("id")), p.boolean("force")
		if err := p.err(); err != nil {
			return evicted{}, err
		}
		if force != nil && *force && s.backend.Scaling != nil {
			return evicted{Node: node}, s.backend.Scaling.ForceEvict(ctx, node)
		}
		return evicted{Node: node}, s.backend.Cluster.Evict(ctx, node)
	})

	receive(s, rbac.Admin, huma.Operation{
		OperationID: "replicas", Method: http.MethodPut, Path: "/api/v1/cluster/replicas", Summary: "Set the replication factor",
		DefaultStatus: http.StatusAccepted,
	}, func(ctx context.Context, want *v1.ReplicasRequest) (v1.ReplicasRequest, error) {
		if want.Force && s.backend.Scaling != nil {
			return *want, s.backend.Scaling.ForceReplicas(ctx, want.Replicas)
		}
		return *want, s.backend.Cluster.SetReplicas(ctx, want.Replicas)
	})
	receive(s, rbac.Admin, huma.Operation{
		OperationID: "init", Method: http.MethodPost, Path: "/api/v1/cluster/init", Summary: "Bootstrap a new cluster",
		DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, want *v1.InitRequest) (v1.Status, error) {
		if err := s.backend.Cluster.Init(ctx, *want); err != nil {
			return v1.Status{}, err
		}
		return s.status(ctx)
	})
}

func (s *Server) status(ctx context.Context) (v1.Status, error) {
	status, err := s.backend.Cluster.Status(ctx)
	status.Nodes, status.Shards = notNil(status.Nodes), notNil(status.Shards)
	for i := range status.Shards {
		status.Shards[i].Replicas = notNil(status.Shards[i].Replicas)
	}
	return status, err
}

func notNil[T any](s []T) []T {
	if s == nil {
		return []T{}
	}
	return s
}

// plain adds a route that huma only documents.
func (s *Server) plain(mux *http.ServeMux, role rbac.Role, op huma.Operation, handle func(http.ResponseWriter, *http.Request, *params) error) {
	op = s.operation(role, op)
	s.huma.OpenAPI().AddOperation(&op)
	mux.HandleFunc(op.Method+" "+op.Path, func(w http.ResponseWriter, r *http.Request) {
		p := params{header: r.Header.Get}
		p.open(r.URL, r.PathValue, &op)
		if err := handle(w, r, &p); err != nil {
			s.fail(w, r, err)
		}
	})
}

func (s *Server) plainRoutes(mux *http.ServeMux) {
	s.roles["GET /metrics"], s.roles["GET /openapi.json"] = rbac.Viewer, rbac.Anybody
	mux.Handle("GET /metrics", promhttp.HandlerFor(s.backend.Gatherer, promhttp.HandlerOpts{EnableOpenMetrics: true}))
	mux.HandleFunc("GET /openapi.json", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/openapi+json")
		_, _ = w.Write(s.openapi) // the client is gone if this fails
	})
	s.telemetryRoutes(mux)
	s.influxRoutes(mux)
	s.remoteWriteRoutes(mux)
	s.prometheusRoutes(mux)
	s.readingRoutes(mux)
	s.latestRoutes(mux)
	s.expectedRoute()
	s.forecastRoute()
	s.statesRoute()
	s.deleteReadingsRoute()
	s.devicesRoutes(mux)
	s.exportRoute(mux)
	s.attributeRoutes(mux)
	s.shadowRoutes(mux)
	s.topicRoutes(mux)
	s.thingRetainedRoutes(mux)
	s.settingRoutes(mux)
	s.mappingRoutes(mux)
	s.policyRoutes(mux)
	s.auditRoutes(mux)
	s.deviceAuthorityRoutes(mux)
	s.firmwareRoutes(mux)
	s.rolloutRoutes()
	s.hawkBitRoutes(mux)
	s.backupRoutes(mux)
	s.watchRoutes(mux)
	s.findingRoutes(mux)
	s.notificationRoutes()
	s.alertRoutes()
	s.streamRoutes(mux)
}

// jsonResponse describes the answer of a plain route.
func jsonResponse[B any](s *Server, description string) *huma.Response {
	t := reflect.TypeFor[B]()
	schema := s.huma.OpenAPI().Components.Schemas.Schema(t, true, t.Name())
	return &huma.Response{Description: description, Content: map[string]*huma.MediaType{"application/json": {Schema: schema}}}
}
