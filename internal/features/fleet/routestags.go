package fleet

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

func (s *routes) deviceTagRoutes() {
	setting := s.service
	const path = "/api/v1/device-tags"
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "device-tags", Method: http.MethodGet, Path: path, DefaultStatus: http.StatusOK,
		Summary: "Get the additional device tags of line protocol and remote write",
	}, func(ctx context.Context, _ *httpapi.Params) (v1.DeviceTags, error) {
		tags, err := setting.DeviceTags(ctx)
		return v1.DeviceTags{Tags: httpapi.NotNil(tags)}, err
	})
	httpapi.Receive(s.Server, rbac.Operator, huma.Operation{
		OperationID: "set-device-tags", Method: http.MethodPut, Path: path, DefaultStatus: http.StatusOK,
		Summary: "Replace the additional device tags on all nodes", Description: "Stored readings keep their device.",
	}, func(ctx context.Context, in *v1.DeviceTags) (v1.DeviceTags, error) {
		err := s.Reviewed(ctx, "device-tags", "", in, func() error { return setting.SetDeviceTags(ctx, in.Tags) })
		return v1.DeviceTags{Tags: httpapi.NotNil(in.Tags)}, err
	})
}
