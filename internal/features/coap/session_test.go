package coap

import (
	"bytes"
	"fmt"
	"net"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/pion/dtls/v3"
	"github.com/plgd-dev/go-coap/v3/message/codes"
)

// nat is a client's socket whose address can change, and which can lose power.
type nat struct {
	net.PacketConn
	mu      sync.Mutex
	outside net.PacketConn // nil: no power
	sent    [][]byte
}

func (n *nat) WriteTo(b []byte, to net.Addr) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.outside == nil {
		return len(b), nil
	}
	n.sent = append(n.sent, bytes.Clone(b))
	return n.outside.WriteTo(b, to)
}

func (n *nat) rebind(outside net.PacketConn) (sent [][]byte) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.outside = outside; outside != nil {
		go func() {
			b := make([]byte, 2048)
			for {
				size, _, err := outside.ReadFrom(b)
				if err != nil {
					return
				}
				_, _ = outside.WriteTo(b[:size], n.LocalAddr())
			}
		}()
	}
	return n.sent
}

func listen(t testing.TB, address string) net.PacketConn {
	t.Helper()
	c, err := new(net.ListenConfig).ListenPacket(t.Context(), "udp", address)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func newSessionTable(t testing.TB) *sessions {
	s, _ := newServer(t)
	sock := &socket{listen(t, "127.0.0.1:0").(*net.UDPConn)}
	table := newSessions(s, sock)
	table.awake.Store(crowdedFrom) // sessions park quickly
	s.sockets = append(s.sockets, sock)
	s.running.Go(func() { sock.read(table.receive) })
	return table
}

func (t *sessions) awaitParked(tb testing.TB) {
	for deadline := time.Now().Add(time.Minute); t.awake.Load() > crowdedFrom; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			tb.Fatal("sessions do not park")
		}
	}
}

