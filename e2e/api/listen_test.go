package api_test

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

// TestServeKnowsWhoIsBehindTLS: a role may depend on the certificate of a client, and HTTP/2 on what was agreed below. The
// places of connections that have ended, or are somebody else's, are free again.
func TestServeKnowsWhoIsBehindTLS(t *testing.T) {
	ca := tlstest.New(t)
	ca.Issue("node", 2, "")
	ca.Issue("alice", 3, "")
	srv := start(t, httpapi.Config{ConnectionsMax: 1}).cluster.Server
	conf := ca.Client("node")
	conf.ClientAuth, conf.ClientCAs, conf.NextProtos = tls.RequireAndVerifyClientCert, conf.RootCAs, []string{"h2", "http/1.1"}
	ln, err := tls.Listen("tcp", "127.0.0.1:0", conf)
	if err != nil {
		t.Fatal(err)
	}
	var took atomic.Int64
	go func() {
		_ = srv.ServeBeside(t.Context(), ln, func(w http.ResponseWriter, r *http.Request) bool { // it ends with the test
			if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 || r.TLS.VerifiedChains[0][0].Subject.CommonName != "alice" {
				t.Errorf("%s: the certificate of the client is not known: %+v", r.Proto, r.TLS)
			}
			if r.URL.Path != "/taken" {
				return false
			}
			nc, _, err := http.NewResponseController(w).Hijack()
			if err != nil {
				t.Error(err)
				return true
			}
			took.Add(1)
			t.Cleanup(func() { _ = nc.Close() })
			_, _ = io.WriteString(nc, "HTTP/1.1 204 No Content\r\n\r\n")
			return true
		})
	}()
	url := "https://" + ln.Addr().String()
	for _, c := range []struct {
		path  string
		http2 bool
		want  string
	}{{"/healthz", false, "HTTP/1.1"}, {"/taken", false, "HTTP/1.1"}, {"/taken", false, "HTTP/1.1"}, {"/healthz", true, "HTTP/2.0"}, {"/healthz", false, "HTTP/1.1"}} {
		transport := &http.Transport{TLSClientConfig: ca.Client("alice"), ForceAttemptHTTP2: c.http2, DialContext: (&net.Dialer{}).DialContext}
		res, err := (&http.Client{Transport: transport}).Get(url + c.path)
		if err != nil {
			t.Fatal(err)
		}
		_ = res.Body.Close()
		if res.Proto != c.want {
			t.Errorf("%s over %s, want %s", c.path, res.Proto, c.want)
		}
		transport.CloseIdleConnections()
	}
	if took.Load() != 2 {
		t.Errorf("%d connections taken", took.Load())
	}
}
