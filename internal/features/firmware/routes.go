package firmware

import (
	"context"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"strconv"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/manifest"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/inputmem"
)

type routes struct {
	*httpapi.Server
	service *Library
}

// AddRoutes adds the routes of firmware to a server.
func AddRoutes(server *httpapi.Server, service *Library) {
	s := &routes{Server: server, service: service}
	s.firmwareRoutes()

	httpapi.AuditFields(server, func(r *v1.FirmwareKey) map[string]string {
		details := map[string]string{"name": r.Name}
		if key, err := ParsePublicKey([]byte(r.PEM)); err == nil { // and no private one, sent by mistake
			details["public_key"] = base64.StdEncoding.EncodeToString(key)
		}
		return details
	})
}

// FirmwarePath is the route of the firmware files.
const FirmwarePath = "/api/v1/firmware"

const artefactPath = FirmwarePath + "/artefacts/{model}/{version}"

// FirmwareError gives an error of package firmware its status.
func FirmwareError(err error) error {
	switch {
	case errors.Is(err, manifest.ErrConflict):
		return httpapi.Problemf(http.StatusConflict, "%v", err)
	case errors.Is(err, ErrLink), errors.Is(err, ErrNotAssigned):
		return httpapi.Problemf(http.StatusForbidden, "%v", err)
	}
	return err
}

func artefactParams(more ...*huma.Param) []*huma.Param {
	return append([]*huma.Param{httpapi.PathParam("model", "device model"), httpapi.PathParam("version", "firmware version, as reported by devices")}, more...)
}

func parseArtefact(p *httpapi.Params) string { return p.Path("model") + "/" + p.Path("version") }

func (s *routes) firmwareRoutes() {
	f := s.service
	s.firmwareKeyRoutes(f)
	s.downloadRoutes()
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{OperationID: "firmware", Method: http.MethodGet, Path: FirmwarePath + "/artefacts", Summary: "List firmware for OTA updates", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *httpapi.Params) (v1.FirmwareList, error) {
			out, holders := v1.FirmwareList{Artefacts: []v1.FirmwareArtefact{}}, f.Holders(ctx)
			for _, a := range f.List(ctx) {
				out.Artefacts = append(out.Artefacts, v1.FirmwareArtefact{Artefact: *a, Nodes: httpapi.NotNil(holders[a.SHA256])})
			}
			return out, nil
		})
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{OperationID: "firmware-artefact", Method: http.MethodGet, Path: artefactPath, Summary: "Get a firmware version with a download link", Parameters: artefactParams(), DefaultStatus: http.StatusOK},
		func(ctx context.Context, p *httpapi.Params) (v1.FirmwareArtefact, error) {
			a, err := f.Find(ctx, parseArtefact(p))
			if err != nil {
				return v1.FirmwareArtefact{}, err
			}
			return s.showArtefact(ctx, a), nil
		})
	s.RegisterPlain(rbac.Operator, huma.Operation{
		OperationID: "upload-firmware", Method: http.MethodPut, Path: artefactPath, Summary: "Upload signed firmware",
		Description: "The signature covers five newline-terminated lines: sluice-firmware-1, model, version, size, sha256.",
		Parameters: artefactParams(
			httpapi.QueryParam("sha256", "SHA-256 of the body in lower-case hexadecimal", httpapi.StringSchema()),
			httpapi.QueryParam("signature", "base64 ed25519 signature by a trusted key", httpapi.StringSchema()),
			httpapi.QueryParam("size", "body size in bytes, if Content-Length is not sent", &huma.Schema{Type: huma.TypeInteger}),
			httpapi.QueryParam("file", "file name sent to devices; swupdate requires the extension .swu", httpapi.StringSchema()),
			httpapi.QueryParam("stream", "MQTT stream name", httpapi.StringSchema()),
			httpapi.QueryParam("document", "job document template for rollouts, with placeholders such as ${url}, ${stream} and ${size}", httpapi.StringSchema())),
		RequestBody: &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{httpapi.BinaryContent: {}}},
		Responses:   map[string]*huma.Response{"200": httpapi.JSONResponse[v1.FirmwareArtefact](s.Server, "Stored durably; survives the loss of a zone")},
	}, s.uploadFirmware)
	s.RegisterAction(rbac.Operator, huma.Operation{OperationID: "delete-firmware", Method: http.MethodDelete, Path: artefactPath, Summary: "Delete firmware that no rollout uses", Parameters: artefactParams()},
		func(ctx context.Context, p *httpapi.Params) error {
			return FirmwareError(f.Delete(ctx, parseArtefact(p)))
		})
}

