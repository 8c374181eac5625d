package hawkbit

import (
	"path"

	"github.com/sluice-iot/sluice/api/v1/manifest"
	"github.com/sluice-iot/sluice/internal/lib/clock"
)

// downloadPathMax is the longest path and query that older versions of Zephyr accept (DOWNLOAD_HTTP_SIZE - 1).
const downloadPathMax = 199

// chunk describes an artefact as a software module.
func (s *Service) chunk(c Caller, a *manifest.Artefact) Chunk {
	link := Link{s.downloadLink(c, a)}
	file := ChunkArtifact{Filename: a.File, Size: a.Size, Hashes: map[string]string{"sha1": a.SHA1, "md5": a.MD5, "sha256": a.SHA256}, Links: map[string]Link{"download-http": link}}
	if !c.Embedded {
		file.Links["download"] = link
	}
	part := "bApp" // the only one that Zephyr installs
	if ext := path.Ext(a.File); ext == ".swu" || ext == ".raucb" {
		part = "os"
	}
	return Chunk{Part: part, Version: a.Version, Name: a.Model, Artifacts: []ChunkArtifact{file}}
}

// downloadLink has hawkBit's own path, which older versions of Zephyr require. Its token serves clients that send no
// credentials with a download.
func (s *Service) downloadLink(c Caller, a *manifest.Artefact) string {
	folder, file := c.Path+"/softwaremodules/"+a.ModuleID()+"/artifacts/", a.File
	query := "?token=" + s.Library.Token(c.Device, a, clock.Now())
	if len(folder)+len(file)+len(query) > downloadPathMax {
		file = "f" // the route ignores the name
	}
	return s.Library.Base(c.Origin) + folder + file + query
}
