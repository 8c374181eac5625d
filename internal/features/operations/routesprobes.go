package operations

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/telemetry"
)

// Probes answer whoever starts a node and sends it clients. An error's text says what is missing.
type Probes interface {
	// Started is nil once the node has caught up with the cluster, and stays so: another node may be stopped.
	Started(ctx context.Context) error
	// Serving is nil while this node is a good place for clients, whatever single shards lack. It asks nobody.
	Serving(ctx context.Context) error
	// Fit returns an error if other nodes would serve clients much better, unless the node has started within the grace period.
	Fit(grace time.Duration) error
}

// graceHeader has the grace period of a readiness probe.
const graceHeader = "Sluice-Fitness-Grace"

// simple is the answer to a probe.
type simple struct {
	Status string           `json:"status" example:"ok"`
	Node   telemetry.NodeID `json:"node,omitempty"`
	Cause  string           `json:"cause,omitempty" doc:"problem that does not prevent the node from accepting writes"`
}

func (s *routes) probeRoutes() {
	started, serving := s.probes.Started, s.probes.Serving
	httpapi.Register(s.Server, rbac.Anybody, huma.Operation{OperationID: "health", Method: http.MethodGet, Path: "/healthz", Summary: "Liveness probe: the process is running", DefaultStatus: http.StatusOK},
		func(context.Context, *httpapi.Params) (simple, error) {
			return simple{Status: "ok", Node: s.Config.Node}, nil
		})
	httpapi.Register(s.Server, rbac.Anybody, huma.Operation{OperationID: "started", Method: http.MethodGet, Path: "/startupz", Summary: "Startup probe: the node has caught up", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *httpapi.Params) (simple, error) { return s.probed("started", started(ctx)) })
	httpapi.Register(s.Server, rbac.Anybody, huma.Operation{
		OperationID: "ready", Method: http.MethodGet, Path: "/readyz", Summary: "Readiness probe: the node accepts writes", DefaultStatus: http.StatusOK,
		Parameters: []*huma.Param{
			httpapi.QueryParam("scope", "cluster (default): every shard accepts writes; node: this node should receive clients, for load balancers", httpapi.StringSchema()),
			{Name: graceHeader, In: "header", Description: "with scope=node: time after its start in which an unfit node passes, such as 15m", Schema: httpapi.StringSchema()},
		},
	}, func(ctx context.Context, p *httpapi.Params) (simple, error) {
		ready := s.service.Ready
		switch scope := p.Query.Get("scope"); scope {
		case "node":
			grace, err := time.ParseDuration(cmp.Or(p.Header(graceHeader), "0s"))
			if err != nil {
				return simple{}, httpapi.Invalidf("invalid header %s: use a duration such as 15m", graceHeader)
			}
			ready = func(ctx context.Context) error { return cmp.Or(serving(ctx), s.probes.Fit(grace)) }
		case "", "cluster":
		default:
			return simple{}, httpapi.Invalidf("invalid scope %q: use cluster or node", scope)
		}
		if s.IsClosing() {
			return s.probed("", &apitype.UnavailableError{Reason: "the node is shutting down"})
		}
		return s.probed("ready", ready(ctx))
	})
}

func (s *routes) probed(status string, err error) (simple, error) {
	out := simple{Status: status, Node: s.Config.Node}
	if but := (*apitype.ReadyButError)(nil); errors.As(err, &but) {
		out.Cause = but.Cause
	} else if err != nil {
		return simple{}, httpapi.UnavailableProblem(err, 0)
	}
	return out, nil
}
