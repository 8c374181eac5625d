package server

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/telemetry"
)

// Credentials keeps what devices log in with.
type Credentials interface {
	// Register gives credentials to devices, each by itself: an error of one is in its answer. A repeat is harmless,
	// but makes another token.
	Register(ctx context.Context, list []v1.Registration) ([]v1.Registered, error)
	// DeviceCredentials are those of one device; ErrNotFound if it never had any.
	DeviceCredentials(ctx context.Context, device string) (v1.DeviceCredentials, error)
	// AllCredentials lists devices in ascending order behind one. With ends, only those that have nothing to log in with
	// from then on.
	AllCredentials(ctx context.Context, after string, limit int, ends time.Time) ([]v1.DeviceCredentials, error)
	// Revoke takes one away for good; ErrNotFound when the device has none of that name.
	Revoke(ctx context.Context, device, credential string) error
	Deletions
}

const (
	// registrationBytesMax bounds that request: certificates may be in it as they are.
	registrationBytesMax = 4 << 20
	// credentialsWait is how long a change looks for the leaders of its shards.
	credentialsWait = 30 * time.Second
)

func (s *Server) credentialRoutes() {
	c := s.backend.Credentials
	if c == nil {
		return
	}
	s.deletionRoutes(c)
	receive(s, rbac.Operator, huma.Operation{
		OperationID: "register-credentials", Method: http.MethodPost, Path: "/api/v1/credentials", Summary: "Register device credentials",
		Description:  "Each device has its own result; one failure does not affect the others.",
		MaxBodyBytes: registrationBytesMax, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, in *v1.RegisterRequest) (v1.RegisterAnswer, error) {
		ctx, cancel := context.WithTimeout(ctx, credentialsWait)
		defer cancel()
		if err := groupsOf(ctx).checkRegistrations(ctx, in.Devices); err != nil {
			return v1.RegisterAnswer{}, err
		}
		out, err := c.Register(ctx, in.Devices)
		return v1.RegisterAnswer{Devices: notNil(out)}, err
	})
	register(s, rbac.Operator, huma.Operation{
		OperationID: "credentials", Method: http.MethodGet, Path: "/api/v1/credentials", Summary: "List registered devices and their credentials, ordered by id",
		Parameters:    append(pageParams(v1.ReadingsLimitMax), queryParam("ends", "only devices that have no valid credential from this time on", stringSchema())),
		DefaultStatus: http.StatusOK,
	}, s.listCredentials)
	one := []*huma.Param{pathParam("id", "device")}
	register(s, rbac.Operator, huma.Operation{
		OperationID: "device-credentials", Method: http.MethodGet, Path: "/api/v1/devices/{id}/credentials", Summary: "Get a device's credentials",
		Parameters: one, DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, p *params) (v1.DeviceCredentials, error) {
		id := p.pathDevice()
		if err := p.err(); err != nil {
			return v1.DeviceCredentials{}, err
		}
		return c.DeviceCredentials(ctx, id)
	})
	s.act(rbac.Operator, huma.Operation{
		OperationID: "revoke-credential", Method: http.MethodDelete, Path: "/api/v1/devices/{id}/credentials/{credential}", Summary: "Permanently revoke a device credential",
		Parameters: []*huma.Param{pathParam("id", "device"), pathParam("credential", "credential name or name prefix")},
	}, func(ctx context.Context, p *params) error {
		id := p.pathDevice()
		if err := p.err(); err != nil {
			return err
		}
		return c.Revoke(ctx, id, p.path("credential"))
	})
}

func (s *Server) listCredentials(ctx context.Context, p *params) (list v1.CredentialList, err error) {
	limit, after := p.limit(v1.ReadingsLimitMax), ""
	if c := p.query.Get("cursor"); c != "" {
		if after, err = decodeDeviceCursor(c); err != nil {
			p.problem("%v", err)
		}
	}
	var ends time.Time
	if at := p.time("ends", 0); at > 0 {
		ends = time.UnixMicro(at)
	}
	if err := p.err(); err != nil {
		return list, err
	}
	release, err := s.acquireRead(ctx)
	if err != nil {
		return list, err
	}
	defer release()
	found, err := s.backend.Credentials.AllCredentials(ctx, after, limit+1, ends)
	if err != nil {
		return list, err
	}
	list.Devices, list.Next = page(found, limit, func(d *v1.DeviceCredentials) string { return encodeDeviceCursor(d.Device) })
	return list, nil
}

// CheckDeviceID says what is wrong with the id of a device, "" for nothing.
func CheckDeviceID(id string) string {
	if telemetry.ValidDeviceID(id) {
		return ""
	}
	return deviceRule
}
