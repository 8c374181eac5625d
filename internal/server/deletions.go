package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// Deletions takes devices out of the cluster.
type Deletions interface {
	// DeleteDevice takes a device out, with its credentials and its session. Its readings stay, unless data is set: then everything that
	// it has sent is in no answer any more, and leaves the stores. ErrNotFound when nothing is known of it; with data it need not be.
	DeleteDevice(ctx context.Context, device string, data bool) error
	// Deletions lists devices that were deleted with their data, in ascending order.
	Deletions(context.Context, DeletionQuery) ([]v1.Deletion, error)
}

// DeletionQuery selects deletions: that of a device, or all behind one.
type DeletionQuery struct {
	Device, After string
	Limit         int
}

func (s *Server) deletionRoutes(d Deletions) {
	s.act(rbac.Operator, huma.Operation{
		OperationID: "delete-device", Method: http.MethodDelete, Path: "/api/v1/devices/{id}", Summary: "Delete a device with its credentials and session; its id stays reserved",
		Description: "Readings are kept unless data=true. GET /api/v1/deletions shows where rows remain.",
		Parameters:  []*huma.Param{pathParam("id", "device"), queryParam("data", "also permanently delete all data sent by the device", &huma.Schema{Type: huma.TypeBoolean})},
	}, func(ctx context.Context, p *params) error {
		id, data := p.pathDevice(), p.boolean("data")
		if err := p.err(); err != nil {
			return err
		}
		return d.DeleteDevice(ctx, id, data != nil && *data)
	})
	register(s, rbac.Operator, huma.Operation{
		OperationID: "deletions", Method: http.MethodGet, Path: "/api/v1/deletions", Summary: "List data deletions and their progress",
		Parameters: append(pageParams(v1.ReadingsLimitMax), queryParam("device", "filter by device", stringSchema())), DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (list v1.DeletionList, err error) {
		limit, q := p.limit(v1.ReadingsLimitMax), DeletionQuery{Device: p.device()}
		if c := p.query.Get("cursor"); c != "" {
			if q.After, err = decodeDeviceCursor(c); err != nil {
				p.problem("%v", err)
			}
		}
		q.Limit = limit + 1
		list.Deletions, list.Next, err = listed(ctx, s, p, limit, q, d.Deletions, func(x *v1.Deletion) string { return encodeDeviceCursor(x.Device) })
		return list, err
	})
}
