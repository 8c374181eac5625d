package local

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"
	"golang.org/x/sync/semaphore"

	"github.com/sluice-iot/sluice/internal/protocol/bridge"
	"github.com/sluice-iot/sluice/internal/protocol/resend"
)

const (
	readBufferBytes = 1 << 10
	// drainTimeout is how long the publishes and the will of a closed connection wait for room in the queue.
	drainTimeout = 10 * time.Second
)

// conn is one MQTT connection.
type conn struct {
	framer
	b        *broker
	socket   net.Conn // below TLS
	listener string
	hangUp   context.CancelFunc // ends the waits of the reading goroutine
	abort    context.CancelFunc // also ends the waits for the Intake
	login    func(login) (user, error)

	// Set by CONNECT.
	client    *mqtt.Client
	version   byte
	session   *clientSession
	durable   bool // the session outlives the connection
	will      *message
	willDelay time.Duration
	previous  <-chan struct{} // drained of the previous connection with this client ID, or nil
	originals []backlog       // replaces previous for a client without an ID; then owned by submits

	replays atomic.Pointer[bridge.Detector] // nil unless the client is a bridge; set by the reading goroutine

	detached chan struct{} // closed when the session is free for another connection
	drained  chan struct{} // closed when the publishes and the will are handled
	replaced chan bool     // receives whether the next connection has resumed the session

	inbound   *semaphore.Weighted // this connection's share of broker.inbound
	reserved  reservation         // for the packet that is being read
	tracker   *resend.Tracker     // owned by the reading goroutine
	pending   atomic.Int32        // publishes in submits and answers
	enqueued  atomic.Uint64       // publishes that have entered submits
	submitted atomic.Uint64       // publishes that have left submits
	answered  chan struct{}       // signals that pending has reached 0
	submits   serial[*publish]
	answers   serial[*publish]
	silent    bool // a publish went unacknowledged, so no later one may be acknowledged; owned by answers

	// Guarded by broker.mu.
	ready      bool // messages may be sent
	delivering bool
	ending     bool
	takeovers  int // the number of young connections that this one and its predecessors have ended in a row
}

func newConn(ctx context.Context, b *broker, socket net.Conn, conf *tls.Config) *conn {
	open, hangUp := context.WithCancel(ctx)
	c := &conn{b: b, socket: socket, hangUp: hangUp, inbound: semaphore.NewWeighted(clientInboundBytesMax),
		detached: make(chan struct{}), drained: make(chan struct{}), replaced: make(chan bool, 1), answered: make(chan struct{}, 1)}
	c.tracker = resend.NewTracker(uptimeMicros())
	if c.Conn = socket; conf != nil {
		c.Conn = tls.Server(socket, conf)
	}
	c.in, c.deadline = bufio.NewReaderSize(c.Conn, readBufferBytes), time.Now().Add(connectTimeout)
	c.admit = func(kind byte, size int) error { return c.admitPacket(open, kind, size) }
	c.login = func(l login) (user, error) { return b.auth.authenticate(open, l) }
	c.submits.handle = func(p *publish) { c.submit(ctx, p) }
	c.answers.handle = func(p *publish) { c.answer(ctx, p) }
	return c
}

func (c *conn) Close() error {
	c.hangUp()
	return c.Conn.Close()
}

func (c *conn) serve(ctx context.Context) {
	if err := c.read(); isProtocolError(err) {
		c.b.faults.report(faultProtocol, "remote", c.RemoteAddr().String(), "listener", c.listener, "err", err)
	}
	c.release(c.reserved)
	c.detach()
	c.drain(ctx)
	c.b.mu.Lock()
	defer c.b.mu.Unlock()
	delete(c.b.conns, c)
	if c.client != nil && c.b.latest[c.client.ID] == c {
		delete(c.b.latest, c.client.ID)
	}
	close(c.drained)
}

// read runs mochi until the connection ends. Its decoder panics on some truncated packets.
func (c *conn) read() (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%w: %v", packets.ErrMalformedPacket, cause)
		}
	}()
	_ = c.socket.SetDeadline(c.deadline) // for the TLS handshake, which fails if this does
	return c.b.mochi.EstablishConnection(c.listener, c)
}

// isProtocolError excludes the ordinary ends of a connection, and refusals that are already reported.
func isProtocolError(err error) bool {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Op == "remote error" // a TLS alert
	}
	ordinary := []error{nil, io.EOF, io.ErrUnexpectedEOF, net.ErrClosed, context.Canceled, errRefused, mqtt.ErrConnectionClosed, packets.CodeDisconnectWillMessage}
	return !slices.ContainsFunc(ordinary, func(target error) bool { return errors.Is(err, target) })
}

// drain handles the remaining publishes, and then the will.
func (c *conn) drain(ctx context.Context) {
	defer time.AfterFunc(c.willDelay+drainTimeout, c.abort).Stop()
	if c.will != nil && c.willIsDue(ctx) {
		c.enqueue(&publish{message: c.will, will: true})
	}
	c.awaitPrevious()
	c.submits.running.Wait()
	c.answers.running.Wait()
}

func (c *conn) willIsDue(ctx context.Context) bool {
	if c.willDelay == 0 {
		return true
	}
	select {
	case resumed := <-c.replaced:
		return !resumed
	case <-time.After(c.willDelay):
		return true
	case <-ctx.Done():
		return false
	}
}

// awaitPrevious keeps a client's publishes in order across a reconnect, and a retransmission after its original.
func (c *conn) awaitPrevious() {
	if c.previous != nil {
		<-c.previous
	}
}

// disconnectLocked ends the connection in the background. An MQTT 5 client is told the reason.
func (c *conn) disconnectLocked(code packets.Code) {
	if c.ending {
		return
	}
	tell := c.ready && c.version == 5
	c.ready, c.ending = false, true
	c.b.running.Go(func() {
		defer time.AfterFunc(closeTimeout, func() { _ = c.socket.Close() }).Stop()
		if tell {
			_ = c.b.mochi.DisconnectClient(c.client, code) // returns the code
		}
		_ = c.Close()
	})
}

// reasonBytesMax keeps a reason string from inflating an acknowledgement.
const reasonBytesMax = 256

// acknowledge sends a packet without a payload. A failed write leaves the reading goroutine to finish the received data.
func (c *conn) acknowledge(kind byte, id uint16, code packets.Code) {
	pk := packets.Packet{FixedHeader: packets.FixedHeader{Type: kind}, PacketID: id, ReasonCode: code.Code}
	if kind == packets.Pubrel {
		pk.FixedHeader.Qos = 1
	}
	if code.Code != 0 {
		pk.Properties.ReasonString = strings.ToValidUTF8(code.Reason[:min(len(code.Reason), reasonBytesMax)], "")
	}
	if errors.Is(c.send(&pk), packets.ErrPacketTooLarge) {
		pk.Properties.ReasonString = ""
		_ = c.send(&pk)
	}
}

func (c *conn) send(pk *packets.Packet) error {
	err := c.client.WritePacket(*pk)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		_ = c.Close()
	}
	return err
}