func dial(t testing.TB, table *sessions, from string, options ...dtls.ClientOption) (*dtls.Conn, *nat) {
	t.Helper()
	socket := listen(t, from)
	n := &nat{PacketConn: socket, outside: socket}
	conn, err := dtls.ClientWithOptions(n, table.socket.conn.LocalAddr(), append([]dtls.ClientOption{dtls.WithPSK(func([]byte) ([]byte, error) { return testKey, nil }),
		dtls.WithPSKIdentityHint([]byte("d")), dtls.WithCipherSuites(dtls.TLS_PSK_WITH_AES_128_CCM_8)}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	if got := roundTrip(t, conn, build(codes.POST, 1, telemetryPath, "{}")); got.Code != codes.Changed {
		t.Fatal(got)
	}
	return conn, n
}

func TestSessionSurvivesSleepAndNewAddresses(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("requires 127.0.0.2")
	}
	table := newSessionTable(t)
	conn, n := dial(t, table, "127.0.0.1:0", dtls.WithConnectionIDGenerator(dtls.OnlySendCIDGenerator()))
	defer conn.Close()
	for i, c := range []struct {
		address string
		block   int
	}{{"127.0.0.1:0", 1024}, {"127.0.0.2:0", 32}, {"127.0.0.1:0", 1024}} {
		table.awaitParked(t)
		table.responses.DeleteFunc(func(cached) bool { return true })
		outside := listen(t, c.address)
		for _, old := range n.rebind(outside)[2:] { // delayed duplicates and damaged copies
			_, _ = n.PacketConn.WriteTo(old, table.socket.conn.LocalAddr())
			_, _ = n.PacketConn.WriteTo(append(bytes.Clone(old[:len(old)-1]), ^old[len(old)-1]), table.socket.conn.LocalAddr())
			_, _ = n.PacketConn.WriteTo(old[:len(old)-1], table.socket.conn.LocalAddr())
		}
		if got := roundTrip(t, conn, build(codes.GET, 2+i, "devices/d/commands", "")); int(got.MessageID) != 2+i || len(got.Payload) != c.block {
			t.Errorf("from %s: reply %d has %d bytes, want %d", c.address, got.MessageID, len(got.Payload), c.block)
		}
		_ = outside.Close()
	}
}

func TestDeviceRestartsOnTheSamePort(t *testing.T) {
	table, from := newSessionTable(t), "127.0.0.1:0"
	for range 3 {
		conn, n := dial(t, table, from)
		table.awaitParked(t)
		if got := roundTrip(t, conn, build(codes.POST, 2, telemetryPath, "{}")); got.Code != codes.Changed {
			t.Fatal(got)
		}
		from = n.LocalAddr().String()
		n.rebind(nil)
		_ = conn.Close()
	}
}

func TestRestartingDeviceDoesNotDisplaceSleepingOnes(t *testing.T) {
	table := newSessionTable(t)
	for range credentialSessionsMax + 20 {
		conn, n := dial(t, table, "127.0.0.1:0")
		n.rebind(nil)
		_ = conn.Close()
	}
	if got := table.established.Weight(); got > credentialSessionsMax {
		t.Errorf("one device has %d sessions", got)
	}
}

func TestUnansweredHelloIsNotAmplified(t *testing.T) {
	t.Parallel()
	table, other := newSessionTable(t), listen(t, "127.0.0.1:0")
	defer other.Close()
	conn, n := dial(t, table, "127.0.0.1:0")
	defer conn.Close()
	hello, received := n.rebind(nil)[0], 0
	_, _ = other.WriteTo(hello, table.socket.conn.LocalAddr())
	for wait := time.Minute; ; wait = 3 * flightInterval / 2 {
		_ = other.SetDeadline(time.Now().Add(wait))
		size, _, err := other.ReadFrom(make([]byte, 2048))
		if received += size; err != nil {
			break
		}
	}
	if received == 0 || received > 60 {
		t.Errorf("%d bytes in reply to %d, want one cookie", received, len(hello))
	}
}

// BenchmarkIdleSession reports the heap of a sleeping device, including its cached response.
func BenchmarkIdleSession(b *testing.B) {
	table := newSessionTable(b)
	for i := 0; b.Loop(); i++ {
		conn, n := dial(b, table, "127.0.0.1:0", dtls.WithPSKIdentityHint(fmt.Append(nil, i)))
		n.rebind(nil)
		_ = conn.Close()
	}
	table.awaitParked(b)
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&stats)
	b.ReportMetric(float64(stats.HeapAlloc)/float64(table.established.Weight()), "B/session")
}

func TestEveryReplyGoesToTheNewAddress(t *testing.T) {
	table := newSessionTable(t)
	table.awake.Store(0)
	conn, n := dial(t, table, "127.0.0.1:0", dtls.WithConnectionIDGenerator(dtls.OnlySendCIDGenerator()))
	defer conn.Close()
	for id := 2; id < 2000; id++ {
		outside := listen(t, "127.0.0.1:0")
		n.rebind(outside)
		if got := roundTrip(t, conn, build(codes.POST, id, telemetryPath, "{}")); int(got.MessageID) != id {
			t.Fatalf("got reply %d, want %d", got.MessageID, id)
		}
		_ = outside.Close()
	}
}

func TestLargeReplyDoesNotFollowAClientToAnUnverifiedAddress(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("requires 127.0.0.2")
	}
	table := newSessionTable(t)
	conn, n := dial(t, table, "127.0.0.1:0", dtls.WithConnectionIDGenerator(dtls.OnlySendCIDGenerator()))
	defer conn.Close()
	outside := listen(t, "127.0.0.2:0")
	defer outside.Close()
	request := build(codes.GET, 2, "devices/d/commands", "")
	func() {
		gate := &table.backend.(*recorder).commandGate
		gate.Lock()
		defer gate.Unlock()
		_, _ = conn.Write(request)
		roundTrip(t, conn, build(codes.POST, 3, telemetryPath, "{}"))
		n.rebind(outside)
		roundTrip(t, conn, build(codes.POST, 4, telemetryPath, "{}"))
	}()
	table.awaitParked(t)
	if got := roundTrip(t, conn, request); got.MessageID != 2 || len(got.Payload) != 32 {
		t.Errorf("reply %d has %d bytes, want reply 2 with 32", got.MessageID, len(got.Payload))
	}
}
