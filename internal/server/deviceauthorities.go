package server

import (
	"context"
	"io"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// DeviceAuthorities are those of customers, whose certificates say which device somebody is.
type DeviceAuthorities interface {
	// DeviceAuthorities lists them by name.
	DeviceAuthorities(ctx context.Context) ([]v1.DeviceAuthority, error)
	// PutDeviceAuthority replaces one, or makes it, and returns when every node that can be reached knows it. ErrInvalid
	// says what is wrong with it.
	PutDeviceAuthority(ctx context.Context, a v1.DeviceAuthorityRequest) error
	// PutRevocations gives one a revocation list, in PEM or DER, and returns how many certificates are in it.
	PutRevocations(ctx context.Context, name string, crl []byte) (int, error)
	// RemoveDeviceAuthority removes one; ErrNotFound when there is none.
	RemoveDeviceAuthority(ctx context.Context, name string) error
	// IdentifyCertificate says which device somebody with a certificate, in PEM, would be.
	IdentifyCertificate(ctx context.Context, pem string) (v1.CertificateOwner, error)
}

// revocationBytesMax is for a list of some 40,000 certificates.
const revocationBytesMax = 4 << 20

func (s *Server) deviceAuthorityRoutes(mux *http.ServeMux) {
	a := s.backend.Logins
	if a == nil {
		return
	}
	const path = "/api/v1/device-authorities"
	name := []*huma.Param{pathParam("name", "authority")}
	register(s, rbac.Viewer, huma.Operation{OperationID: "device-authorities", Method: http.MethodGet, Path: path, Summary: "List CAs trusted for device mTLS", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *params) (v1.DeviceAuthorityList, error) {
			list, err := a.DeviceAuthorities(ctx)
			return v1.DeviceAuthorityList{Authorities: notNil(list)}, err
		})
	receive(s, rbac.Admin, huma.Operation{
		OperationID: "put-device-authority", Method: http.MethodPost, Path: path, Summary: "Register or replace a device CA on all nodes",
		Description: "A device is registered when it first connects with a certificate from this CA.", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, in *v1.DeviceAuthorityRequest) (v1.DeviceAuthorityList, error) {
		if err := a.PutDeviceAuthority(ctx, *in); err != nil {
			return v1.DeviceAuthorityList{}, err
		}
		list, err := a.DeviceAuthorities(ctx)
		return v1.DeviceAuthorityList{Authorities: notNil(list)}, err
	})
	receive(s, rbac.Viewer, huma.Operation{OperationID: "identify-certificate", Method: http.MethodPost, Path: path + "/identify", Summary: "Resolve a certificate to a device id", DefaultStatus: http.StatusOK},
		func(ctx context.Context, in *v1.CertificateRequest) (v1.CertificateOwner, error) {
			return a.IdentifyCertificate(ctx, in.Certificate)
		})
	s.plain(mux, rbac.Operator, huma.Operation{
		OperationID: "put-revocations", Method: http.MethodPut, Path: path + "/{name}/revocations", Summary: "Update a device CA's certificate revocation list (CRL)", Parameters: name,
		Description: "Connections that use revoked certificates are closed. Upload the list whenever the CA issues a new one.",
		RequestBody: &huma.RequestBody{Required: true, Description: "CRL in PEM or DER", Content: map[string]*huma.MediaType{"application/pkix-crl": {Schema: stringSchema()}}},
		Responses:   map[string]*huma.Response{"200": jsonResponse[v1.Revocations](s, "Applied")},
	}, func(w http.ResponseWriter, r *http.Request, p *params) error {
		crl, err := io.ReadAll(io.LimitReader(r.Body, revocationBytesMax+1))
		if err != nil {
			return s.bodyError(err, 0)
		}
		if len(crl) > revocationBytesMax {
			return newProblem(http.StatusRequestEntityTooLarge, "the revocation list exceeds %d bytes", revocationBytesMax)
		}
		n, err := a.PutRevocations(r.Context(), p.path("name"), crl)
		if err != nil {
			return err
		}
		w.Header().Set("Content-Type", "application/json")
		return marshalBody(w, v1.Revocations{Revoked: n})
	})
	s.act(rbac.Admin, huma.Operation{OperationID: "remove-device-authority", Method: http.MethodDelete, Path: path + "/{name}", Summary: "Remove a device CA, keeping its registered devices", Parameters: name},
		func(ctx context.Context, p *params) error { return a.RemoveDeviceAuthority(ctx, p.path("name")) })
}
