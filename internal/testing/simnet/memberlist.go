package simnet

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// Memberlist is the transport of memberlist on a Net. It owns two goroutines until Shutdown.
type Memberlist struct {
	send    func(to string, data []byte)
	dial    func(ctx context.Context, to string) (net.Conn, error)
	l       net.Listener
	packets chan *memberlist.Packet
	streams chan net.Conn
	done    chan struct{}
	once    sync.Once
	wg      sync.WaitGroup
}

// Memberlist receives at an IP address and port. What goes out takes send and dial, which are Send and Dial with
// whatever the caller wants to count or cut.
func (n *Net) Memberlist(addr string, send func(to string, data []byte), dial func(ctx context.Context, to string) (net.Conn, error)) *Memberlist {
	m := &Memberlist{
		send: send, dial: dial, l: n.Listen(addr),
		packets: make(chan *memberlist.Packet), streams: make(chan net.Conn), done: make(chan struct{}),
	}
	arrived := n.Packets(addr)
	m.wg.Go(func() { m.receive(arrived) })
	m.wg.Go(m.accept)
	return m
}

func (m *Memberlist) receive(arrived <-chan Packet) {
	for {
		select {
		case <-m.done:
			return
		case p := <-arrived:
			from, err := netip.ParseAddrPort(p.From)
			if err != nil {
				continue
			}
			select {
			case m.packets <- &memberlist.Packet{Buf: p.Data, From: net.UDPAddrFromAddrPort(from), Timestamp: p.At}:
			case <-m.done:
			}
		}
	}
}

func (m *Memberlist) accept() {
	for {
		c, err := m.l.Accept()
		if err != nil {
			return
		}
		select {
		case m.streams <- c:
		case <-m.done:
			_ = c.Close() // nobody will
		}
	}
}

// FinalAdvertiseAddr implements memberlist.Transport.
func (m *Memberlist) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	return net.ParseIP(ip), port, nil
}

// WriteTo implements memberlist.Transport.
func (m *Memberlist) WriteTo(b []byte, addr string) (time.Time, error) {
	m.send(addr, b)
	return time.Now(), nil
}

// PacketCh implements memberlist.Transport.
func (m *Memberlist) PacketCh() <-chan *memberlist.Packet { return m.packets }

// DialTimeout implements memberlist.Transport.
func (m *Memberlist) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return m.dial(ctx, addr)
}

// StreamCh implements memberlist.Transport.
func (m *Memberlist) StreamCh() <-chan net.Conn { return m.streams }

// Shutdown implements memberlist.Transport.
func (m *Memberlist) Shutdown() error {
	m.once.Do(func() { close(m.done) })
	err := m.l.Close()
	m.wg.Wait()
	return err
}
