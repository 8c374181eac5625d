package api

import (
	"encoding/base64"
	"encoding/hex"
	"io"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"golang.org/x/sync/semaphore"

	"github.com/sluice-iot/sluice/auth"
	"github.com/sluice-iot/sluice/firmware"
)

const (
	// downloadsShare of the connections may be downloads: slow devices must not keep operators and telemetry out.
	downloadsShare = 2
	downloadAgain  = 10 * time.Second
)

func (s *Server) downloadRoutes(mux *http.ServeMux) {
	f, slots := s.backend.Firmware, semaphore.NewWeighted(int64(max(1, s.cfg.ConnectionsMax/downloadsShare)))
	responses := func() map[string]*huma.Response {
		content := map[string]*huma.MediaType{octets: {}}
		return map[string]*huma.Response{"200": {Description: "The file", Content: content}, "206": {Description: "What Range asks for", Content: content}}
	}
	s.plain(mux, auth.Viewer, huma.Operation{
		OperationID: "download-firmware", Method: http.MethodGet, Path: artefactPath + "/file", Summary: "The file of firmware, or a range of it", Parameters: artefactParams(), Responses: responses(),
	}, func(w http.ResponseWriter, r *http.Request, p *params) error {
		a, err := f.Find(r.Context(), p.artefact())
		if err != nil {
			return err
		}
		return s.download(w, r, a, slots)
	})
	s.plain(mux, auth.Anybody, huma.Operation{
		OperationID: "firmware-link", Method: http.MethodGet, Path: firmware.FilesPath + "{model}/{version}/{file}", Summary: "The same for a device, by the link in its job",
		Parameters: artefactParams(pathParam("file", "any name"), queryParam("token", "of the link", stringSchema())), Responses: responses(),
	}, func(w http.ResponseWriter, r *http.Request, p *params) error {
		a := f.Known(p.artefact())
		if a == nil { // who has no link is not told which versions there are
			a = &firmware.Artefact{}
		}
		if err := f.CheckLink(a, p.query.Get("token"), time.Now()); err != nil {
			return firmwareError(err)
		}
		if err := a.Trusted(); err != nil {
			return newProblem(http.StatusGone, "%v", err)
		}
		return s.download(w, r, a, slots)
	})
}

func (s *Server) download(w http.ResponseWriter, r *http.Request, a *firmware.Artefact, slots *semaphore.Weighted) error {
	if !slots.TryAcquire(1) {
		return &UnavailableError{Reason: "this node serves as many downloads as it may", RetryAfter: downloadAgain}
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
	// An answer that ends early has less than its Content-Length, so the client resumes it.
	http.ServeContent(w, r, "", a.Uploaded, io.NewSectionReader(file, 0, a.Size))
	if err := file.Err(); err != nil && r.Context().Err() == nil {
		s.logger.Warn("a download of firmware was cut", "firmware", a.Name(), "err", err)
	}
	return nil
}
