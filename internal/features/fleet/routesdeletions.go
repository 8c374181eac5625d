package fleet

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

// DeletionQuery selects deletions: that of a device, or all behind one.
type DeletionQuery struct {
	Device, After string
	Limit         int
}

func (s *routes) deletionRoutes() {
	d := s.service
	s.RegisterAction(rbac.Operator, huma.Operation{
		OperationID: "delete-device", Method: http.MethodDelete, Path: "/api/v1/devices/{id}", Summary: "Delete a device with its credentials and session; its id stays reserved",
		Description: "Readings are kept unless data=true. GET /api/v1/deletions shows where rows remain.",
		Parameters:  []*huma.Param{httpapi.PathParam("id", "device"), httpapi.QueryParam("data", "also permanently delete all data sent by the device", &huma.Schema{Type: huma.TypeBoolean})},
	}, func(ctx context.Context, p *httpapi.Params) error {
		id, data := p.PathDevice(), p.Boolean("data")
		if err := p.Err(); err != nil {
			return err
		}
		return d.DeleteDevice(ctx, id, data != nil && *data)
	})
	httpapi.Register(s.Server, rbac.Operator, huma.Operation{
		OperationID: "deletions", Method: http.MethodGet, Path: "/api/v1/deletions", Summary: "List data deletions and their progress",
		Parameters: append(httpapi.PageParams(v1.ReadingsLimitMax), httpapi.QueryParam("device", "filter by device", httpapi.StringSchema())), DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (list v1.DeletionList, err error) {
		limit, q := p.Limit(v1.ReadingsLimitMax), DeletionQuery{Device: p.Device()}
		if c := p.Query.Get("cursor"); c != "" {
			if q.After, err = httpapi.DecodeDeviceCursor(c); err != nil {
				p.Problemf("%v", err)
			}
		}
		q.Limit = limit + 1
		list.Deletions, list.Next, err = httpapi.ListPage(ctx, s.Server, p, limit, q, d.Deletions, func(x *v1.Deletion) string { return httpapi.EncodeDeviceCursor(x.Device) })
		return list, err
	})
}
