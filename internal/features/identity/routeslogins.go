package identity

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

func (s *routes) loginRoutes() {
	l := s.service
	const path = "/api/v1/device-logins"
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{OperationID: "device-logins", Method: http.MethodGet, Path: path, Summary: "Get the MQTT authentication mode", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *httpapi.Params) (v1.DeviceLogins, error) { return l.DeviceLogins(ctx) })
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{
		OperationID: "login-refusals", Method: http.MethodGet, Path: path + "/refusals", Summary: "List rejected MQTT logins with cause and remedy, newest first",
		Description: "Each node keeps the last 1,000 in memory.",
		Parameters:  []*huma.Param{httpapi.QueryParam("client", "filter by client id", httpapi.StringSchema())}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (v1.LoginRefusalList, error) {
		list, err := l.LoginRefusals(ctx, p.Query.Get("client"))
		return v1.LoginRefusalList{Refusals: httpapi.NotNil(list)}, err
	})
	httpapi.Receive(s.Server, rbac.Admin, huma.Operation{
		OperationID: "set-device-logins", Method: http.MethodPut, Path: path, Summary: "Set the MQTT authentication mode on all nodes", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, in *v1.LoginsRequest) (v1.DeviceLogins, error) {
		if err := l.SetDeviceLogins(ctx, in.Mode, in.Force); err != nil {
			return v1.DeviceLogins{}, err
		}
		return l.DeviceLogins(ctx)
	})
}
