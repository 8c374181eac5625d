package broker

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"runtime/debug"
	"sync"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/broker/poll"
	"github.com/sluice-iot/sluice/internal/lib/inputmem"
)

const (
	// busyShare of IdleAfter: a connection that is woken again this soon keeps its goroutine, because waiting in a read is
	// cheaper than being woken.
	busyShare = 5
	// With crowdFrom publishes in flight, many connections become readable together, and a few goroutines read them faster.
	// For crowdLasts afterwards, only a connection with a stream of packets keeps its goroutine.
	crowdFrom  = 512
	crowdLasts = time.Second
)

func (b *Broker) isCrowded(now time.Duration) bool {
	until := time.Duration(b.crowdedUntil.Load())
	if until-now < crowdLasts/2 && b.inFlight.Load() >= crowdFrom {
		b.crowdedUntil.Store(int64(now + crowdLasts))
		return true
	}
	return now < until
}

// reader is the state of reading. The goroutine in conn.run owns it. Times count from the start of the broker.
type reader struct {
	socket    socket        // nil if the connection keeps its goroutine while it waits; constant after CONNECT
	lastInput time.Duration // of the latest packet, or part of one
	started   time.Duration // of the present goroutine
	deadline  time.Duration // the read deadline that is set; 0 is none
	partial   []byte        // the unhandled input of a parked connection
	oversize  *oversize     // the publish that is being read, if it is too long
	aliases   *[]string     // topic aliases of the client's publishes
	charge    inputmem.Charge
	uncounted uint32 // packets that the broker's counters lack
	counted   bool   // the connection counts towards ConnectionsMax
	noLinger  bool   // its end does not wait for the client to close
}

// socket is what a connection needs so that it can wait without a goroutine.
type socket interface {
	// TryRead reads what is there, poll.ErrWouldBlock when nothing is.
	TryRead(p []byte) (int, error)
	// Arm asks to be woken once when there is something to read.
	Arm() error
	// Forget ends it.
	Forget()
}

// waker is a carrier that brings its own socket; connections inside a process do.
type waker interface {
	socket
	// OnReadable sets the function that Arm requests a call of.
	OnReadable(ready func())
}

// openSocket makes c able to wait without a goroutine where its carrier allows that.
func (c *conn) openSocket() error {
	if nc, ok := c.Conn.(waker); ok {
		nc.OnReadable(c.wake)
		c.reader.socket = nc
		return nil
	}
	if c.b.poller == nil {
		return nil
	}
	if nc, ok := c.Conn.(*net.TCPConn); ok {
		s, err := c.b.poller.Socket(nc, c.wake)
		if err != nil {
			return err
		}
		c.reader.socket = s
		return nil
	}
	p := lowest(c.Conn)
	if p == nil {
		return nil
	}
	s, err := c.b.poller.Socket(p.TCPConn, c.wake)
	if err != nil {
		return err
	}
	p.socket = s
	c.reader.socket = &layered{socket: s, top: c.Conn, below: p}
	return nil
}

var (
	errParked  = errors.New("waiting without a goroutine")
	errGoodbye = errors.New("client sent DISCONNECT")
	errEnding  = errors.New("connection is closing")
)

// run reads and handles packets until the connection has nothing to say, when it
// parks and is run again later, or ends. Exactly one goroutine is in here, or the
// connection is parked.
func (c *conn) run() {
	err := c.readPackets(c.b.elapsed())
	if errors.Is(err, errParked) {
		return
	}
	c.releasePartial()
	if c.reader.socket != nil {
		c.reader.socket.Forget()
	}
	c.b.end(c, err)
}

// bufferGrowth is the ratio of the sizes of readBuffers.
const bufferGrowth = 4

// readBuffers are the buffers of connections that are being read right now.
type readBuffers struct {
	pools [4]sync.Pool // of size, and each further one of four times as much: up to the array of a gateway
	size  int
}

func (r *readBuffers) get() []byte { return r.of(0) }

func (r *readBuffers) of(class int) []byte {
	if b, ok := r.pools[class].Get().(*[]byte); ok {
		return (*b)[:0]
	}
	return make([]byte, 0, r.size<<(2*class))
}

func (r *readBuffers) put(b []byte) {
	for class := range r.pools {
		if cap(b) == r.size<<(2*class) {
			empty := b[:0]
			r.pools[class].Put(&empty)
		}
	}
}

// grow exchanges a full buffer for a larger one with the same content.
func (r *readBuffers) grow(full []byte) []byte {
	for class := range r.pools {
		if len(full) < r.size<<(2*class) {
			defer r.put(full)
			return append(r.of(class), full...)
		}
	}
	return append(full, 0)[:len(full)]
}

