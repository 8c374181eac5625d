package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// Peers manages comparisons between devices, and the minimum changes that they share with the detectors. Its methods return
// ErrNotFound for an unknown comparison, and are harmless to repeat.
type Peers interface {
	List(context.Context) ([]v1.Peers, error)
	Set(ctx context.Context, name string, c v1.PeerComparison) error
	// Delete also closes the alerts of the comparison.
	Delete(ctx context.Context, name string) error
	// Band takes a period in microseconds.
	Band(ctx context.Context, name, device, sensor string, from, to int64) (v1.PeerBand, error)
	SetMinChange(ctx context.Context, sensor string, change float64) error
}

func (s *Server) peerRoutes() {
	peers := s.backend.Peers
	if peers == nil {
		return
	}
	const path = "/api/v1/peers/{name}"
	name := func(more ...*huma.Param) []*huma.Param {
		return append([]*huma.Param{pathParam("name", "name of the comparison")}, more...)
	}
	c := collection{Server: s, path: "/api/v1/peers", noun: "peers", kind: "peers", role: rbac.Operator, setVerb: "set", deleteVerb: "delete"}
	listRoute(c, "List comparisons between devices, with their status", peers.List, func(l []v1.Peers) v1.PeersList { return v1.PeersList{Comparisons: l} })
	setRoute(c, "Compare devices with their peers", "", func(ctx context.Context, name string, c v1.PeerComparison) (v1.PeerComparison, error) {
		return c, peers.Set(ctx, name, c)
	})
	deleteRoute(c, "Delete a comparison and close its alerts", peers.Delete)
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "peer-band", Method: http.MethodGet, Path: path + "/devices/{id}", Summary: "Get a device's means within the band of its peers",
		Description: "The period has at most 2,000 steps; default: the last 72.", DefaultStatus: http.StatusOK,
		Parameters: name(append(periodParams(), pathParam("id", "device"), queryParam("sensor", "default: the first of the comparison", stringSchema()))...),
	}, func(ctx context.Context, p *params) (v1.PeerBand, error) {
		device := p.pathDevice()
		from, to := p.period()
		if err := p.err(); err != nil {
			return v1.PeerBand{}, err
		}
		return peers.Band(ctx, p.path("name"), device, p.query.Get("sensor"), from, to)
	})
	receiveAt(s, rbac.Operator, huma.Operation{
		OperationID: "set-min-change", Method: http.MethodPut, Path: "/api/v1/anomalies/min-changes/{sensor}",
		Summary: "Set the smallest change of a sensor that may raise an anomaly", Parameters: []*huma.Param{pathParam("sensor", "name")},
	}, func(ctx context.Context, p *params, c *v1.MinChange) (v1.MinChange, error) {
		return *c, peers.SetMinChange(ctx, p.path("sensor"), c.Change)
	})
}
