package server

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"io"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"golang.org/x/sync/semaphore"

	"github.com/sluice-iot/sluice/api/v1/manifest"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/firmware"
	"github.com/sluice-iot/sluice/internal/lib/clock"
)

// Downloads decides which firmware a device may download. It is implemented by *firmware.Library, which has the contracts.
type Downloads interface {
	Authorize(ctx context.Context, device string, a *manifest.Artefact) error
	Module(id string) *manifest.Artefact
}

const (
	// downloadsShare of the connections may be downloads: slow devices must not keep operators and telemetry out.
	downloadsShare = 2
	downloadAgain  = 10 * time.Second
	// http2Patience multiplies the progress timeout of a download. HTTP/2 keeps deadlines per stream, where package slowlink
	// cannot extend them, and a slow link needs minutes until the socket takes the next write.
	http2Patience = 10
)

func (s *Server) downloadRoutes(mux *http.ServeMux) {
	f, slots := s.backend.Firmware, semaphore.NewWeighted(int64(max(1, s.cfg.ConnectionsMax/downloadsShare)))
	responses := func() map[string]*huma.Response {
		content := map[string]*huma.MediaType{octets: {}}
		return map[string]*huma.Response{"200": {Description: "The file", Content: content}, "206": {Description: "The requested range", Content: content}}
	}
	s.plain(mux, rbac.Viewer, huma.Operation{
		OperationID: "download-firmware", Method: http.MethodGet, Path: artefactPath + "/file", Summary: "Download a firmware file or a byte range", Parameters: artefactParams(), Responses: responses(),
	}, func(w http.ResponseWriter, r *http.Request, p *params) error {
		a, err := f.Find(r.Context(), p.artefact())
		if err != nil {
			return err
		}
		return s.download(w, r, a, slots)
	})
	s.plain(mux, rbac.Anybody, huma.Operation{
		OperationID: "firmware-link", Method: http.MethodGet, Path: firmware.FilesPath + "{model}/{version}/{file}", Summary: "Download firmware with the signed link from a job document",
		Parameters: artefactParams(pathParam("file", "any file name"), queryParam("token", "value from the signed link", stringSchema())), Responses: responses(),
	}, func(w http.ResponseWriter, r *http.Request, p *params) error {
		return s.downloadLink(w, r, f.Known(p.artefact()), p.query.Get("token"), slots)
	})
	s.plain(mux, rbac.Anybody, huma.Operation{
		OperationID: "hawkbit-download", Method: http.MethodGet, Path: "/{tenant}/controller/v1/{id}/softwaremodules/{module}/artifacts/{file}", Summary: "hawkBit: download a deployment's file",
		Parameters: []*huma.Param{
			pathParam("tenant", "any"), pathParam("id", "device"), pathParam("module", "value from the deployment"), pathParam("file", "any file name"), queryParam("token", "value from the signed link", stringSchema()),
		}, Responses: responses(),
	}, func(w http.ResponseWriter, r *http.Request, p *params) error {
		var a *manifest.Artefact
		if d := s.backend.Downloads; d != nil {
			a = d.Module(p.path("module"))
		}
		return s.downloadLink(w, r, a, p.query.Get("token")+"."+p.path("id"), slots)
	})
}

// downloadLink serves an artefact, which may be nil, to the holder of a link.
func (s *Server) downloadLink(w http.ResponseWriter, r *http.Request, a *manifest.Artefact, token string, slots *semaphore.Weighted) error {
	if a == nil { // who has no link is not told which versions there are
		a = &manifest.Artefact{}
	}
	ctx, cancel := context.WithTimeout(r.Context(), topicWait)
	defer cancel()
	now, err := clock.Agreed(ctx)
	if err != nil {
		return &UnavailableError{Reason: err.Error(), RetryAfter: downloadAgain}
	}
	if err := s.backend.Firmware.CheckLink(a, token, now); err != nil {
		return firmwareError(err)
	}
	if err := a.Trusted(); err != nil {
		return newProblem(http.StatusGone, "%v", err)
	}
	if id := firmware.LinkDevice(token); id != "" {
		if s.backend.Downloads == nil {
			return firmwareError(firmware.ErrNotAssigned)
		} else if err := s.backend.Downloads.Authorize(ctx, id, a); err != nil {
			return firmwareError(err)
		}
	}
	return s.download(w, r, a, slots)
}

func (s *Server) download(w http.ResponseWriter, r *http.Request, a *manifest.Artefact, slots *semaphore.Weighted) error {
	if !slots.TryAcquire(1) {
		return &UnavailableError{Reason: "too many concurrent downloads on this node", RetryAfter: downloadAgain}
	}
	defer slots.Release(1)
	file := s.backend.Firmware.Open(r.Context(), a)
	defer file.Close()
	if _, err := file.ReadAt(make([]byte, 1), 0); err != nil { // while that can still be said
		return err
	}
	sum, _ := hex.DecodeString(a.SHA256) // it was checked
	h := w.Header()
	h.Set("Content-Type", octets)
	h.Set("Content-Disposition", `attachment; filename="`+a.File+`"`)
	h.Set("ETag", `"`+a.SHA256+`"`)
	h.Set("Repr-Digest", "sha-256=:"+base64.StdEncoding.EncodeToString(sum)+":")
	h.Set("Sluice-Signature", base64.StdEncoding.EncodeToString(a.Signature))
	if res := infoOf(r.Context()).res; res != nil && r.ProtoMajor == 2 {
		res.timeout *= http2Patience
	}
	// An answer that ends early has less than its Content-Length, so the client resumes it.
	http.ServeContent(w, r, "", a.Uploaded, io.NewSectionReader(file, 0, a.Size))
	if err := file.Err(); err != nil && r.Context().Err() == nil {
		s.logger.Warn("firmware download interrupted", "firmware", a.Name(), "err", err)
	}
	return nil
}
