package console

import (
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"net/http"
	"path"
	"strings"
	"sync"
)

//go:embed static
var staticFiles embed.FS

// contentTypes do not come from package mime, which reads what the machine says of them.
var contentTypes = map[string]string{
	".css": "text/css; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".svg": "image/svg+xml",
}

type staticFile struct {
	contentType, etag string
	content           []byte
}

var staticByPath = sync.OnceValue(func() map[string]*staticFile {
	out := map[string]*staticFile{}
	_ = fs.WalkDir(staticFiles, ".", func(name string, _ fs.DirEntry, _ error) error { // what is embedded can be read
		if content, err := staticFiles.ReadFile(name); err == nil {
			f := &staticFile{contentType: contentTypes[path.Ext(name)], content: content, etag: fmt.Sprintf(`W/"%.12x"`, sha256.Sum256(content))}
			if f.contentType == "" {
				f.contentType = "text/plain; charset=utf-8"
			}
			out["/"+name] = f
		}
		return nil
	})
	return out
})

func staticFileOf(r *http.Request) *staticFile {
	if !strings.HasPrefix(r.URL.Path, "/static/") || r.Method != http.MethodGet && r.Method != http.MethodHead {
		return nil
	}
	return staticByPath()[r.URL.Path]
}

// ServeHTTP lets browsers keep a file but ask each time: after an upgrade, no page gets the scripts of before.
func (f *staticFile) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	protect(w.Header())
	w.Header().Set("Cache-Control", "no-cache")
	w.Header().Set("Vary", "Accept-Encoding")
	w.Header().Set("ETag", f.etag)
	if strings.Contains(r.Header.Get("If-None-Match"), f.etag) {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	out := output{w: w, compress: acceptsGzip(r)}
	defer out.close()
	out.write(http.StatusOK, f.contentType, f.content)
}
