package identity

import (
	"context"
	"io"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

// revocationBytesMax is for a list of some 40,000 certificates.
const revocationBytesMax = 4 << 20

func (s *routes) deviceAuthorityRoutes() {
	a := s.service
	const path = "/api/v1/device-authorities"
	name := []*huma.Param{httpapi.PathParam("name", "authority")}
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{OperationID: "device-authorities", Method: http.MethodGet, Path: path, Summary: "List CAs trusted for device mTLS", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *httpapi.Params) (v1.DeviceAuthorityList, error) {
			list, err := a.DeviceAuthorities(ctx)
			return v1.DeviceAuthorityList{Authorities: httpapi.NotNil(list)}, err
		})
	httpapi.Receive(s.Server, rbac.Admin, huma.Operation{
		OperationID: "put-device-authority", Method: http.MethodPost, Path: path, Summary: "Register or replace a device CA on all nodes",
		Description: "A device is registered when it first connects with a certificate from this CA.", DefaultStatus: http.StatusOK,
	}, func(ctx context.Context, in *v1.DeviceAuthorityRequest) (v1.DeviceAuthorityList, error) {
		if err := a.PutDeviceAuthority(ctx, *in); err != nil {
			return v1.DeviceAuthorityList{}, err
		}
		list, err := a.DeviceAuthorities(ctx)
		return v1.DeviceAuthorityList{Authorities: httpapi.NotNil(list)}, err
	})
	httpapi.Receive(s.Server, rbac.Viewer, huma.Operation{OperationID: "identify-certificate", Method: http.MethodPost, Path: path + "/identify", Summary: "Resolve a certificate to a device id", DefaultStatus: http.StatusOK},
		func(ctx context.Context, in *v1.CertificateRequest) (v1.CertificateOwner, error) {
			return a.IdentifyCertificate(ctx, in.Certificate)
		})
	s.RegisterPlain(rbac.Operator, huma.Operation{
		OperationID: "put-revocations", Method: http.MethodPut, Path: path + "/{name}/revocations", Summary: "Update a device CA's certificate revocation list (CRL)", Parameters: name,
		Description: "Connections that use revoked certificates are closed. Upload the list whenever the CA issues a new one.",
		RequestBody: &huma.RequestBody{Required: true, Description: "CRL in PEM or DER", Content: map[string]*huma.MediaType{"application/pkix-crl": {Schema: httpapi.StringSchema()}}},
		Responses:   map[string]*huma.Response{"200": httpapi.JSONResponse[v1.Revocations](s.Server, "Applied")},
	}, func(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
		crl, err := io.ReadAll(io.LimitReader(r.Body, revocationBytesMax+1))
		if err != nil {
			return s.BodyError(err)
		}
		if len(crl) > revocationBytesMax {
			return httpapi.Problemf(http.StatusRequestEntityTooLarge, "the revocation list exceeds %d bytes", revocationBytesMax)
		}
		n, err := a.PutRevocations(r.Context(), p.Path("name"), crl)
		if err != nil {
			return err
		}
		w.Header().Set("Content-Type", "application/json")
		return httpapi.MarshalBody(w, v1.Revocations{Revoked: n})
	})
	s.RegisterAction(rbac.Admin, huma.Operation{OperationID: "remove-device-authority", Method: http.MethodDelete, Path: path + "/{name}", Summary: "Remove a device CA, keeping its registered devices", Parameters: name},
		func(ctx context.Context, p *httpapi.Params) error {
			return a.RemoveDeviceAuthority(ctx, p.Path("name"))
		})
}
