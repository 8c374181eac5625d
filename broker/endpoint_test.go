package broker

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	"github.com/mochi-mqtt/server/v2/packets"
	proxyproto "github.com/pires/go-proxyproto"

	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

// authority signs the certificates of a test's broker and clients.
type authority struct {
	*tlstest.Authority
	t testing.TB
}

func newAuthority(t testing.TB) authority { return authority{tlstest.New(t), t} }

func (a authority) server(auth tlsfiles.ClientAuth) *tls.Config {
	a.t.Helper()
	f := tlsfiles.Files{Cert: a.Path("broker.pem"), Key: a.Path("broker.key"), ClientCA: a.Path("ca.pem"), ClientAuth: auth}
	cfg, err := f.Config(slog.New(slog.DiscardHandler))
	if err != nil {
		a.t.Fatal(err)
	}
	return cfg
}

// hello runs CONNECT over a connection that is open already.
func hello(t testing.TB, nc net.Conn, id string) (*client, packets.Packet, error) {
	t.Helper()
	t.Cleanup(func() { nc.Close() })
	c := &client{Conn: nc, t: t, r: bufio.NewReader(nc), v: 5}
	if _, err := nc.Write(connectPacket(5, id, connectOptions{})); err != nil {
		return c, packets.Packet{}, err
	}
	ack, err := c.tryRead(10 * time.Second)
	return c, ack, err
}

func mustHello(t testing.TB, nc net.Conn, id string) *client {
	t.Helper()
	c, ack, err := hello(t, nc, id)
	if err != nil || ack.FixedHeader.Type != packets.Connack || ack.ReasonCode != 0 {
		t.Fatalf("CONNECT of %q: got %s, %v", id, describe(ack), err)
	}
	return c
}

func dialTCP(t testing.TB, addr net.Addr) net.Conn {
	t.Helper()
	nc, err := net.Dial("tcp", addr.String())
	if err != nil {
		t.Fatal(err)
	}
	return nc
}

func TestTLSEndpointAcknowledgesAndTakesTheIdentityFromTheCertificate(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	a.Issue("broker", 2, "")
	a.Issue("meter-7", 3, "urn:device:meter-7")
	m := newMemory()
	m.auto = applied
	for name, want := range map[CertificateName]string{NameCommon: "meter-7", NameDNS: "meter-7", NameURI: "urn:device:meter-7"} {
		who := make(identities, 4)
		b := start(t, Config{Endpoints: []Endpoint{{Listen: "127.0.0.1:0", TLS: a.server(tlsfiles.ClientAuthOptional)}},
			Authenticator: who.of(CertificateIdentity{Name: name})}, m)
		c := mustHello(t, tls.Client(dialTCP(t, b.Addrs()[1]), a.Client("meter-7")), "meter-7")
		if got := <-who; got.Name != want {
			t.Errorf("identity by %s: got %q, want %q", name, got.Name, want)
		}
		c.publish(pub{topic: topic1, payload: "{}", qos: 1, id: 9})
		c.expect(packets.Puback, 9)

		// The session is bound to the identity: nobody without the certificate takes it over.
		if _, ack, err := hello(t, dialTCP(t, b.Addrs()[0]), "meter-7"); err != nil || ack.ReasonCode != packets.ErrNotAuthorized.Code {
			t.Errorf("take-over by a nameless client: got %s, %v, want not authorised", describe(ack), err)
		}
		c.ping()
	}
}

// identities notes what an Authenticator answered.
type identities chan Identity

func (i identities) of(a Authenticator) Authenticator { return recorder{a, i} }

type recorder struct {
	Authenticator
	seen identities
}

func (r recorder) Authenticate(ctx context.Context, c Credentials) (Identity, error) {
	id, err := r.Authenticator.Authenticate(ctx, c)
	select {
	case r.seen <- id:
	default:
	}
	return id, err
}

// addresses notes where clients came from.
type addresses chan net.Addr

func (a addresses) Authenticate(_ context.Context, c Credentials) (Identity, error) {
	select {
	case a <- c.Remote:
	default:
	}
	return Identity{}, nil
}

