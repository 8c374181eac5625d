package httpingest

import (
	"io"
	"net/http"
	"time"
)

// RequireProgress makes reads of the body fail after a pause of timeout.
func RequireProgress(r *http.Request, rc *http.ResponseController, timeout time.Duration) {
	if r.Body != nil && r.Body != http.NoBody {
		r.Body = &progressBody{ReadCloser: r.Body, rc: rc, timeout: timeout}
	}
}

// progressBody sets a deadline before every read. The deadline is taken off at the end:
// net/http watches the connection from then on, and a passing deadline would
// look to it like a client that went away.
type progressBody struct {
	io.ReadCloser
	rc      *http.ResponseController
	timeout time.Duration
}

func (b *progressBody) Read(p []byte) (int, error) {
	_ = b.rc.SetReadDeadline(time.Now().Add(b.timeout)) // unsupported only under test recorders
	n, err := b.ReadCloser.Read(p)
	if err != nil {
		_ = b.rc.SetReadDeadline(time.Time{})
	}
	return n, err
}