// growStack makes room for handling a PUBLISH while the stack has few frames to adjust. Otherwise the runtime would copy the
// stack twice, deep in the parser, whenever a connection is woken. Callers pass false: the function's prologue does the work.
//
//go:noinline
func growStack(use bool) {
	if use {
		var frame [4 << 10]byte
		runtime.KeepAlive(&frame)
	}
}

func (c *conn) readPackets(now time.Duration) error {
	frequent := now-c.reader.started < c.b.cfg.IdleAfter/busyShare
	streaming := false
	c.reader.started = now
	in := c.b.buffers.get()
	defer func() { c.b.buffers.put(in) }()
	in = append(in, c.reader.partial...)
	c.reader.partial = nil
	if err := c.unblock(); err != nil {
		return err
	}
	for {
		if len(in) > 0 && (in[0]>>4 == packets.Publish || in[0]>>4 == packets.Subscribe) {
			growStack(false)
		}
		used, err := c.handlePackets(in)
		if err != nil {
			return err
		}
		rest := copy(in, in[used:])
		if rest > 0 || c.reader.uncounted > 1 {
			streaming = true
		}
		if used > 0 {
			c.releasePartial()
			c.reader.lastInput = c.b.elapsed()
			if u, ok := c.rights.(Uplink); ok {
				u.Heard()
			}
			c.b.traffic.bytesIn.Add(int64(used))
			c.b.traffic.packetsIn.Add(int64(c.reader.uncounted))
			c.reader.uncounted = 0
			if rest == 0 && cap(in) > c.b.buffers.size { // one large packet does not pin a large buffer
				c.b.buffers.put(in)
				in = c.b.buffers.get()
			}
		}
		if rest >= c.b.buffers.size && c.reader.oversize == nil {
			if err := c.chargePartial(in[:rest]); err != nil {
				return err
			}
		}
		if in = in[:rest]; rest == cap(in) {
			in = c.b.buffers.grow(in) // grows with what has arrived, not with what a length promises
		}
		busy := frequent && (streaming || !c.b.isCrowded(c.reader.lastInput))
		n, err := c.readMore(in[rest:cap(in)], busy)
		switch {
		case n > 0: // TLS gives the last bytes and the end at once; the end comes again
		case errors.Is(err, poll.ErrWouldBlock):
			return c.park(in)
		case err != nil:
			return err
		}
		in = in[:rest+n]
		if rest > 0 { // a client cannot ping within a packet, which may take minutes on a slow link
			c.reader.lastInput = c.b.elapsed()
		}
	}
}

// handlePackets handles the whole packets at the head of in.
func (c *conn) handlePackets(in []byte) (used int, err error) {
	for used < len(in) {
		if c.reader.oversize != nil {
			n, err := c.skim(in[used:])
			if err != nil {
				return used, err
			}
			used += n
			continue
		}
		body, size, whole := frame(in[used:])
		if body < 0 {
			return used, packets.ErrMalformedPacket
		}
		if size > int(c.b.cfg.PacketBytesMax) {
			if c.version == 5 || in[used]>>4 != packets.Publish {
				return used, packets.ErrPacketTooLarge
			}
			c.reader.oversize = &oversize{first: in[used], left: size - body}
			used += body
			continue
		}
		if !whole {
			break
		}
		if err := c.handle(in[used], in[used+body:used+size]); err != nil {
			return used, err
		}
		used += size
		c.reader.uncounted++
	}
	return used, nil
}

func (c *conn) handle(first byte, body []byte) error {
	if c.version == 3 {
		first = withoutDup(first)
	}
	var pk packets.Packet
	if err := c.decode(&pk, first, body); err != nil {
		return err
	}
	if code := packetFault(c.version, first, body); code != packets.CodeSuccess {
		return code
	}
	switch c.handlePacket(&pk) {
	case goodbye:
		return errGoodbye
	case refuse:
		return errEnding
	}
	return nil
}

