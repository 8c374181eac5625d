package server

import (
	"context"
	"encoding/base64"
	"errors"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/manifest"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/cluster/blob"
	"github.com/sluice-iot/sluice/internal/features/firmware"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/inputmem"
)

// Firmware has the artefacts and the keys that sign them. It is implemented by *firmware.Library, which has the contracts.
type Firmware interface {
	Keys(ctx context.Context) []manifest.Key
	AddKey(ctx context.Context, k manifest.Key) (manifest.Key, error)
	RemoveKey(ctx context.Context, name string) error
	List(ctx context.Context) []*manifest.Artefact
	Holders(ctx context.Context) map[string][]string
	Find(ctx context.Context, name string) (*manifest.Artefact, error)
	Known(name string) *manifest.Artefact
	Upload(ctx context.Context, a manifest.Artefact, body io.Reader) (*manifest.Artefact, error)
	Delete(ctx context.Context, name string) error
	Open(ctx context.Context, a *manifest.Artefact) *blob.Reader
	Link(base string, a *manifest.Artefact, now time.Time) string
	CheckLink(a *manifest.Artefact, token string, now time.Time) error
}

const (
	firmwarePath = "/api/v1/firmware"
	artefactPath = firmwarePath + "/artefacts/{model}/{version}"
	octets       = "application/octet-stream"
)

// firmwareError gives an error of package firmware its status.
func firmwareError(err error) error {
	switch {
	case errors.Is(err, manifest.ErrConflict):
		return newProblem(http.StatusConflict, "%v", err)
	case errors.Is(err, firmware.ErrLink), errors.Is(err, firmware.ErrNotAssigned):
		return newProblem(http.StatusForbidden, "%v", err)
	}
	return err
}

func artefactParams(more ...*huma.Param) []*huma.Param {
	return append([]*huma.Param{pathParam("model", "device model"), pathParam("version", "firmware version, as reported by devices")}, more...)
}

func (p *params) artefact() string { return p.path("model") + "/" + p.path("version") }

func (s *Server) firmwareRoutes(mux *http.ServeMux) {
	f := s.backend.Firmware
	if f == nil {
		return
	}
	s.firmwareKeyRoutes(f)
	s.downloadRoutes(mux)
	register(s, rbac.Viewer, huma.Operation{OperationID: "firmware", Method: http.MethodGet, Path: firmwarePath + "/artefacts", Summary: "List firmware for OTA updates", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *params) (v1.FirmwareList, error) {
			out, holders := v1.FirmwareList{Artefacts: []v1.FirmwareArtefact{}}, f.Holders(ctx)
			for _, a := range f.List(ctx) {
				out.Artefacts = append(out.Artefacts, v1.FirmwareArtefact{Artefact: *a, Nodes: notNil(holders[a.SHA256])})
			}
			return out, nil
		})
	register(s, rbac.Viewer, huma.Operation{OperationID: "firmware-artefact", Method: http.MethodGet, Path: artefactPath, Summary: "Get a firmware version with a download link", Parameters: artefactParams(), DefaultStatus: http.StatusOK},
		func(ctx context.Context, p *params) (v1.FirmwareArtefact, error) {
			a, err := f.Find(ctx, p.artefact())
			if err != nil {
				return v1.FirmwareArtefact{}, err
			}
			return s.showArtefact(ctx, a), nil
		})
	s.plain(mux, rbac.Operator, huma.Operation{
		OperationID: "upload-firmware", Method: http.MethodPut, Path: artefactPath, Summary: "Upload signed firmware",
		Description: "The signature covers five newline-terminated lines: sluice-firmware-1, model, version, size, sha256.",
		Parameters: artefactParams(
			queryParam("sha256", "SHA-256 of the body in lower-case hexadecimal", stringSchema()),
			queryParam("signature", "base64 ed25519 signature by a trusted key", stringSchema()),
			queryParam("size", "body size in bytes, if Content-Length is not sent", &huma.Schema{Type: huma.TypeInteger}),
			queryParam("file", "file name sent to devices; swupdate requires the extension .swu", stringSchema()),
			queryParam("stream", "MQTT stream name", stringSchema()),
			queryParam("document", "job document template for rollouts, with placeholders such as ${url}, ${stream} and ${size}", stringSchema())),
		RequestBody: &huma.RequestBody{Required: true, Content: map[string]*huma.MediaType{octets: {}}},
		Responses:   map[string]*huma.Response{"200": jsonResponse[v1.FirmwareArtefact](s, "Stored durably; survives the loss of a zone")},
	}, s.uploadFirmware)
	s.act(rbac.Operator, huma.Operation{OperationID: "delete-firmware", Method: http.MethodDelete, Path: artefactPath, Summary: "Delete firmware that no rollout uses", Parameters: artefactParams()},
		func(ctx context.Context, p *params) error { return firmwareError(f.Delete(ctx, p.artefact())) })
}

