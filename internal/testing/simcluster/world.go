package simcluster

import (
	"context"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/slowlock"
	"github.com/sluice-iot/sluice/internal/lib/tcp"
	"github.com/sluice-iot/sluice/internal/testing/simnet"
)

// ephemeralPorts begins the range of ports of outgoing connections, as in Linux.
const ephemeralPorts = 32768

// World is one simulated machine for everything in a process: nodes, commands, clients and the servers of a test. All
// addresses are on loopback.
type World struct {
	net *simnet.Net
	// frozen is held while a goroutine waits for all others to block.
	frozen slowlock.Mutex

	mu       sync.Mutex
	listened map[string]bool
	assigned int // ports
}

// NewWorld replaces the network of the process, for package tcp and http.DefaultTransport. It must be called in a bubble of
// testing/synctest that lasts as long as the process.
func NewWorld(seed uint64) *World {
	w := &World{net: simnet.New(rand.New(rand.NewPCG(seed, 18))), listened: map[string]bool{}}
	w.net.Delay(100*time.Microsecond, time.Millisecond)
	tcp.Replace(w)
	http.DefaultTransport.(*http.Transport).DialContext = tcp.DialContext(nil)
	return w
}

// resolve accepts the names of loopback.
func resolve(addr string) (netip.AddrPort, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return netip.AddrPort{}, err
	}
	if host == "" || host == "localhost" || host == "0.0.0.0" {
		host = "127.0.0.1"
	}
	return netip.ParseAddrPort(net.JoinHostPort(host, port))
}

func (w *World) assignPort() netip.AddrPort {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.assigned++
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), uint16(ephemeralPorts+w.assigned%ephemeralPorts))
}

// Dial implements tcp.Network.
func (w *World) Dial(ctx context.Context, addr string) (net.Conn, error) {
	to, err := resolve(addr)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: &net.DNSError{Err: "no such host", Name: addr, IsNotFound: true}}
	}
	nc, err := w.net.Dial("127.0.0.1")(ctx, to.String())
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: net.TCPAddrFromAddrPort(to), Err: err}
	}
	return &socket{inspectable: nc.(inspectable), local: w.assignPort(), remote: to}, nil
}

// Listen implements tcp.Network.
func (w *World) Listen(addr string) (net.Listener, error) {
	at, err := resolve(addr)
	if err != nil {
		return nil, err
	}
	if at.Port() == 0 {
		// A library with a dialer of its own would use the real port, so no other process may have it.
		free, err := devcluster.FreePorts(1)
		if err != nil {
			return nil, err
		}
		at = netip.AddrPortFrom(at.Addr(), uint16(free))
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.listened[at.String()] {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Addr: net.TCPAddrFromAddrPort(at), Err: syscall.EADDRINUSE}
	}
	w.listened[at.String()] = true
	return &port{Listener: w.net.Listen(at.String()), world: w, addr: at}, nil
}

// port is a listener with a TCP address.
type port struct {
	net.Listener
	world  *World
	addr   netip.AddrPort
	owner  *process // may be nil
	closed sync.Once
}

func (p *port) Addr() net.Addr { return net.TCPAddrFromAddrPort(p.addr) }

func (p *port) Accept() (net.Conn, error) {
	nc, err := p.Listener.Accept()
	if err != nil {
		return nil, err
	}
	s := &socket{inspectable: nc.(inspectable), local: p.addr, remote: p.world.assignPort()}
	if p.owner != nil {
		s.owner = p.owner
		p.owner.own(s)
	}
	return s, nil
}

func (p *port) Close() error {
	p.closed.Do(func() {
		p.world.mu.Lock()
		defer p.world.mu.Unlock()
		delete(p.world.listened, p.addr.String())
	})
	return p.Listener.Close()
}

// inspectable is a connection of package simnet.
type inspectable interface {
	net.Conn
	PeerClosed() bool
	InputAge() time.Duration
}

// socket is a connection with TCP addresses.
type socket struct {
	inspectable
	local, remote netip.AddrPort
	owner         *process // may be nil
}

func (s *socket) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(s.local) }
func (s *socket) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(s.remote) }

func (s *socket) Close() error {
	if s.owner != nil {
		s.owner.disown(s)
	}
	return s.inspectable.Close()
}
