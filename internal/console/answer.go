package console

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/klauspost/compress/gzip"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/clock"
)

// answer is what a handler returns. write fails before it has written anything, or not at all.
type answer interface{ write(*visit) error }

// view is a page in the frame.
type view struct {
	template string // NAME of templates/NAME.html
	title    string // if not that of the page
	status   int    // 0 is 200
	data     any
}

func (a view) write(v *visit) error {
	f := &frame{visit: v, Title: cmp.Or(a.title, v.page.title), Data: a.data}
	parts := []string{"top", "bottom"}
	if v.out.begun {
		parts = parts[1:]
	}
	html, err := render(a.template, f, parts...)
	if err == nil {
		v.out.write(cmp.Or(a.status, http.StatusOK), contentTypeHTML, html)
	}
	return err
}

// seeOther leads to another page, which shows the notice once.
type seeOther struct{ to, notice string }

func (a seeOther) write(v *visit) error {
	if v.out.begun {
		return view{template: "moved", data: a.to}.write(v)
	}
	for _, text := range v.warnings {
		a.notice += " " + sentence(text)
	}
	if a.notice != "" {
		const charactersMax = 500 // fit into one cookie
		v.console.cookies.set(v.out.w, v.r, noticeCookie, clip(charactersMax, a.notice), clock.Now().Add(time.Minute))
	}
	v.out.w.Header().Set("Location", a.to)
	v.out.w.WriteHeader(http.StatusSeeOther)
	return nil
}

// asJSON is data for a script.
type asJSON struct{ value any }

func (a asJSON) write(v *visit) error {
	text, err := json.Marshal(a.value)
	if err != nil {
		return fmt.Errorf("write JSON: %w", err)
	}
	if p, ok := a.value.(*v1.Problem); ok {
		v.out.write(p.Status, v1.ProblemContentType, text)
	} else {
		v.out.write(http.StatusOK, "application/json", text)
	}
	return nil
}

// failed is the answer to an error.
func (v *visit) failed(err error) answer {
	p := problemOf(err)
	switch {
	case v.scripted():
		return asJSON{p}
	case p.Status == http.StatusUnauthorized, p.Status == http.StatusForbidden:
		return v.loginFor(p)
	case p.Status == http.StatusTooManyRequests && !v.May(v.page.role):
		return v.loginFor(p)
	}
	title := map[int]string{
		http.StatusNotFound: "Not found", http.StatusServiceUnavailable: "Cluster unavailable", http.StatusInternalServerError: "Something went wrong",
	}[p.Status]
	return view{template: "failure", title: cmp.Or(title, "Request failed"), status: p.Status, data: struct {
		Detail string
		Retry  bool
		Back   string
	}{p.Detail, p.Status == http.StatusServiceUnavailable && v.r.Method == http.MethodGet, v.cameFrom()}}
}

// progressAfter is how long a browser waits for a page before it gets the frame alone.
const progressAfter = 400 * time.Millisecond

// showProgress sends the frame ahead, with a bar in place of the page, unless stop is called in time. The status is 200 then,
// whatever follows; so others than browsers wait.
func (v *visit) showProgress() (stop func()) {
	if v.r.Method != http.MethodGet || v.scripted() || v.page.download || !accepts(v.r, "text/html") {
		return func() {}
	}
	sent := make(chan struct{})
	timer := time.AfterFunc(progressAfter, func() {
		defer close(sent)
		if html, err := render("moved", &frame{visit: v, Title: v.page.title}, "top", "waiting"); err == nil { // else the page fails, too, and says so
			v.out.w.Header().Set("X-Accel-Buffering", "no") // nginx would hold it back
			v.out.write(http.StatusOK, contentTypeHTML, html)
			v.out.flush()
		}
	})
	return func() {
		if !timer.Stop() {
			<-sent
		}
	}
}

const contentTypeHTML = "text/html; charset=utf-8"

// output compresses an answer. It ignores errors: they mean that the visitor is gone.
type output struct {
	w        http.ResponseWriter
	compress bool
	begun    bool
	gzip     *gzip.Writer
}

var compressors = sync.Pool{New: func() any { return gzip.NewWriter(nil) }}

func acceptsGzip(r *http.Request) bool {
	return strings.Contains(r.Header.Get("Accept-Encoding"), "gzip")
}

// write begins the answer, or goes on with it.
func (o *output) write(status int, contentType string, b []byte) {
	if !o.begun {
		o.begun = true
		h := o.w.Header()
		h.Set("Content-Type", contentType)
		if status == http.StatusUnauthorized {
			h.Set("WWW-Authenticate", `Bearer realm="sluice"`) // not Basic: the browser would put its own dialog over the login
		}
		if o.compress {
			h.Set("Content-Encoding", "gzip")
			o.gzip = compressors.Get().(*gzip.Writer)
			o.gzip.Reset(o.w)
		}
		o.w.WriteHeader(status)
	}
	if o.gzip != nil {
		_, _ = o.gzip.Write(b)
	} else {
		_, _ = o.w.Write(b)
	}
}

func (o *output) flush() {
	if o.gzip != nil {
		_ = o.gzip.Flush()
	}
	_ = http.NewResponseController(o.w).Flush()
}

func (o *output) close() {
	if o.gzip != nil {
		_ = o.gzip.Close()
		o.gzip.Reset(nil)
		compressors.Put(o.gzip)
	}
}
