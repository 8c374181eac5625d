// Package s3test serves an S3 bucket on loopback for tests, counts its traffic and injects faults.
package s3test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// Bucket is the name of the bucket.
const Bucket = "fleet"

// Fault handles a request in place of the bucket, which is next.
type Fault func(w http.ResponseWriter, r *http.Request, next http.Handler)

// Server runs until the test ends.
type Server struct {
	URL string
	// Requests and Bytes count range requests and their sizes.
	Requests, Bytes atomic.Int64

	fault atomic.Pointer[Fault]
}

// Start serves an empty bucket from memory.
func Start(tb testing.TB) *Server {
	tb.Helper()
	objects := s3mem.New()
	if err := objects.CreateBucket(Bucket); err != nil {
		tb.Fatal(err)
	}
	return Wrap(tb, gofakes3.New(objects).Server())
}

// Wrap serves another handler, such as a proxy for a real object store.
func Wrap(tb testing.TB, next http.Handler) *Server {
	s := &Server{}
	s.Inject(nil)
	server := testenv.NewServer(tb, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var first, last int64
		if _, err := fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-%d", &first, &last); err == nil {
			s.Requests.Add(1)
			s.Bytes.Add(last - first + 1)
		}
		if fault := *s.fault.Load(); fault != nil {
			fault(w, r, next)
		} else {
			next.ServeHTTP(w, r)
		}
	}))
	tb.Cleanup(server.CloseClientConnections)
	s.URL = server.URL
	return s
}

// Environ returns the settings of a node for this bucket.
func (s *Server) Environ() []string {
	return []string{
		"SLUICE_BUCKET_ENDPOINT=" + s.URL, "SLUICE_BUCKET_NAME=" + Bucket, "SLUICE_BUCKET_REGION=us-east-1",
		"SLUICE_BUCKET_ACCESS_KEY=key", "SLUICE_BUCKET_SECRET_KEY=secret",
	}
}

// Inject applies a fault to all further requests; nil ends it.
func (s *Server) Inject(f Fault) { s.fault.Store(&f) }

// Refuse answers the requests with a method, or all if that is empty, with an S3 error.
func Refuse(method string, status int, code string) Fault {
	return func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if method != "" && r.Method != method {
			next.ServeHTTP(w, r)
			return
		}
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>injected</Message></Error>", code)
	}
}

// Delay holds each request for a time, or until the client gives up.
func Delay(d time.Duration) Fault {
	return func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		body, _ := io.ReadAll(r.Body) // the server notices a closed connection only afterwards
		r.Body = io.NopCloser(bytes.NewReader(body))
		if retry.Wait(r.Context(), d) {
			next.ServeHTTP(w, r)
		}
	}
}