func TestTLSEndpointRefusesWhoShowsNoCertificateOrAForeignOne(t *testing.T) {
	t.Parallel()
	a, other := newAuthority(t), newAuthority(t)
	a.Issue("broker", 2, "")
	other.Issue("intruder", 2, "")
	b := start(t, Config{Endpoints: []Endpoint{{Listen: "127.0.0.1:0", TLS: a.server(tlsfiles.ClientAuthRequired)}}}, newMemory())
	foreign := a.Client("")
	foreign.Certificates = other.Client("intruder").Certificates
	for name, cfg := range map[string]*tls.Config{"no certificate": a.Client(""), "foreign authority": foreign} {
		if _, ack, err := hello(t, tls.Client(dialTCP(t, b.Addrs()[1]), cfg), "x"); err == nil {
			t.Errorf("%s: got %s, want the handshake refused", name, describe(ack))
		}
	}
	// Plain MQTT on a TLS port is no handshake either.
	if _, ack, err := hello(t, dialTCP(t, b.Addrs()[1]), "x"); err == nil && ack.FixedHeader.Type == packets.Connack {
		t.Errorf("plain MQTT on the TLS endpoint: got %s", describe(ack))
	}
	eventually(t, "all are turned away", func() bool { return b.Stats().HalfOpen == 0 })
}

func TestMosquittoPublishesOverTLSWithAClientCertificate(t *testing.T) {
	t.Parallel()
	testenv.Extended(t)
	bin, err := exec.LookPath("mosquitto_pub")
	if err != nil {
		testenv.Missing(t, "mosquitto_pub is not installed: run make test-deps")
	}
	a := newAuthority(t)
	a.Issue("broker", 2, "")
	a.Issue("d1", 3, "")
	m := newMemory()
	m.auto = applied
	b := start(t, Config{Endpoints: []Endpoint{{Listen: "127.0.0.1:0", TLS: a.server(tlsfiles.ClientAuthRequired)}}}, m)
	_, port, _ := net.SplitHostPort(b.Addrs()[1].String())
	out, err := exec.Command(bin, "-h", "127.0.0.1", "-p", port, "--cafile", a.Path("ca.pem"), "--cert", a.Path("d1.pem"), "--key", a.Path("d1.key"),
		"-q", "1", "-V", "5", "-t", topic1, "-m", "{}").CombinedOutput()
	if err != nil || m.count() != 1 {
		t.Fatalf("mosquitto_pub over TLS: %v, %s; %d publishes arrived", err, out, m.count())
	}
}

func dialWebSocket(t testing.TB, scheme string, addr net.Addr, path string, cfg *tls.Config, header http.Header) (net.Conn, int, error) {
	t.Helper()
	d := websocket.Dialer{Subprotocols: []string{"mqtt"}, TLSClientConfig: cfg, HandshakeTimeout: 10 * time.Second}
	ws, resp, err := d.Dial(scheme+"://"+addr.String()+path, header)
	status := 0
	if resp != nil {
		status = resp.StatusCode
	}
	if err != nil {
		return nil, status, err
	}
	if ws.Subprotocol() != "mqtt" {
		t.Errorf("subprotocol %q, want mqtt", ws.Subprotocol())
	}
	return &webSocketClient{Conn: ws.NetConn(), ws: ws}, status, nil
}

// webSocketClient is a stream of bytes in binary messages, by a library that is not
// the broker's.
type webSocketClient struct {
	net.Conn
	ws      *websocket.Conn
	message io.Reader
}

func (c *webSocketClient) Read(p []byte) (int, error) {
	for {
		if c.message == nil {
			_, r, err := c.ws.NextReader()
			if err != nil {
				return 0, err
			}
			c.message = r
		}
		n, err := c.message.Read(p)
		if err == io.EOF {
			c.message, err = nil, nil
		}
		if n > 0 || err != nil {
			return n, err
		}
	}
}

