package firmware

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"io"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"golang.org/x/sync/semaphore"

	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/api/v1/manifest"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/clock"
)

const (
	// downloadsShare of the connections may be downloads: slow devices must not keep operators and telemetry out.
	downloadsShare = 2
	downloadAgain  = 10 * time.Second
	// http2Patience multiplies the progress timeout of a download. HTTP/2 keeps deadlines per stream, where package slowlink
	// cannot extend them, and a slow link needs minutes until the socket takes the next write.
	http2Patience = 10
)

func (s *routes) downloadRoutes() {
	f, slots := s.service, semaphore.NewWeighted(int64(max(1, s.Config.ConnectionsMax/downloadsShare)))
	responses := func() map[string]*huma.Response {
		content := map[string]*huma.MediaType{httpapi.BinaryContent: {}}
		return map[string]*huma.Response{"200": {Description: "The file", Content: content}, "206": {Description: "The requested range", Content: content}}
	}
	s.RegisterPlain(rbac.Viewer, huma.Operation{
		OperationID: "download-firmware", Method: http.MethodGet, Path: artefactPath + "/file", Summary: "Download a firmware file or a byte range", Parameters: artefactParams(), Responses: responses(),
	}, func(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
		a, err := f.Find(r.Context(), parseArtefact(p))
		if err != nil {
			return err
		}
		return s.download(w, r, a, slots)
	})
	s.RegisterPlain(rbac.Anybody, huma.Operation{
		OperationID: "firmware-link", Method: http.MethodGet, Path: FilesPath + "{model}/{version}/{file}", Summary: "Download firmware with the signed link from a job document",
		Parameters: artefactParams(httpapi.PathParam("file", "any file name"), httpapi.QueryParam("token", "value from the signed link", httpapi.StringSchema())), Responses: responses(),
	}, func(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
		return s.downloadLink(w, r, f.Known(parseArtefact(p)), p.Query.Get("token"), slots)
	})
	s.RegisterPlain(rbac.Anybody, huma.Operation{
		OperationID: "hawkbit-download", Method: http.MethodGet, Path: "/{tenant}/controller/v1/{id}/softwaremodules/{module}/artifacts/{file}", Summary: "hawkBit: download a deployment's file",
		Parameters: []*huma.Param{
			httpapi.PathParam("tenant", "any"), httpapi.PathParam("id", "device"), httpapi.PathParam("module", "value from the deployment"), httpapi.PathParam("file", "any file name"), httpapi.QueryParam("token", "value from the signed link", httpapi.StringSchema()),
		}, Responses: responses(),
	}, func(w http.ResponseWriter, r *http.Request, p *httpapi.Params) error {
		var a *manifest.Artefact
		if d := s.service; d != nil {
			a = d.Module(p.Path("module"))
		}
		return s.downloadLink(w, r, a, p.Query.Get("token")+"."+p.Path("id"), slots)
	})
}

// downloadLink serves an artefact, which may be nil, to the holder of a link.
func (s *routes) downloadLink(w http.ResponseWriter, r *http.Request, a *manifest.Artefact, token string, slots *semaphore.Weighted) error {
	if a == nil { // who has no link is not told which versions there are
		a = &manifest.Artefact{}
	}
	ctx, cancel := context.WithTimeout(r.Context(), httpapi.DeviceTimeout)
	defer cancel()
	now, err := clock.Agreed(ctx)
	if err != nil {
		return &apitype.UnavailableError{Reason: err.Error(), RetryAfter: downloadAgain}
	}
	if err := s.service.CheckLink(a, token, now); err != nil {
		return FirmwareError(err)
	}
	if err := a.Trusted(); err != nil {
		return httpapi.Problemf(http.StatusGone, "%v", err)
	}
	if id := LinkDevice(token); id != "" {
		if s.service == nil {
			return FirmwareError(ErrNotAssigned)
		} else if err := s.service.Authorize(ctx, id, a); err != nil {
			return FirmwareError(err)
		}
	}
	return s.download(w, r, a, slots)
}

func (s *routes) download(w http.ResponseWriter, r *http.Request, a *manifest.Artefact, slots *semaphore.Weighted) error {
	if !slots.TryAcquire(1) {
		return &apitype.UnavailableError{Reason: "too many concurrent downloads on this node", RetryAfter: downloadAgain}
	}
	defer slots.Release(1)
	file := s.service.Open(r.Context(), a)
	defer file.Close()
	if _, err := file.ReadAt(make([]byte, 1), 0); err != nil { // while that can still be said
		return err
	}
	sum, _ := hex.DecodeString(a.SHA256) // it was checked
	h := w.Header()
	h.Set("Content-Type", httpapi.BinaryContent)
	h.Set("Content-Disposition", `attachment; filename="`+a.File+`"`)
	h.Set("ETag", `"`+a.SHA256+`"`)
	h.Set("Repr-Digest", "sha-256=:"+base64.StdEncoding.EncodeToString(sum)+":")
	h.Set("Sluice-Signature", base64.StdEncoding.EncodeToString(a.Signature))
	if r.ProtoMajor == 2 {
		httpapi.ExtendProgressTimeout(r.Context(), http2Patience)
	}
	// An answer that ends early has less than its Content-Length, so the client resumes it.
	http.ServeContent(w, r, "", a.Uploaded, io.NewSectionReader(file, 0, a.Size))
	if err := file.Err(); err != nil && r.Context().Err() == nil {
		s.Logger.Warn("firmware download interrupted", "firmware", a.Name(), "err", err)
	}
	return nil
}
