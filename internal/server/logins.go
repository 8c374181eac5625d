package server

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// Logins says whether MQTT clients need credentials.
type Logins interface {
	// DeviceLogins is what the cluster asks now.
	DeviceLogins(ctx context.Context) (v1.DeviceLogins, error)
	// SetDeviceLogins changes that, for all nodes and without a restart. Unless force is set, required is an
	// ErrConflict while clients are connected that it would keep out.
	SetDeviceLogins(ctx context.Context, mode string, force bool) error
	// LoginRefusals are the last logins of a client that were refused, or of all for "", the latest first.
	LoginRefusals(ctx context.Context, client string) ([]v1.LoginRefusal, error)

	DeviceAuthorities
}

func (s *Server) loginRoutes() {
	l := s.backend.Logins
	if l == nil {
		return
	}
	const path = "/api/v1/device-logins"
	register(s, rbac.Viewer, huma.Operation{OperationID: "device-logins", Method: http.MethodGet, Path: path, Summary: "Get the MQTT authentication mode", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *params) (v1.DeviceLogins, error) { return l.DeviceLogins(ctx) })
	register(s, rbac.Viewer, huma.Operation{
		OperationID: "login-refusals", Method: http.MethodGet, Path: path + "/refusals", Summary: "List rejected MQTT logins with cause and remedy, newest first",
		Description: "Each node keeps the last 1,000 in memory.",
		Parameters:  []*huma.Param{queryParam("client", "filter by client id", stringSchema())}, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (v1.LoginRefusalList, error) {
		list, err := l.LoginRefusals(ctx, p.query.Get("client"))
		return v1.LoginRefusalList{Refusals: notNil(list)}, err
	})
	receive(s, rbac.Admin, huma.Operation{
		OperationID: "set-device-logins", Method: http.MethodPut, Path: path, Summary: "Set the MQTT authentication mode on all nodes", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, in *v1.LoginsRequest) (v1.DeviceLogins, error) {
		if err := l.SetDeviceLogins(ctx, in.Mode, in.Force); err != nil {
			return v1.DeviceLogins{}, err
		}
		return l.DeviceLogins(ctx)
	})
}