func (c *webSocketClient) Write(p []byte) (int, error) {
	return len(p), c.ws.WriteMessage(websocket.BinaryMessage, p)
}

func TestWebSocketEndpointsCarryMQTT(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	a.Issue("broker", 2, "")
	m := newMemory()
	m.auto = applied
	b := start(t, Config{Endpoints: []Endpoint{
		{Listen: "127.0.0.1:0", WebSocket: &WebSocket{}},
		{Listen: "127.0.0.1:0", WebSocket: &WebSocket{}, TLS: a.server(tlsfiles.ClientAuthNone)},
	}}, m)
	for i, scheme := range []string{"ws", "wss"} {
		nc, _, err := dialWebSocket(t, scheme, b.Addrs()[1+i], "/mqtt", a.Client(""), nil)
		if err != nil {
			t.Fatalf("%s: %v", scheme, err)
		}
		c := mustHello(t, nc, scheme)
		// Packets that begin and end anywhere in messages.
		stream := append(c.encode(pub{topic: topic1, payload: "{}", qos: 1, id: 1}), c.encode(pub{topic: topic1, payload: strings.Repeat("x", 3000), qos: 1, id: 2})...)
		for len(stream) > 0 {
			n := min(len(stream), 700)
			c.send(stream[:n])
			stream = stream[n:]
		}
		c.expect(packets.Puback, 1)
		c.expect(packets.Puback, 2)
		c.ping()
		b.all()[0].fail(packets.ErrAdministrativeAction)
		c.closed(packets.ErrAdministrativeAction.Code) // the reason arrives, then the end
		_ = nc.Close()                                 // until then the broker keeps the socket, and the next pass could end the wrong connection
		eventually(t, "the connection is gone", func() bool { return len(b.all()) == 0 })
	}
	if m.count() != 4 {
		t.Errorf("%d publishes arrived, want 4", m.count())
	}
}