func (s *Server) firmwareKeyRoutes(f Firmware) {
	const path = firmwarePath + "/keys"
	register(s, rbac.Viewer, huma.Operation{OperationID: "firmware-keys", Method: http.MethodGet, Path: path, Summary: "List trusted firmware signing keys", DefaultStatus: http.StatusOK},
		func(ctx context.Context, _ *params) (v1.FirmwareKeyList, error) {
			out := v1.FirmwareKeyList{Keys: []v1.FirmwareKey{}}
			for _, k := range f.Keys(ctx) {
				out.Keys = append(out.Keys, v1.FirmwareKey(k))
			}
			return out, nil
		})
	receive(s, rbac.Admin, huma.Operation{OperationID: "add-firmware-key", Method: http.MethodPost, Path: path, Summary: "Trust a firmware signing key", DefaultStatus: http.StatusOK},
		func(ctx context.Context, in *v1.FirmwareKey) (v1.FirmwareKey, error) {
			k, err := f.AddKey(ctx, manifest.Key(*in))
			return v1.FirmwareKey(k), firmwareError(err)
		})
	s.act(rbac.Admin, huma.Operation{
		OperationID: "remove-firmware-key", Method: http.MethodDelete, Path: path + "/{name}", Summary: "Remove a signing key; firmware signed with it is no longer served to devices",
		Parameters: []*huma.Param{pathParam("name", "key")},
	}, func(ctx context.Context, p *params) error { return f.RemoveKey(ctx, p.path("name")) })
}

func (s *Server) showArtefact(ctx context.Context, a *manifest.Artefact) v1.FirmwareArtefact {
	f := s.backend.Firmware
	out := v1.FirmwareArtefact{Artefact: *a, Nodes: notNil(f.Holders(ctx)[a.SHA256])}
	if a.Trusted() == nil {
		out.URL = f.Link("", a, clock.Now())
	}
	return out
}

func (s *Server) uploadFirmware(w http.ResponseWriter, r *http.Request, p *params) error {
	a := manifest.Artefact{File: p.query.Get("file"), Stream: p.query.Get("stream"), Document: p.query.Get("document")}
	a.Manifest = manifest.Manifest{Model: p.path("model"), Version: p.path("version"), Size: r.ContentLength, SHA256: p.query.Get("sha256")}
	var err error
	if size := p.query.Get("size"); size != "" || a.Size < 0 {
		if a.Size, err = strconv.ParseInt(size, 10, 64); err != nil {
			p.problem("invalid size %q: specify the size in bytes, or send Content-Length", size)
		}
	}
	signature := []byte(p.query.Get("signature"))
	for i, c := range signature {
		if c == ' ' { // a + that was not escaped
			signature[i] = '+'
		}
	}
	if a.Signature, err = base64.StdEncoding.DecodeString(string(signature)); err != nil {
		p.problem("signature is not base64: %v", err)
	}
	if err := p.err(); err != nil {
		return err
	}
	inputmem.UploadOf(r.Context()).Exempt()
	body := &watchedReader{Reader: r.Body}
	stored, err := s.backend.Firmware.Upload(r.Context(), a, body)
	if body.err != nil {
		return invalid("request body was truncated (%v): send it again", body.err)
	} else if err != nil {
		return firmwareError(err)
	}
	w.Header().Set("Content-Type", "application/json")
	return marshalBody(w, s.showArtefact(r.Context(), stored))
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
