package million

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"time"

	"github.com/sluice-iot/sluice/bench/mqtt"
)

// link is an MQTT connection, with or without TLS.
type link struct {
	net.Conn
	tcp  *net.TCPConn
	slow slowness
}

// greeting is how a client begins a connection.
type greeting struct {
	tls     *tls.Config // nil for plain TCP
	options mqtt.Options
	filters []string
	timeout time.Duration // from the dial to the CONNACK, and again to the SUBACK, without the time that slow adds
	slow    slowness
}

// dialLink connects, logs in and subscribes.
func dialLink(ctx context.Context, addr string, g greeting) (*link, error) {
	d := net.Dialer{Deadline: time.Now().Add(g.timeout + g.slow.connect()), KeepAlive: -1}
	if wait := g.slow.beforeDial(); wait > 0 {
		if err := sleep(ctx, wait); err != nil {
			return nil, err
		}
	}
	conn, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	l := &link{Conn: g.slow.wrap(conn, g.tls != nil), tcp: conn.(*net.TCPConn), slow: g.slow}
	defer context.AfterFunc(ctx, l.reset)()
	if g.tls != nil {
		l.Conn = tls.Client(l.Conn, g.tls)
	}
	err = l.request(mqtt.V311.Connect(g.options), mqtt.Connack, d.Deadline)
	if err == nil && len(g.filters) > 0 {
		err = l.request(mqtt.V311.Subscribe(1, g.filters...), mqtt.Suback, time.Now().Add(g.timeout+g.slow.exchange(segmentBytes)))
	}
	if err == nil {
		err = l.SetDeadline(time.Time{})
	}
	if err != nil {
		l.reset()
		return nil, err
	}
	return l, nil
}

// request sends a packet and waits for its response. It acknowledges messages that arrive first.
func (l *link) request(packet []byte, want mqtt.Type, deadline time.Time) error {
	if err := l.SetDeadline(deadline); err != nil {
		return err
	}
	for {
		p, err := mqtt.V311.Request(l, packet, want)
		if p.Type != mqtt.Publish || p.ID == 0 {
			return err
		}
		packet = mqtt.AppendPuback(nil, p.ID)
	}
}

// leaveMax bounds the wait for the broker to close a connection.
const leaveMax = time.Second

// leave sends DISCONNECT and lets the broker close first. Otherwise each connection would block a local port for a minute,
// which limits a generator to about 470 connections per second and address.
func (l *link) leave() {
	_ = l.SetDeadline(time.Now().Add(leaveMax + l.slow.exchange(segmentBytes))) // a closed connection fails the write
	if _, err := l.Write(mqtt.Empty(mqtt.Disconnect)); err == nil {
		if _, err := l.Read(make([]byte, 1)); err != io.EOF {
			_ = l.tcp.Close() // a reset could overtake the DISCONNECT
			return
		}
	}
	l.reset()
}

func (l *link) reset() {
	_ = l.tcp.SetLinger(0) // both fail if the connection has ended already
	_ = l.tcp.Close()
}
