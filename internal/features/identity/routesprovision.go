package identity

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/identity/provision"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

// Entry lets devices in. It is implemented by *provision.Service. Its errors say what a device may know.
type Entry interface {
	// Who finds out whose code or certificate that is; either may be missing.
	Who(ctx context.Context, code string, chain ...*x509.Certificate) (provision.Caller, error)
	Create(ctx context.Context, who provision.Caller, request []byte) (provision.Issued, error)
	Register(ctx context.Context, who provision.Caller, template, token string, parameters map[string]string) (provision.Registered, error)
	Provision(ctx context.Context, who provision.Caller, request []byte, parameters map[string]string) (provision.Issued, provision.Registered, error)
}

// ProvisionRequest is the body of POST /api/v1/provision in JSON.
type ProvisionRequest struct {
	Request    string            `json:"certificateSigningRequest,omitempty" doc:"PEM certificate signing request; if omitted, the response includes a new private key"`
	Token      string            `json:"certificateOwnershipToken,omitempty" doc:"ownership token from POST /api/v1/provision/certificates, used instead of a signing request"`
	Parameters map[string]string `json:"parameters,omitempty" doc:"template parameters"`
}

// Provisioned answers it.
type Provisioned struct {
	*provision.Issued
	*provision.Registered
}

// provisionBytesMax bounds what a device sends: its request and parameters.
const provisionBytesMax = 64 << 10

const pemType = "application/x-pem-file"

func (s *routes) provisionRoutes() {
	body := &huma.RequestBody{Description: "a certificate signing request in PEM, or JSON", Content: map[string]*huma.MediaType{
		pemType: {Schema: httpapi.StringSchema()}, "application/json": {Schema: s.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[ProvisionRequest](), true, "ProvisionRequest")},
	}}
	answer := httpapi.JSONResponse[Provisioned](s.Server, "A PEM request gets a PEM response, with one configuration entry per line before the certificate")
	answer.Content[pemType] = &huma.MediaType{Schema: httpapi.StringSchema()}
	s.RegisterPlain(rbac.Anybody, huma.Operation{
		OperationID: "provision", Method: http.MethodPost, Path: "/api/v1/provision", Summary: "Provision a device with a claim, or renew its certificate",
		Description: "Send the claim as a bearer token or client certificate. Pass template parameters in the query string or JSON body.",
		RequestBody: body, Responses: map[string]*huma.Response{"200": answer},
	}, s.provision)
	s.RegisterPlain(rbac.Anybody, huma.Operation{
		OperationID: "provision-certificate", Method: http.MethodPost, Path: "/api/v1/provision/certificates", Summary: "Issue a certificate for later registration",
		Description: "First step of AWS IoT Core fleet provisioning. Within one hour, call POST /api/v1/provision with the certificateOwnershipToken.",
		RequestBody: body, Responses: map[string]*huma.Response{"200": httpapi.JSONResponse[provision.Issued](s.Server, "The certificate, which grants no access until it is registered")},
	}, s.createCertificate)
}

// applicant reads what a device sends. isPEM says that it wants no JSON.
func (s *routes) applicant(r *http.Request) (who provision.Caller, in ProvisionRequest, isPEM bool, err error) {
	text, err := io.ReadAll(io.LimitReader(r.Body, provisionBytesMax+1))
	if err != nil {
		return who, in, false, s.BodyError(err)
	}
	if len(text) > provisionBytesMax {
		return who, in, false, httpapi.Problemf(http.StatusRequestEntityTooLarge, "request exceeds %d bytes", provisionBytesMax)
	}
	text = bytes.TrimSpace(text)
	if bytes.HasPrefix(text, []byte("{")) {
		if err := json.Unmarshal(text, &in); err != nil {
			return who, in, false, httpapi.Invalidf("invalid JSON request: %v", err)
		}
	} else {
		in.Request, isPEM = string(text), true
	}
	for name, values := range r.URL.Query() {
		if in.Parameters == nil {
			in.Parameters = map[string]string{}
		}
		in.Parameters[name] = values[0]
	}
	var chain []*x509.Certificate
	if r.TLS != nil {
		chain = r.TLS.PeerCertificates // whoever issued the first one: the handshake has proven its key
	}
	code := strings.TrimSpace(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer"))
	who, err = s.entry.Who(r.Context(), code, chain...)
	who.Client = r.RemoteAddr
	who.From, _, _ = net.SplitHostPort(r.RemoteAddr)
	return who, in, isPEM, entryError(err)
}

func (s *routes) provision(w http.ResponseWriter, r *http.Request, _ *httpapi.Params) error {
	who, in, isPEM, err := s.applicant(r)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), credentialsWait)
	defer cancel()
	var issued provision.Issued
	var registered provision.Registered
	out := Provisioned{&issued, &registered}
	switch {
	case in.Token != "":
		out.Issued = nil
		registered, err = s.entry.Register(ctx, who, who.Template, in.Token, in.Parameters)
	case who.Device != "":
		issued, err = s.entry.Create(ctx, who, []byte(in.Request))
		registered = provision.Registered{Configuration: map[string]string{}, Device: who.Device}
	default:
		issued, registered, err = s.entry.Provision(ctx, who, []byte(in.Request), in.Parameters)
	}
	if err != nil {
		return entryError(err)
	}
	w.Header().Set("Cache-Control", "no-store")
	if !isPEM {
		w.Header().Set("Content-Type", "application/json")
		return httpapi.MarshalBody(w, out)
	}
	// What is in front of a PEM block is a comment to every library.
	var b strings.Builder
	fmt.Fprintf(&b, "device: %s\n", registered.Device)
	for _, name := range slices.Sorted(maps.Keys(registered.Configuration)) {
		fmt.Fprintf(&b, "%s: %s\n", name, strings.ReplaceAll(registered.Configuration[name], "-----", "- ----"))
	}
	w.Header().Set("Content-Type", pemType)
	_, _ = io.WriteString(w, b.String()+issued.PEM+issued.Key) // the client is gone if this fails
	return nil
}

func (s *routes) createCertificate(w http.ResponseWriter, r *http.Request, _ *httpapi.Params) error {
	who, in, _, err := s.applicant(r)
	if err != nil {
		return err
	}
	out, err := s.entry.Create(r.Context(), who, []byte(in.Request))
	if err != nil {
		return entryError(err)
	}
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Content-Type", "application/json")
	return httpapi.MarshalBody(w, out)
}

// entryError has the status of an answer to a device.
func entryError(err error) error {
	var e *provision.Error
	if !errors.As(err, &e) {
		return err
	}
	p := httpapi.Problemf(e.Status, "%s", e.Message)
	if e.Status == http.StatusTooManyRequests {
		p.RetryAfter = httpapi.RetryAfterDefault
	}
	return p
}
