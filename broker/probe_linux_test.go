package broker

import (
	"crypto/tls"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
)

// TestOnlyClientsWithoutKeepAliveAreProbed: what an idle client costs must not grow with the clients beyond
// what they ask for.
func TestOnlyClientsWithoutKeepAliveAreProbed(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	a.Issue("broker", 2, "")
	b := start(t, Config{Endpoints: []Endpoint{{Listen: "127.0.0.1:0", TLS: a.server(tlsfiles.ClientAuthNone)}}}, newMemory())
	dial(t, b, 4, "asks", connectOptions{keepAlive: 60})
	dial(t, b, 4, "silent", connectOptions{})
	mustHello(t, tls.Client(dialTCP(t, b.Addrs()[1]), a.Client("")), "over TLS, silent")
	want := map[string]bool{"asks": false, "silent": true, "over TLS, silent": true}
	for _, c := range b.all() {
		nc, ok := c.Conn.(*net.TCPConn)
		if !ok {
			nc = lowest(c.Conn).TCPConn
		}
		if got := keepAliveOf(t, nc); got != want[c.client] {
			t.Errorf("client %q: probed %v, want %v", c.client, got, want[c.client])
		}
		delete(want, c.client)
	}
	if len(want) > 0 {
		t.Errorf("not connected: %v", want)
	}
}

type meteredRights struct{ everything }

func (meteredRights) Heard()         {}
func (meteredRights) Refused(string) {}

func TestProbesOfTheListenerAreTurnedOff(t *testing.T) {
	t.Parallel()
	b := start(t, Config{TCPKeepAlive: 5 * time.Minute}, newMemory())
	for keepAlive, rights := range map[time.Duration]Rights{time.Minute: everything{}, time.Hour: meteredRights{}} {
		nc, err := net.Dial("tcp", b.Addrs()[0].String()) // with the same default as net.Listen
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		c := &conn{Conn: nc, b: b, negotiated: negotiated{keepAlive: keepAlive}, login: login{rights: rights}}
		if c.probe(); keepAliveOf(t, nc.(*net.TCPConn)) {
			t.Errorf("a client with %T and a keep-alive of %v is probed", rights, keepAlive)
		}
	}
}

func TestLongKeepAliveIsProbedBeforeALoadBalancerForgetsIt(t *testing.T) {
	t.Parallel()
	b := start(t, Config{TCPKeepAlive: 5 * time.Minute}, newMemory())
	dial(t, b, 4, "short", connectOptions{keepAlive: 300})
	dial(t, b, 4, "long", connectOptions{keepAlive: 1200})
	if len(b.all()) != 2 {
		t.Fatalf("%d connections", len(b.all()))
	}
	for _, c := range b.all() {
		nc, ok := c.Conn.(*net.TCPConn)
		if !ok {
			nc = lowest(c.Conn).TCPConn
		}
		if got := keepAliveOf(t, nc); got != (c.client == "long") {
			t.Errorf("client %q: probed %v", c.client, got)
		} else if got {
			raw, _ := nc.SyscallConn()
			raw.Control(func(fd uintptr) {
				option := func(name int) int { n, _ := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, name); return n }
				if idle, interval, count := option(unix.TCP_KEEPIDLE), option(unix.TCP_KEEPINTVL), option(unix.TCP_KEEPCNT); idle != 300 || interval >= 350 || idle+interval*count < 1800 {
					t.Errorf("a probe after %d s, then %d every %d s: want gaps below 350 s, and no end before the MQTT keep-alive's", idle, count, interval)
				}
			})
		}
	}
}

func keepAliveOf(t *testing.T, nc *net.TCPConn) bool {
	t.Helper()
	raw, err := nc.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	on := 0
	var cerr error
	if err := raw.Control(func(fd uintptr) { on, cerr = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_KEEPALIVE) }); err != nil || cerr != nil {
		t.Fatal(err, cerr)
	}
	return on != 0
}
