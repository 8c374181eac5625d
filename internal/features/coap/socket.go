package coap

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"runtime"

	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
)

// route is the way back to the sender of a datagram.
type route struct {
	remote netip.AddrPort
	// control names the local address that received the datagram. Clients ignore a reply from any other one.
	control []byte
}

type datagram struct {
	route
	data []byte
}

type socket struct{ conn *net.UDPConn }

const socketBufferBytes = 8 << 20

func openSocket(ctx context.Context, address string) (*socket, error) {
	opened, err := new(net.ListenConfig).ListenPacket(ctx, "udp", address)
	if err != nil {
		return nil, err
	}
	conn := opened.(*net.UDPConn)
	_ = conn.SetReadBuffer(socketBufferBytes) // a smaller buffer only costs retransmissions
	// Linux accepts a received packet information message as the source of a reply.
	if ip := conn.LocalAddr().(*net.UDPAddr).IP; ip.IsUnspecified() && runtime.GOOS == "linux" {
		if ip.To4() != nil {
			err = ipv4.NewPacketConn(conn).SetControlMessage(ipv4.FlagDst, true)
		} else {
			err = ipv6.NewPacketConn(conn).SetControlMessage(ipv6.FlagDst, true)
		}
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return &socket{conn}, nil
}

// read passes datagrams to receive until the socket is closed.
func (s *socket) read(receive func(datagram)) {
	data, control := make([]byte, 64<<10), make([]byte, 128)
	for {
		n, m, _, from, err := s.conn.ReadMsgUDPAddrPort(data, control)
		if errors.Is(err, net.ErrClosed) {
			return
		} else if err == nil {
			receive(datagram{route{from, bytes.Clone(control[:m])}, bytes.Clone(data[:n])})
		}
	}
}

func (s *socket) send(data []byte, to route) {
	_, _, _ = s.conn.WriteMsgUDPAddrPort(data, to.control, to.remote) // equivalent to a loss in the network
}
