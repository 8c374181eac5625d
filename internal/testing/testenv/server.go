package testenv

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/tcp"
)

// NewServer is httptest.NewServer on the network of the test, which may be simulated. The server ends with the test.
func NewServer(tb testing.TB, handler http.Handler) *httptest.Server {
	tb.Helper()
	l, err := tcp.Listen("127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	server := &httptest.Server{Listener: l, Config: &http.Server{Handler: handler, ReadHeaderTimeout: time.Minute}}
	server.Start()
	tb.Cleanup(server.Close)
	return server
}