func (s *routes) firmwareKeyRoutes(f *Library) {
	const path = FirmwarePath + "/keys"
	httpapi.Register(s.Server, rbac.Viewer, huma.Operation{OperationID: "firmware-keys", Method: http.MethodGet, Path: path, Summary: "List trusted firmware signing keys", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *httpapi.Params) (v1.FirmwareKeyList, error) {
			out := v1.FirmwareKeyList{Keys: []v1.FirmwareKey{}}
			for _, k := range f.Keys(ctx) {
				out.Keys = append(out.Keys, v1.FirmwareKey(k))
			}
			return out, nil
		})
	httpapi.Receive(s.Server, rbac.Admin, huma.Operation{OperationID: "add-firmware-key", Method: http.MethodPost, Path: path, Summary: "Trust a firmware signing key", DefaultStatus: http.StatusOK},
		func(ctx context.Context, in *v1.FirmwareKey) (v1.FirmwareKey, error) {
			k, err := f.AddKey(ctx, manifest.Key(*in))
			return v1.FirmwareKey(k), FirmwareError(err)
		})
	s.RegisterAction(rbac.Admin, huma.Operation{
		OperationID: "remove-firmware-key", Method: http.MethodDelete, Path: path + "/{name}", Summary: "Remove a signing key; firmware signed with it is no longer served to devices",
		Parameters: []*huma.Param{httpapi.PathParam("name", "key")},
	}, func(ctx context.Context, p *httpapi.Params) error { return f.RemoveKey(ctx, p.Path("name")) })
}

func (s *routes) showArtefact(ctx context.Context, a *manifest.Artefact) v1.FirmwareArtefact {
	f := s.service
	out := v1.FirmwareArtefact{Artefact: *a, Nodes: httpapi.NotNil(f.Holders(ctx)[a.SHA256])}
	if a.Trusted() == nil {
		out.URL = f.Link("", a, clock.Now())
	}
	return out
}

func (s *routes) uploadFirmware(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
	a := manifest.Artefact{File: p.Query.Get("file"), Stream: p.Query.Get("stream"), Document: p.Query.Get("document")}
	a.Manifest = manifest.Manifest{Model: p.Path("model"), Version: p.Path("version"), Size: r.ContentLength, SHA256: p.Query.Get("sha256")}
	var err error
	if size := p.Query.Get("size"); size != "" || a.Size < 0 {
		if a.Size, err = strconv.ParseInt(size, 10, 64); err != nil {
			p.Problemf("invalid size %q: specify the size in bytes, or send Content-Length", size)
		}
	}
	signature := []byte(p.Query.Get("signature"))
	for i, c := range signature {
		if c == ' ' { // a + that was not escaped
			signature[i] = '+'
		}
	}
	if a.Signature, err = base64.StdEncoding.DecodeString(string(signature)); err != nil {
		p.Problemf("signature is not base64: %v", err)
	}
	if err := p.Err(); err != nil {
		return err
	}
	inputmem.UploadOf(r.Context()).Exempt()
	body := &watchedReader{Reader: r.Body}
	stored, err := s.service.Upload(r.Context(), a, body)
	if body.err != nil {
		return httpapi.Invalidf("request body was truncated (%v): send it again", body.err)
	} else if err != nil {
		return FirmwareError(err)
	}
	w.Header().Set("Content-Type", "application/json")
	return httpapi.MarshalBody(w, s.showArtefact(r.Context(), stored))
}

// watchedReader remembers an error of the sender, to tell it from one of the node.
type watchedReader struct {
	io.Reader
	err error
}

func (r *watchedReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil && err != io.EOF {
		r.err = err
	}
	return n, err
}
