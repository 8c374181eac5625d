package broker

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/shard/trace"
)

// accept serves the connections of l until it is closed.
func (b *Broker) accept(ctx context.Context, l net.Listener, e *Endpoint) {
	defer b.running.Done()
	pause := time.Duration(0)
	for {
		b.awaitSocket(ctx)
		nc, err := l.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) || ctx.Err() != nil {
				return
			}
			pause = retry.Next(pause, 5*time.Millisecond, time.Second) // out of descriptors, most likely: others must end first
			b.log.Warn("accept connection", "err", err, "pause", pause)
			select {
			case <-time.After(pause):
			case <-ctx.Done():
				return
			}
			continue
		}
		pause = 0
		b.traffic.sockets.Add(1)
		if !b.track() {
			_ = nc.Close() // the broker is closing
			return
		}
		b.sockets.Add(1)
		go b.serve(ctx, nc, e, b.halfOpen.enter(nc))
	}
}

// serve begins a connection; the end of it is in end, on whatever goroutine reads
// the connection then.
func (b *Broker) serve(ctx context.Context, nc net.Conn, e *Endpoint, place *entrant) {
	c := newConn(b, nc)
	code, err := b.handshake(ctx, c, e, place)
	displaced := b.halfOpen.remove(place)
	c.countConnect()
	if errors.Is(err, errHTTP) {
		b.sockets.Add(-1)
		b.running.Done()
		e.handOver(c.Conn)
		return
	}
	if err != nil || code != packets.CodeSuccess {
		defer b.running.Done()
		b.leave(c)
		c.unlockGate()
		c.rights.Close()
		b.release(c)
		if err != nil && (displaced || errors.Is(err, errNoRoomForInput)) {
			err = errDisplaced
		}
		b.turnAway(c, code, err, place.stage)
		b.sockets.Add(-1)
		return
	}
	b.connected.Add(1)
	b.traffic.connects.Add(1)
	b.mu.Lock()
	b.conns[c] = struct{}{}
	stopping := b.closed
	b.mu.Unlock()
	if stopping || b.draining.Load() {
		c.fail(packets.ErrServerShuttingDown)
	}
	c.closeIfBlocked() // a block that began during the login has missed this connection
	unqueued := unqueued(c.resumed.Subs)
	present := b.enter(c)
	if err := c.send(c.appendWelcome(nil, present)); err != nil {
		b.log.Debug("connection closed before CONNACK", "client", c.client, "err", err)
	}
	c.tell(Connected, nil)
	c.unlockGate()
	c.expire()
	c.session.begin(b, c)
	if !c.subscribed(unqueued, true) {
		c.fail(packets.ErrServerUnavailable)
	}
	c.session.openMailboxes()
	c.run()
}

// end concludes a connection; everything that it started has ended when it returns.
func (b *Broker) end(c *conn, err error) {
	defer b.running.Done()
	c.lockGate()
	b.leave(c)
	c.unlockGate()
	c.expired()
	c.rights.Close()
	c.explain(err)
	c.tell(Disconnected, nil)
	c.mu.Lock()
	reason := c.life.cause.Reason
	c.mu.Unlock()
	if b.log.Enabled(context.Background(), slog.LevelDebug) {
		b.log.Debug("connection closed", "client", c.client, "remote", c.RemoteAddr().String(), "reason", reason, "err", err)
	}
	b.release(c)
	b.connected.Add(-1)
	c.finish()
	b.releaseSender(c)
	b.sockets.Add(-1)
	b.mu.Lock()
	delete(b.conns, c)
	b.mu.Unlock()
}

// handshake opens the layers below MQTT, then reads and judges the CONNECT, all
// under one deadline.
func (b *Broker) handshake(ctx context.Context, c *conn, e *Endpoint, place *entrant) (packets.Code, error) {
	deadline := time.Now().Add(b.cfg.HandshakeTimeout)
	if err := c.Conn.SetDeadline(deadline); err != nil {
		return packets.CodeSuccess, fmt.Errorf("set connect deadline: %w", err)
	}
	carrier, err := e.open(ctx, c.Conn, &handshake{all: b.handshakes, half: &b.halfOpen, place: place, deadline: deadline})
	if carrier != nil {
		c.Conn = carrier
	}
	if err != nil {
		return packets.CodeSuccess, err
	}
	place.stage = stageConnect
	pk, fault, err := c.readConnect(place)
	if errors.Is(err, errNotConnect) {
		c.Conn, err = e.overHTTP(c.Conn, c.reader.partial)
	}
	if err != nil {
		return packets.CodeSuccess, err
	}
	b.halfOpen.remove(place) // it has said who it is: now it waits its turn, and is not pushed out
	if code := b.admit(ctx, c, &pk, fault); code != packets.CodeSuccess {
		return code, nil
	}
	c.probe()
	dropHandshakeState(c.Conn)
	c.reader.lastInput = b.elapsed()
	if err := c.Conn.SetDeadline(time.Time{}); err != nil {
		return packets.CodeSuccess, fmt.Errorf("clear connect deadline: %w", err)
	}
	return packets.CodeSuccess, c.openSocket()
}

