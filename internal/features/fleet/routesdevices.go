package fleet

import (
	"context"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

func (s *routes) listRoutes() {
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "devices", Method: http.MethodGet, Path: "/api/v1/devices", Summary: "List devices, ordered by id or by a health field",
		Parameters: slices.Concat(searchParams(), []*huma.Param{sortParam(), httpapi.AfterWriteParam()}, httpapi.PageParams(v1.ReadingsLimitMax)), DefaultStatus: http.StatusOK,
	}, s.listDevices)
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "device", Method: http.MethodGet, Path: "/api/v1/devices/{id}", Summary: "Get a device with its latest readings and open anomalies",
		Parameters: []*huma.Param{httpapi.PathParam("id", "device"), httpapi.AfterWriteParam()}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (v1.Device, error) {
		id, writes := p.PathDevice(), s.AfterWrite(p)
		if err := p.Err(); err != nil {
			return v1.Device{}, err
		}
		if err := s.Await(ctx, id, writes); err != nil {
			return v1.Device{}, err
		}
		return s.service.Device(ctx, id)
	})
}

func (s *routes) listDevices(ctx context.Context, p *httpapi.Params) (v1.DeviceList, error) {
	if order := p.Query.Get("sort"); order != "" {
		return s.listSortedDevices(ctx, p, order)
	}
	q := parseSearch(p)
	limit := p.Limit(v1.ReadingsLimitMax)
	q.Limit = limit + 1
	if c := p.Query.Get("cursor"); c != "" {
		var err error
		if q.After, err = httpapi.DecodeDeviceCursor(c); err != nil {
			p.Problemf("%v", err)
		}
	}
	release, err := s.BeginRead(ctx, p, "")
	if err != nil {
		return v1.DeviceList{}, err
	}
	defer release()
	devices, err := s.service.Devices(ctx, q)
	if err != nil {
		return v1.DeviceList{}, err
	}
	var list v1.DeviceList
	list.Devices, list.Next = httpapi.CutPage(devices, limit, func(d *v1.Device) string { return httpapi.EncodeDeviceCursor(d.ID) })
	return list, nil
}
