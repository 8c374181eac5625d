package e2e

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/tcp"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
	"github.com/sluice-iot/sluice/shard/device/credentials"
)

// sharing starts a cluster in which every node has one port for everything, and says which.
func sharing(t testing.TB, ca *tlstest.Authority, environ ...string) (*devcluster.Cluster, []string) {
	t.Helper()
	ca.Issue("node", 2, "", "localhost")
	var dir string
	c := testcluster.Start(t, func(o *devcluster.Options) {
		dir = o.Dir
		o.Environ = append(append(o.Environ, "SLUICE_SHARED_LISTEN=127.0.0.1:0", "SLUICE_MQTT_TLS_CERT="+ca.Path("node.pem"), "SLUICE_MQTT_TLS_KEY="+ca.Path("node.key")), environ...)
	})
	var ports []string
	for _, n := range c.Nodes() {
		ports = append(ports, listening(t, filepath.Join(dir, n.ID+".log"), "shared"))
	}
	return c, ports
}

// listening reads from a node's log where it has a kind of listener.
func listening(t testing.TB, log, kind string) string {
	t.Helper()
	text, err := os.ReadFile(log)
	if err != nil {
		t.Fatal(err)
	}
	all := regexp.MustCompile(`mqtt listening.*127\.0\.0\.1:(\d+).*kind=`+kind).FindAllSubmatch(text, -1)
	if all == nil {
		t.Fatalf("%s does not say where the listener %s is", log, kind)
	}
	return string(all[len(all)-1][1]) // since the last start
}

// TestOnePortServesEverything to the clients that are built for it: MQTT with each name, and without any, the API over
// HTTP/1.1 and HTTP/2, and MQTT over WebSocket.
func TestOnePortServesEverything(t *testing.T) {
	t.Parallel()
	ca := tlstest.New(t)
	_, ports := sharing(t, ca)
	port, url := ports[0], "https://localhost:"+ports[0]
	for _, args := range [][]string{{}, {"--tls-alpn", "mqtt"}, {"--tls-alpn", "x-amzn-mqtt-ca"}, {"--tls-alpn", "mqtt", "--tls-version", "tlsv1.2"},
		{"--tls-alpn", "\x0ex-amzn-mqtt-ca"}} { // as devices do whose author took the length for a part of the name
		if why := publishes(t, port, append([]string{"--cafile", ca.Path("ca.pem"), "-t", "devices/d/telemetry"}, args...)...); why != "" {
			t.Errorf("mosquitto_pub %v: %s", args, why)
		}
	}
	for offered, want := range map[string]string{"mqtt": "mqtt", "x-amzn-mqtt-ca": "x-amzn-mqtt-ca", "x-amzn-http-ca": "x-amzn-http-ca", "http/1.1": "http/1.1", "h2,http/1.1": "h2"} {
		cmd := exec.CommandContext(t.Context(), "openssl", "s_client", "-connect", "localhost:"+port, "-alpn", offered, "-CAfile", ca.Path("ca.pem"), "-verify_return_error")
		if out, err := cmd.CombinedOutput(); !strings.Contains(string(out), "ALPN protocol: "+want+"\n") || strings.Contains(string(out), "Requested Signature Algorithms") {
			t.Errorf("openssl with %s: %v\n%s", offered, err, out)
		}
	}
	for _, args := range [][]string{{"2", "--http2"}, {"1.1", "--http1.1"}, {"1.1", "--no-alpn"}} {
		version := args[0]
		args = append(args[1:], "-sS", "--cacert", ca.Path("ca.pem"), "-w", "%{http_version} %{http_code}", "-o", os.DevNull, url+"/api/v1/status")
		if out, err := exec.CommandContext(t.Context(), "curl", args...).CombinedOutput(); err != nil || string(out) != version+" 200" {
			t.Errorf("curl %v: %v %s", args, err, out)
		}
	}

	// A proxy asks for MQTT on a connection on which it has asked for something else.
	conf := ca.Client("")
	conf.NextProtos = []string{"http/1.1"}
	nc, err := tcp.DialTLS(t.Context(), nil, "127.0.0.1:"+port, conf)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	_, _ = io.WriteString(nc, "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n") // the answer tells
	if n, err := nc.Read(make([]byte, 4096)); err != nil || n == 0 {
		t.Fatalf("%d bytes, %v", n, err)
	}
	d := websocket.Dialer{Subprotocols: []string{"mqtt"}, HandshakeTimeout: 10 * time.Second}
	d.NetDialTLSContext = func(ctx context.Context, _, _ string) (net.Conn, error) { return nc, nil }
	ws, answer, err := d.Dial("wss://localhost:"+port+"/mqtt", http.Header{"Origin": {url}})
	if err != nil {
		t.Fatalf("MQTT over WebSocket: %v %+v", err, answer)
	}
	if err := ws.WriteMessage(websocket.BinaryMessage, []byte("\x10\x0d\x00\x04MQTT\x04\x02\x00\x3c\x00\x01w")); err != nil {
		t.Fatal(err)
	}
	_ = ws.SetReadDeadline(time.Now().Add(10 * time.Second))
	if _, got, err := ws.ReadMessage(); err != nil || string(got) != "\x20\x02\x00\x00" {
		t.Errorf("CONNACK is %x, %v", got, err)
	}
	time.Sleep(3 * time.Second) // it gives its goroutine back
	_ = ws.SetReadDeadline(time.Now().Add(10 * time.Second))
	if err := ws.WriteMessage(websocket.BinaryMessage, []byte{0xc0, 0}); err != nil {
		t.Fatal(err)
	}
	if _, got, err := ws.ReadMessage(); err != nil || string(got) != "\xd0\x00" {
		t.Errorf("PINGRESP is %x, %v", got, err)
	}
}

