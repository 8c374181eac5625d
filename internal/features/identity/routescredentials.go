package identity

import (
	"context"
	"net/http"
	"reflect"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

const (
	// registrationBytesMax bounds that request: certificates may be in it as they are.
	registrationBytesMax = 4 << 20
	// credentialsWait is how long a change looks for the leaders of its shards.
	credentialsWait = 30 * time.Second
)

func (s *routes) credentialRoutes() {
	c := s.service
	httpapi.Receive(s.Server, rbac.Operator, huma.Operation{
		OperationID: "register-credentials", Method: http.MethodPost, Path: "/api/v1/credentials", Summary: "Register device credentials",
		Description:  "Each device has its own result; one failure does not affect the others.",
		MaxBodyBytes: registrationBytesMax, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, in *v1.RegisterRequest) (v1.RegisterAnswer, error) {
		ctx, cancel := context.WithTimeout(ctx, credentialsWait)
		defer cancel()
		if err := checkRegistrations(ctx, httpapi.GroupScopeOf(ctx), in.Devices); err != nil {
			return v1.RegisterAnswer{}, err
		}
		out, err := c.Register(ctx, in.Devices)
		return v1.RegisterAnswer{Devices: httpapi.NotNil(out)}, err
	})
	httpapi.Register(s.Server, rbac.Operator, huma.Operation{
		OperationID: "credentials", Method: http.MethodGet, Path: "/api/v1/credentials", Summary: "List registered devices and their credentials, ordered by id",
		Parameters:    append(httpapi.PageParams(v1.ReadingsLimitMax), httpapi.QueryParam("ends", "only devices that have no valid credential from this time on", httpapi.StringSchema())),
		DefaultStatus: http.StatusOK,
	}, s.listCredentials)
	one := []*huma.Param{httpapi.PathParam("id", "device")}
	httpapi.Register(s.Server, rbac.Operator, huma.Operation{
		OperationID: "device-credentials", Method: http.MethodGet, Path: "/api/v1/devices/{id}/credentials", Summary: "Get a device's credentials",
		Parameters: one, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *httpapi.Params) (v1.DeviceCredentials, error) {
		id := p.PathDevice()
		if err := p.Err(); err != nil {
			return v1.DeviceCredentials{}, err
		}
		return c.DeviceCredentials(ctx, id)
	})
	s.RegisterAction(rbac.Operator, huma.Operation{
		OperationID: "revoke-credential", Method: http.MethodDelete, Path: "/api/v1/devices/{id}/credentials/{credential}", Summary: "Permanently revoke a device credential",
		Parameters: []*huma.Param{httpapi.PathParam("id", "device"), httpapi.PathParam("credential", "credential name or name prefix")},
	}, func(ctx context.Context, p *httpapi.Params) error {
		id := p.PathDevice()
		if err := p.Err(); err != nil {
			return err
		}
		return c.Revoke(ctx, id, p.Path("credential"))
	})
}

func (s *routes) listCredentials(ctx context.Context, p *httpapi.Params) (list v1.CredentialList, err error) {
	limit, after := p.Limit(v1.ReadingsLimitMax), ""
	if c := p.Query.Get("cursor"); c != "" {
		if after, err = httpapi.DecodeDeviceCursor(c); err != nil {
			p.Problemf("%v", err)
		}
	}
	var ends time.Time
	if at := p.Time("ends", 0); at > 0 {
		ends = time.UnixMicro(at)
	}
	if err := p.Err(); err != nil {
		return list, err
	}
	release, err := s.AcquireRead(ctx)
	if err != nil {
		return list, err
	}
	defer release()
	found, err := s.service.AllCredentials(ctx, after, limit+1, ends)
	if err != nil {
		return list, err
	}
	list.Devices, list.Next = httpapi.CutPage(found, limit, func(d *v1.DeviceCredentials) string { return httpapi.EncodeDeviceCursor(d.Device) })
	return list, nil
}

// checkRegistrations admits only credentials whose secret the caller must have. A certificate is public, so registering that of
// another team's device would bring that device's messages to this team. g may be nil.
func checkRegistrations(ctx context.Context, g *httpapi.GroupScope, list []v1.Registration) error {
	if g == nil {
		return nil
	}
	devices := make([]string, len(list))
	for i, r := range list {
		devices[i] = r.Device
		permitted := v1.Registration{
			Device: r.Device, Request: r.Request, Token: r.Token, Password: r.Password, PublicKey: r.PublicKey, SharedKey: r.SharedKey,
			Expires: r.Expires, Note: r.Note,
		}
		if !reflect.DeepEqual(r, permitted) {
			return httpapi.Problemf(http.StatusForbidden, "with access that is limited to device groups, register a token, password, key or certificate request")
		}
	}
	return g.Require(ctx, devices...)
}