func TestWebSocketUpgradeRefusesWhatIsNone(t *testing.T) {
	t.Parallel()
	b := start(t, Config{Endpoints: []Endpoint{
		{Listen: "127.0.0.1:0", WebSocket: &WebSocket{}},
		{Listen: "127.0.0.1:0", WebSocket: &WebSocket{Origins: []string{"https://console.example.net"}}},
	}}, newMemory())
	same, listed := b.Addrs()[1], b.Addrs()[2]
	origin := func(o string) http.Header { return http.Header{"Origin": {o}} }
	for _, c := range []struct {
		name   string
		addr   net.Addr
		path   string
		header http.Header
		want   int
	}{
		{"unknown path", same, "/other", nil, http.StatusNotFound},
		{"foreign page", same, "/mqtt", origin("https://evil.example.net"), http.StatusForbidden},
		{"page of the same host", same, "/mqtt", origin("http://" + same.String()), http.StatusSwitchingProtocols},
		{"listed page", listed, "/mqtt", origin("https://console.example.net"), http.StatusSwitchingProtocols},
		{"page that is not listed", listed, "/mqtt", origin("http://" + listed.String()), http.StatusForbidden},
	} {
		nc, status, err := dialWebSocket(t, "ws", c.addr, c.path, nil, c.header)
		if status != c.want {
			t.Errorf("%s: status %d (%v), want %d", c.name, status, err, c.want)
		}
		if err == nil {
			nc.Close()
		}
	}
	for offered, want := range map[string]string{"mqttv3.1": "mqttv3.1", "mqtt-v5, mqtt": "mqtt", "chat, MQTTv3.1.1": "MQTTv3.1.1"} {
		d := websocket.Dialer{Subprotocols: strings.Split(offered, ", ")}
		ws, _, err := d.Dial("ws://"+same.String()+"/mqtt", nil)
		if err != nil {
			t.Errorf("subprotocols %q: %v", offered, err)
			continue
		}
		if got := ws.Subprotocol(); got != want {
			t.Errorf("subprotocols %q: answered with %q, want %q", offered, got, want)
		}
		ws.Close()
	}
	for name, request := range map[string]string{
		"no upgrade":     "GET /mqtt HTTP/1.1\r\nHost: x\r\n\r\n",
		"no subprotocol": "GET /mqtt HTTP/1.1\r\nHost: x\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n",
	} {
		nc := dialTCP(t, same)
		if _, err := nc.Write([]byte(request)); err != nil {
			t.Fatal(err)
		}
		resp, err := http.ReadResponse(bufio.NewReader(nc), nil)
		if err != nil || resp.StatusCode != http.StatusBadRequest {
			t.Errorf("%s: got %v, %v, want 400", name, resp, err)
		}
		nc.Close()
	}
	// A request that never ends costs a bounded buffer and is closed.
	nc := dialTCP(t, same)
	defer nc.Close()
	flood := []byte("GET /mqtt HTTP/1.1\r\nX: " + strings.Repeat("a", 2*upgradeBytesMax))
	_, _ = nc.Write(flood) // the broker may close in the middle
	if err := nc.SetReadDeadline(time.Now().Add(10 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if _, err := nc.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("endless request: got %v, want the connection closed", err)
	}
}

func TestProxyProtocolNamesTheClientOnlyFromTrustedBalancers(t *testing.T) {
	t.Parallel()
	from := make(chan net.Addr, 1)
	cfg := Config{Authenticator: addresses(from), ConnectTimeout: 2 * time.Second, Endpoints: []Endpoint{
		{Listen: "127.0.0.1:0", ProxyFrom: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}},
		{Listen: "127.0.0.1:0", ProxyFrom: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}},
	}}
	b := start(t, cfg, newMemory())
	trusting, strange := b.Addrs()[1], b.Addrs()[2]
	client := &net.TCPAddr{IP: net.IPv4(203, 0, 113, 9), Port: 4711}
	header := func(version byte) []byte {
		h := proxyproto.HeaderProxyFromAddrs(version, client, &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 1883})
		p, err := h.Format()
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	send := func(addr net.Addr, p []byte) net.Conn {
		nc := dialTCP(t, addr)
		if _, err := nc.Write(p); err != nil {
			t.Fatal(err)
		}
		return nc
	}
	for _, version := range []byte{2, 1} { // nginx's stream module sends version 1
		mustHello(t, send(trusting, header(version)), "behind").ping()
		if got := <-from; got.String() != client.String() {
			t.Errorf("version %d: client's address is %v, want %v", version, got, client)
		}
	}
	for name, nc := range map[string]net.Conn{
		"version 1 without an end":   send(trusting, []byte("PROXY TCP4 "+strings.Repeat("1", 200))),
		"version 1 of nobody":        send(trusting, []byte("PROXY TCP4 x y 1 2\r\n")),
		"no header":                  send(trusting, nil),
		"header from somebody else":  send(strange, header(2)),
		"header cut in the middle":   send(trusting, header(2)[:20]),
		"header of impossible bytes": send(trusting, append([]byte("\r\n\r\n\x00\r\nQUIT\n"), 0x21, 0x11, 0xff, 0xff)),
	} {
		if _, ack, err := hello(t, nc, "x"); err == nil {
			t.Errorf("%s: got %s, want the connection refused", name, describe(ack))
		}
	}
	mustHello(t, dialTCP(t, strange), "direct").ping() // not behind a balancer: plain MQTT
}

func TestSilentClientsOfEveryEndpointAreCutOffAtTheDeadline(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	a.Issue("broker", 2, "")
	b := start(t, Config{ConnectTimeout: 300 * time.Millisecond, Endpoints: layersOf(a)}, newMemory())
	for _, addr := range b.Addrs() {
		nc := dialTCP(t, addr)
		if err := nc.SetReadDeadline(time.Now().Add(20 * time.Second)); err != nil {
			t.Fatal(err)
		}
		if _, err := nc.Read(make([]byte, 64)); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s: still open long after the connect timeout", addr)
		}
		nc.Close()
	}
	eventually(t, "no half-open connection is left", func() bool { return b.Stats().HalfOpen == 0 })
}