// probes are for a client without a keep-alive, whose end nobody would notice otherwise: less often than
// most middleboxes forget an idle connection.
var probes = net.KeepAliveConfig{Enable: true, Idle: 4 * time.Minute, Interval: 30 * time.Second, Count: 4}

// probesMax is Linux's limit of unanswered probes. With it, a sleeping device is ended by its MQTT keep-alive, not by TCP.
const probesMax = 127

// probe lets the kernel look after a client that has no keep-alive, or one longer than Config.TCPKeepAlive. Every other one
// says itself that it is there: a probe every 15 s, as is usual, would wake the radio of a device that has asked to be
// left alone, and cost the node work that grows with the connections.
func (c *conn) probe() {
	config, idle := probes, c.b.cfg.TCPKeepAlive
	_, metered := c.rights.(Uplink)
	switch {
	case c.keepAlive == 0:
		config.Idle = min(config.Idle, cmp.Or(idle, config.Idle))
	case idle == 0 || c.keepAlive <= idle || metered:
		config = net.KeepAliveConfig{Idle: -1, Interval: -1, Count: -1} // net.Listen enables probes by default
	default:
		config = net.KeepAliveConfig{Enable: true, Idle: idle, Interval: max(idle, 3*c.keepAlive/2/probesMax), Count: probesMax}
	}
	if nc, ok := c.tcp(); ok {
		_ = nc.SetKeepAliveConfig(config) // fails for a connection that has ended
	}
}

var errDisplaced = errors.New("closed to make room for other connections")

// turnAway answers a CONNECT that is refused; what was no CONNECT gets no answer.
func (b *Broker) turnAway(c *conn, code packets.Code, err error, stage string) {
	label := "malformed"
	if err == nil {
		label = reasonLabel(code)
		b.cfg.Trace.Closed(trace.Login, c.client, c.RemoteAddr(), reasonOf(code))
		_ = c.Conn.SetDeadline(time.Now().Add(closeTimeout)) // that of CONNECT may be over, if it was spent on waiting for the shard
		if _, werr := c.Conn.Write(c.appendConnack(nil, code)); werr == nil && code != codeAbandoned {
			c.linger()
		}
	} else if displaced := errors.Is(err, errDisplaced); displaced || errors.Is(err, os.ErrDeadlineExceeded) {
		label = "timeout"
		if displaced {
			label = "displaced"
		}
		if b.cfg.Unfinished != nil {
			b.cfg.Unfinished(Unfinished{Remote: c.RemoteAddr(), Stage: stage, Displaced: displaced})
		}
	}
	b.metrics.refused.WithLabelValues("connection", label).Inc()
	if b.cfg.Refused != nil {
		if why := noRight(code, err); why != "" {
			b.cfg.Refused(c.client, c.RemoteAddr(), why)
		}
	}
	b.log.Debug("connection refused", "client", c.client, "remote", c.RemoteAddr().String(), "reason", code.Reason, "err", err)
	_ = c.Conn.Close() // refused: nothing depends on it
}

// noRight says why somebody may not connect, "" if that is not what keeps them out.
func noRight(code packets.Code, err error) string {
	var certificate *tls.CertificateVerificationError
	switch {
	case errors.As(err, &certificate):
		return certificate.Error()
	case err != nil:
		return ""
	}
	switch code.Code {
	case packets.ErrBadUsernameOrPassword.Code, packets.ErrNotAuthorized.Code, packets.ErrBanned.Code:
		return code.Reason
	}
	return ""
}

// explain finds the cause of an end that nobody has given one for: a packet that
// could not be decoded, a client that has fallen silent.
func (c *conn) explain(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var code packets.Code
	if c.life.cause.Code == 0 && errors.As(err, &code) && code.Code >= packets.ErrUnspecifiedError.Code {
		c.life.cause = code
	}
	if c.life.cause.Code != 0 {
		c.b.metrics.disconnects.WithLabelValues(reasonLabel(c.life.cause)).Inc()
	}
}
