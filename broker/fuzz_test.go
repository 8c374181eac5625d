package broker

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
)

// script is a net.Conn that plays bytes and ends.
type script struct {
	net.Conn
	mu   sync.Mutex
	data []byte
}

func (s *script) Read(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.data) == 0 {
		return 0, net.ErrClosed
	}
	n := copy(p, s.data)
	if i := bytes.Index(s.data[:n], []byte("\r\n\r\n")); i > 0 { // whoever asks for a WebSocket waits for the answer
		n = i + 4
	}
	s.data = s.data[n:]
	return n, nil
}

func (s *script) Write(p []byte) (int, error)      { return len(p), nil }
func (s *script) Close() error                     { return nil }
func (s *script) SetDeadline(time.Time) error      { return nil }
func (s *script) SetReadDeadline(time.Time) error  { return nil }
func (s *script) SetWriteDeadline(time.Time) error { return nil }
func (s *script) RemoteAddr() net.Addr             { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }

// FuzzPackets plays arbitrary bytes behind a valid CONNECT, and as one: nothing may
// panic, hang, or stay behind.
func FuzzPackets(f *testing.F) {
	c := &client{v: 5}
	f.Add([]byte{0xC0, 0}, byte(5))
	f.Add(c.encode(pub{topic: topic1, payload: "{}", qos: 2, id: 1}), byte(5))
	f.Add(packet(0x82, append(appendString([]byte{0, 1, 0}, "$share/g/a/+"), 1)), byte(5))
	f.Add(packet(0x82, append(appendString([]byte{0, 1}, "#"), 1)), byte(4))
	f.Add(connectPacket(5, "x", connectOptions{}), byte(0))
	f.Add([]byte{0x62, 2, 0, 1, 0x70, 2, 0, 1, 0xE0, 0}, byte(4))
	m := newMemory()
	m.auto = applied
	b := start(f, Config{}, m)
	f.Fuzz(func(t *testing.T, data []byte, version byte) {
		var hello []byte
		if version == 4 || version == 5 {
			hello = connectPacket(version, "fuzz", connectOptions{})
		}
		if !b.track() {
			t.Fatal("broker closed")
		}
		nc := &script{data: append(hello, data...)}
		b.serve(context.Background(), nc, &Endpoint{}, b.halfOpen.enter(nc))
		if n := b.inFlight.Load() + b.unanswered.Load() + b.waitBytes.Load() + b.budget.used.Load() + b.connected.Load(); n != 0 {
			t.Fatalf("left over: %+v, %d unanswered", b.Stats(), b.unanswered.Load())
		}
		m.mu.Lock()
		m.received = nil
		m.mu.Unlock()
	})
}

// FuzzLayers plays arbitrary bytes to endpoints that expect something before MQTT: the header of a load balancer, a TLS
// handshake with names of hosts and protocols, the request for a WebSocket.
func FuzzLayers(f *testing.F) {
	a := newAuthority(f)
	a.Issue("broker", 2, "")
	files := a.server(tlsfiles.ClientAuthOptional)
	shared := tlsfiles.Shared(tlsfiles.Service{Protocols: []string{"mqtt"}, Config: files}, tlsfiles.Service{Protocols: []string{"h2", "http/1.1"}, Config: files})
	proxies := []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
	endpoints := []*Endpoint{
		{ProxyFrom: proxies},
		{WebSocket: &WebSocket{}},
		{WebSocket: &WebSocket{}, ProxyFrom: proxies},
		{WebSocket: &WebSocket{}, TLS: noteSmall(shared), HTTP: func(nc net.Conn) { _ = nc.Close() }},
	}
	hello := connectPacket(4, "fuzz", connectOptions{})
	upgrade := "GET /mqtt HTTP/1.1\r\nHost: x\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: mqtt\r\nOrigin: http://x\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
	behind := "PROXY TCP4 203.0.113.9 192.0.2.1 4711 1883\r\n"
	binary := append([]byte("\r\n\r\n\x00\r\nQUIT\n\x21\x11\x00\x0c"), 203, 0, 113, 9, 192, 0, 2, 1, 1, 2, 3, 4)
	f.Add(append([]byte(behind), hello...), uint8(0))
	f.Add(append(binary, hello...), uint8(0))
	f.Add(append([]byte(upgrade), maskedFrame(0x82, hello)...), uint8(1))
	f.Add([]byte("POST /mqtt HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\nffffffffffffffff\r\n"), uint8(1))
	f.Add(append([]byte(behind+upgrade), maskedFrame(0x82, hello)...), uint8(2))
	for _, protocols := range [][]string{nil, {"mqtt"}, {"h2", "http/1.1"}, {"unknown"}} {
		conf := a.Client("")
		conf.NextProtos = protocols
		f.Add(firstBytes(f, conf), uint8(3))
	}
	b := start(f, Config{}, newMemory())
	f.Fuzz(func(t *testing.T, data []byte, kind uint8) {
		if !b.track() {
			t.Fatal("broker closed")
		}
		nc := &script{data: data}
		b.serve(context.Background(), nc, endpoints[int(kind)%len(endpoints)], b.halfOpen.enter(nc))
		if s := b.Stats(); s.HalfOpen+s.Connections != 0 {
			t.Fatalf("left over: %+v", s)
		}
	})
}