// TestADeviceResumesItsSessionOnEveryNode and after a restart, but not with a certificate that was revoked.
func TestADeviceResumesItsSessionOnEveryNode(t *testing.T) {
	testcluster.Simulate(t, testADeviceResumesItsSessionOnEveryNode)
}

func testADeviceResumesItsSessionOnEveryNode(t *testing.T) {
	ca, aws := tlstest.New(t), tlstest.New(t)
	c, ports := sharing(t, ca)
	n := c.Nodes()[0]
	aws.Issue("lamp", 5, "")
	succeeds(t, n, "device", "register", "lamp-1", "--certificate", aws.Path("lamp.pem"))
	succeeds(t, n, "device", "logins", "required", "--force")
	conf := ca.Client("")
	conf.Certificates, conf.ClientSessionCache = aws.Client("lamp").Certificates, tls.NewLRUClientSessionCache(1)
	resumes := func(port string) bool {
		nc, err := connect(port, "lamp-1", conf)
		if err != nil {
			t.Logf("port %s: %v", port, err)
			return false
		}
		defer nc.Close()
		return nc.ConnectionState().DidResume
	}
	testenv.Eventually(t, "the session goes on everywhere", func() bool { return resumes(ports[0]) && resumes(ports[1]) && resumes(ports[2]) })
	last := c.Nodes()[2]
	if err := last.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := last.Start(); err != nil {
		t.Fatal(err)
	}
	if err := last.WaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	if port := listening(t, filepath.Join(filepath.Dir(last.Data), last.ID+".log"), "shared"); !resumes(port) {
		t.Error("the restarted node does not know the session")
	}
	succeeds(t, n, "device", "revoke", "lamp-1", credentials.OfCertificate(conf.Certificates[0].Certificate[0]).Digest.String())
	for _, port := range ports[:2] {
		if nc, err := connect(port, "lamp-1", conf); err == nil {
			t.Error("a ticket gets a revoked certificate in")
			_ = nc.Close()
		}
	}
}
