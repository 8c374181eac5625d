package console

import (
	"context"
	"fmt"
	"io"
	"net/http"
)

// inProcessURL names no host: nothing is dialled.
const inProcessURL = "http://api.invalid"

func (v *visit) http() *http.Client {
	return &http.Client{Transport: &inProcess{handler: v.console.api.Handler(), visitor: v.r}}
}

// inProcess takes requests to the handler of the API, as if the visitor had sent them there.
type inProcess struct {
	handler http.Handler
	visitor *http.Request
}

// RoundTrip returns when the answer begins. The handler writes no faster than the body is read, and has ended when that is closed.
func (t *inProcess) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancel(req.Context())
	r := req.Clone(ctx)
	r.RemoteAddr, r.TLS, r.Host = t.visitor.RemoteAddr, t.visitor.TLS, t.visitor.Host
	r.Header["Authorization"] = t.visitor.Header["Authorization"]
	r.Header.Set("Accept", "application/json")
	if r.Body == nil {
		r.Body = http.NoBody
	}
	from, to := io.Pipe()
	w := &pipeWriter{header: http.Header{}, body: to, began: make(chan *http.Response, 1)}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer func() {
			var err error
			if cause := recover(); cause != nil { // by which the API cuts an answer that cannot be completed
				err = fmt.Errorf("response to %s was truncated: %v", r.URL.Path, cause)
			}
			w.WriteHeader(http.StatusOK)
			to.CloseWithError(err)
			_ = r.Body.Close()
		}()
		t.handler.ServeHTTP(w, r)
	}()
	res := <-w.began
	res.Request, res.Body = req, &pipeBody{PipeReader: from, cancel: cancel, ended: ended}
	return res, nil
}

type pipeWriter struct {
	header  http.Header
	body    *io.PipeWriter
	began   chan *http.Response
	written bool
}

func (w *pipeWriter) Header() http.Header { return w.header }

func (w *pipeWriter) WriteHeader(status int) {
	if !w.written && status >= http.StatusOK {
		w.written = true
		w.began <- &http.Response{StatusCode: status, Header: w.header.Clone(), ContentLength: -1}
	}
}

func (w *pipeWriter) Write(b []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.body.Write(b)
}

// Flush has nothing to do: a pipe holds nothing back.
func (w *pipeWriter) Flush() {}

type pipeBody struct {
	*io.PipeReader
	cancel func()
	ended  <-chan struct{}
}

func (b *pipeBody) Close() error {
	b.cancel()
	err := b.PipeReader.Close()
	<-b.ended
	return err
}
