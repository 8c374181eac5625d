package peers

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

type routes struct {
	*httpapi.Server
	service *Service
}

// AddRoutes adds the routes of comparisons to a server.
func AddRoutes(server *httpapi.Server, service *Service) {
	s := &routes{Server: server, service: service}
	s.peerRoutes()
}

func (s *routes) peerRoutes() {
	peers := s.service
	const path = "/api/v1/peers/{name}"
	name := func(more ...*huma.Param) []*huma.Param {
		return append([]*huma.Param{httpapi.PathParam("name", "name of the comparison")}, more...)
	}
	c := httpapi.Collection{Server: s.Server, Path: "/api/v1/peers", Noun: "peers", Kind: "peers", Role: rbac.Operator, SetVerb: "set", DeleteVerb: "delete"}
	httpapi.ListRoute(c, "List comparisons between devices, with their status", peers.List, func(l []v1.Peers) v1.PeersList { return v1.PeersList{Comparisons: l} })
	httpapi.SetRoute(c, "Compare devices with their peers", "", func(ctx context.Context, name string, c v1.PeerComparison) (v1.PeerComparison, error) {
		return c, peers.Set(ctx, name, c)
	})
	httpapi.DeleteRoute(c, "Delete a comparison and close its alerts", peers.Delete)
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "peer-band", Method: http.MethodGet, Path: path + "/devices/{id}", Summary: "Get a device's means within the band of its peers",
		Description: "The period has at most 2,000 steps; default: the last 72.", DefaultStatus: http.StatusOK,
		Parameters: name(append(httpapi.PeriodParams(), httpapi.PathParam("id", "device"), httpapi.QueryParam("sensor", "default: the first of the comparison", httpapi.StringSchema()))...),
	}, func(ctx context.Context, p *httpapi.Params) (v1.PeerBand, error) {
		device := p.PathDevice()
		from, to := p.Period()
		if err := p.Err(); err != nil {
			return v1.PeerBand{}, err
		}
		return peers.Band(ctx, p.Path("name"), device, p.Query.Get("sensor"), from, to)
	})
	httpapi.ReceiveAt(s.Server, rbac.Operator, huma.Operation{
		OperationID: "set-min-change", Method: http.MethodPut, Path: "/api/v1/anomalies/min-changes/{sensor}",
		Summary: "Set the smallest change of a sensor that may raise an anomaly", Parameters: []*huma.Param{httpapi.PathParam("sensor", "name")},
	}, func(ctx context.Context, p *httpapi.Params, c *v1.MinChange) (v1.MinChange, error) {
		return *c, peers.SetMinChange(ctx, p.Path("sensor"), c.Change)
	})
}