// decode takes a packet apart. What outlives the packet (topics, payloads, filters)
// is sliced out of a copy of its own. The decoder indexes beyond some truncated
// packets; such a panic is malformed input.
func (c *conn) decode(pk *packets.Packet, first byte, body []byte) (err error) {
	defer func() {
		if r := recover(); r != nil {
			c.b.log.Debug("decoder panicked on a packet", "client", c.client, "panic", r, "stack", string(debug.Stack()))
			err = packets.ErrMalformedPacket
		}
	}()
	pk.ProtocolVersion = c.version
	if err := pk.FixedHeader.Decode(first); err != nil {
		return err
	}
	pk.FixedHeader.Remaining = len(body)
	switch pk.FixedHeader.Type {
	case packets.Publish:
		return pk.PublishDecode(bytes.Clone(body))
	case packets.Puback:
		return pk.PubackDecode(body)
	case packets.Pubrec:
		return pk.PubrecDecode(body)
	case packets.Pubrel:
		return pk.PubrelDecode(body)
	case packets.Pubcomp:
		return pk.PubcompDecode(body)
	case packets.Subscribe:
		return pk.SubscribeDecode(bytes.Clone(body))
	case packets.Unsubscribe:
		return pk.UnsubscribeDecode(bytes.Clone(body))
	case packets.Disconnect:
		if c.version == 5 && len(body) == 1 { // a reason alone, which the decoder overlooks
			pk.ReasonCode = body[0]
			return nil
		}
		return pk.DisconnectDecode(body)
	case packets.Reserved:
		return packets.ErrMalformedPacket
	}
	return nil // without a body, or refused whatever is in it
}

// readMore reads into p. A connection that can wait without a goroutine gets
// poll.ErrWouldBlock when it should: at once if it is not busy, else after IdleAfter.
func (c *conn) readMore(p []byte, busy bool) (int, error) {
	if c.reader.socket != nil && !busy {
		if c.reader.deadline != 0 { // it was busy until now
			if err := c.unblock(); err != nil {
				return 0, err
			}
		}
		n, err := c.reader.socket.TryRead(p)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return 0, errEnding // only the end of the connection sets one here
		}
		return n, err
	}
	switch s := c.reader.socket.(type) {
	case *poll.Socket:
		s.Release()
	case *layered:
		s.below.socket.Release()
	}
	for {
		if err := c.setDeadline(c.b.elapsed()); err != nil {
			return 0, err
		}
		n, err := c.Conn.Read(p)
		if n > 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		c.mu.Lock()
		closing := c.life.isClosing()
		c.mu.Unlock()
		switch {
		case closing:
			return 0, errEnding
		case c.overdue(c.b.elapsed()):
			return 0, packets.ErrKeepAliveTimeout
		case c.reader.socket != nil:
			return 0, poll.ErrWouldBlock
		}
	}
}

// patience is how long the client may be silent: one and a half keep-alive intervals.
func (c *conn) patience() time.Duration { return c.keepAlive + c.keepAlive/2 }

func (c *conn) overdue(now time.Duration) bool {
	return c.keepAlive > 0 && now-c.reader.lastInput >= c.patience()
}

// setDeadline bounds the next read. A connection that can park may wait for IdleAfter,
// up to twice of it; then keepAlives watches the keep-alive. Another one may
// wait for the keep-alive, up to a sixteenth longer. So the deadline is never early and
// a busy connection rarely pays for moving it.
func (c *conn) setDeadline(now time.Duration) error {
	var at time.Duration
	slack := c.b.cfg.IdleAfter
	switch {
	case c.reader.socket != nil:
		at = now + 2*slack
	case c.keepAlive > 0:
		slack = c.keepAlive / 16
		at = c.reader.lastInput + c.patience() + slack
	default:
		return nil
	}
	if at-c.reader.deadline <= slack && c.reader.deadline > now {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.life.isClosing() {
		return errEnding
	}
	c.reader.deadline = at
	return c.Conn.SetReadDeadline(c.b.started.Add(at))
}

// unblock takes back a deadline that an earlier run has left.
func (c *conn) unblock() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.life.isClosing() {
		return errEnding
	}
	if c.reader.deadline == 0 {
		return nil
	}
	c.reader.deadline = 0
	return c.Conn.SetReadDeadline(time.Time{})
}

// park gives the goroutine back. What has arrived of a packet stays.
func (c *conn) park(rest []byte) error {
	if len(rest) > 0 {
		c.reader.partial = bytes.Clone(rest)
	}
	dropBuffers(c.Conn)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.life.isClosing() {
		return errEnding
	}
	c.watchLocked()
	c.life.parked = true
	if !c.out.pumping {
		c.out.dropBuffers() // pending bytes would have a pump
	}
	if err := c.reader.socket.Arm(); err != nil {
		c.life.parked = false
		return fmt.Errorf("wait for packets: %w", err)
	}
	return errParked
}

// wake lets a parked connection read again.
func (c *conn) wake() {
	c.mu.Lock()
	c.wakeLocked()
	c.mu.Unlock()
}

func (c *conn) wakeLocked() {
	if !c.life.parked {
		return
	}
	c.life.parked = false
	if c.life.isClosing() && !c.out.pumping && c.in.len() == 0 {
		c.b.closers.add(c)
		return
	}
	c.b.readers.Go((*conn).run, c)
}
