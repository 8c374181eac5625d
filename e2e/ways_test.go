package e2e

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	proxyproto "github.com/pires/go-proxyproto"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

// balancer passes connections on to a port as a load balancer does that leaves TLS to the node. It has the address 127.0.0.2,
// and its clients 203.0.113.7.
func balancer(t *testing.T, port string) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	from := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			node, err := from.Dial("tcp", "127.0.0.1:"+port)
			if err != nil {
				_ = client.Close()
				continue
			}
			_, _ = proxyproto.HeaderProxyFromAddrs(2, &net.TCPAddr{IP: net.IPv4(203, 0, 113, 7), Port: 50123}, node.RemoteAddr()).WriteTo(node)
			for _, way := range [][2]net.Conn{{client, node}, {node, client}} {
				go func() {
					_, _ = io.Copy(way[0], way[1])
					_ = way[0].Close()
				}()
			}
		}
	}()
	_, own, _ := net.SplitHostPort(l.Addr().String())
	return own
}

// pahoLogin is a device that logs in with Paho's client for Python.
type pahoLogin struct {
	Transport string `json:"transport"`
	Port      int    `json:"port"`
	Version   int    `json:"version"`
	Client    string `json:"client"`
	User      string `json:"user,omitempty"`
	Password  string `json:"password,omitempty"`
	Topic     string `json:"topic"`
	CA        string `json:"ca,omitempty"`
	Cert      string `json:"cert,omitempty"`
	Key       string `json:"key,omitempty"`
}

// TestDevicesLogInOverEveryTransport with certificates, tokens, passwords and JWT, in both versions of MQTT: directly, over
// WebSocket, and behind a load balancer.
func TestDevicesLogInOverEveryTransport(t *testing.T) {
	t.Parallel()
	const python = "/usr/bin/python3" // Debian's, which has Debian's packages
	if exec.Command(python, "-c", "import paho.mqtt.client").Run() != nil {
		testenv.Missing(t, "python3-paho-mqtt is not installed: make test-deps installs it")
	}
	ca, aws := tlstest.New(t), tlstest.New(t)
	c, ports := secured(t, ca, "SLUICE_MQTT_WEBSOCKET_LISTEN=127.0.0.1:0", "SLUICE_MQTT_WEBSOCKET_TLS_LISTEN=127.0.0.1:0", "SLUICE_MQTT_PROXY_FROM=127.0.0.2/32")
	n := c.Nodes()[0]
	at := func(node int, kind string) string {
		return listening(t, filepath.Join(filepath.Dir(n.Data), c.Nodes()[node].ID+".log"), kind+`\b`)
	}

	aws.Issue("AWS IoT Certificate", 2, "")
	succeeds(t, n, "device", "register", "lamp", "--certificate", aws.Path("AWS IoT Certificate.pem"))
	var made v1.Registered
	if err := json.Unmarshal([]byte(succeeds(t, n, "device", "register", "pump", "--token", "--json")), &made); err != nil {
		t.Fatal(err)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, text := range map[string][]byte{"key.pem": pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}), "password": []byte("hunter2\n")} {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	succeeds(t, n, "device", "register", "drill", "--public-key", filepath.Join(dir, "key.pem"))
	succeeds(t, n, "device", "register", "fan", "--password-file", filepath.Join(dir, "password"))
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil)
	if err != nil {
		t.Fatal(err)
	}
	token, err := jwt.Signed(signer).Claims(map[string]any{"exp": time.Now().Add(time.Hour).Unix()}).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	wantCredentials(t, n, ca, ports)

	type device struct {
		name, user, password string
		certificate, good    bool
	}
	devices := []device{
		{"lamp", "?SDK=IoTDeviceSDK/JS&Platform=Unix", "", true, true},
		{"pump", "any", made.Token, false, true}, // Paho sends no password without a user name
		{"drill", "drill", token, false, true},
		{"fan", "fan", "hunter2", false, true},
		{"lamp", "any", made.Token, false, false},
		{"fan", "fan", "guess", false, false},
	}
	var cases []pahoLogin
	var what []string
	for j, way := range []struct {
		name, transport, port string
		tls                   bool
	}{{"TLS", "tcp", ports[1], true}, {"a load balancer", "tcp", balancer(t, ports[2]), true}, {"WebSocket", "websockets", at(1, "ws"), false}, {"WebSocket over TLS", "websockets", at(2, "wss"), true}} {
		port, err := strconv.Atoi(way.port)
		if err != nil {
			t.Fatal(err)
		}
		for i, d := range devices {
			if d.certificate && !way.tls {
				continue
			}
			x := pahoLogin{Transport: way.transport, Port: port, Version: 4 + (i+j)%2, Client: d.name, User: d.user, Password: d.password, Topic: "devices/" + d.name + "/telemetry"}
			if way.tls {
				x.CA = ca.Path("ca.pem")
			}
			if d.certificate {
				x.Cert, x.Key = aws.Path("AWS IoT Certificate.pem"), aws.Path("AWS IoT Certificate.key")
			}
			cases = append(cases, x)
			what = append(what, map[bool]string{true: "published", false: "refused"}[d.good])
		}
	}
	input, err := json.Marshal(cases)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), python, "pahologins.py")
	cmd.Dir, cmd.Stdin = "testdata/clients", bytes.NewReader(input)
	out, err := cmd.CombinedOutput()
	got := strings.Split(strings.TrimSpace(string(out)), "\n")
	if err != nil || len(got) != len(cases) {
		t.Fatalf("%v\n%s", err, out)
	}
	for i := range cases {
		if got[i] != what[i] {
			t.Errorf("%+v: %s, want %s", cases[i], got[i], what[i])
		}
	}
	for _, d := range devices { // AWS has this for devices without MQTT
		if d.name == "lamp" {
			continue // see TestDevicesPublishOverHTTPSWithTheirCertificates
		}
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+c.Nodes()[1].HTTP+"/topics/"+url.PathEscape("devices/"+d.name+"/telemetry")+"?qos=1", strings.NewReader(`{"sensors":{"t":1}}`))
		if err != nil {
			t.Fatal(err)
		}
		r.SetBasicAuth(d.user, d.password)
		res, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		if _ = res.Body.Close(); (res.StatusCode == http.StatusOK) != d.good {
			t.Errorf("POST as %s with %.10s: %s", d.name, d.password, res.Status)
		}
	}
	wants(t, "who was refused behind the load balancer", succeeds(t, n, "clients", "refusals", "fan"), "203.0.113.7")
}
