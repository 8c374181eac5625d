package broker

import (
	"bytes"
	"net"
	"slices"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/broker/poll"
	"github.com/sluice-iot/sluice/internal/lib/slowlink"
)

// spareBytesMax is the size of the largest write buffer that is kept.
const spareBytesMax = 16 << 10

// outbound has the acknowledgements and deliveries for a client. conn.mu guards it.
//
// Any goroutine appends whole packets to buffer. Only the pump takes them, so at most one write is in progress.
// insertBytes is the size of inserts.
type outbound struct {
	buffer      []byte
	spare       []byte   // the next buffer
	inserts     []insert // large payloads, by their positions in buffer
	insertBytes int
	inWrite     int // bytes of the present write
	borrowed    int // from the broker's pool, beyond the share of a connection

	writeBegan time.Duration // of the present portion, since the start of the broker
	lastWrite  time.Duration // the duration of the previous portion

	aliases  map[string]uint16 // topic aliases of deliveries
	progress chan struct{}     // is signalled after each write; may be nil

	pumping        bool
	writing        bool
	awaitsRetained bool // retained messages are being read for the client
}

// pending returns the bytes that wait for the next write.
func (o *outbound) pending() int { return len(o.buffer) + o.insertBytes }

// unwritten returns the bytes that the socket has not taken.
func (o *outbound) unwritten() int { return o.pending() + o.inWrite }

// insert appends a payload, without a copy if it is large.
func (o *outbound) insert(payload []byte) {
	if len(payload) < sharedBytesMin {
		o.buffer = append(o.buffer, payload...)
		return
	}
	o.inserts = append(o.inserts, insert{len(o.buffer), payload})
	o.insertBytes += len(payload)
}

// beginWrite takes the pending bytes, of which there must be some.
func (o *outbound) beginWrite(now time.Duration) (buffer []byte, inserts []insert) {
	buffer, inserts = o.buffer, o.inserts
	o.writing = true
	o.writeBegan = now
	o.inWrite = o.pending()
	o.buffer = o.spare[:0]
	o.spare = nil
	o.inserts = nil
	o.insertBytes = 0
	return buffer, inserts
}

// endWrite keeps the buffer of beginWrite for a later write.
func (o *outbound) endWrite(buffer []byte, now time.Duration) {
	o.writing = false
	o.lastWrite = now - o.writeBegan
	o.inWrite = 0
	if cap(buffer) <= spareBytesMax {
		o.spare = buffer[:0]
	}
}

// keepOneBuffer frees the second buffer of a connection without pending bytes.
func (o *outbound) keepOneBuffer() {
	if o.spare != nil {
		o.buffer = o.spare
		o.spare = nil
	}
}

// dropBuffers frees the memory of a connection without pending bytes.
func (o *outbound) dropBuffers() {
	o.buffer = nil
	o.spare = nil
}

// sharedBytesMin is the size from which a payload is not copied for each subscriber. Below it, an element of the vector costs more.
const sharedBytesMin = 512

// insert is a payload to be written at a position of a buffer. It belongs to its message, which is immutable.
type insert struct {
	at   int
	body []byte
}

// portionBytes is how much is written at a time: a client may have MiBs before it, on a slow line.
const portionBytes = 256 << 10

// write sends bytes that the pump has taken, without holding mu. A broken connection discards them.
func (c *conn) write(out []byte, inserts []insert, broken bool) {
	var err error
	if !broken {
		c.b.metrics.writes.Inc()
		c.b.traffic.wrote(out, inserts)
		if len(inserts) == 0 && len(out) <= portionBytes {
			err = c.writePortion(out)
		} else {
			err = c.writeAll(out, inserts)
		}
	}
	c.mu.Lock()
	c.out.endWrite(out, c.b.elapsed())
	c.b.pool.back(&c.out.borrowed, c.out.pending()-c.b.cfg.OutBytesMax)
	if err != nil {
		c.life.breakOutput()
		c.failLocked(packets.CodeSuccess)
	}
	select {
	case c.out.progress <- struct{}{}:
	default:
	}
	c.changed.Broadcast()
	c.mu.Unlock()
}

// writePortion sets a deadline only if the write may have to wait, because a timer costs half as much as decoding a publish.
func (c *conn) writePortion(out []byte) error {
	if socket, plain := c.reader.socket.(*poll.Socket); plain {
		out = out[socket.TryWrite(out):]
		if len(out) == 0 {
			return nil
		}
	}
	c.renewWriteDeadline()
	n, err := c.Conn.Write(out)
	if err != nil {
		return c.resumeWrite(net.Buffers{out[n:]}, err)
	}
	return nil
}

func (c *conn) renewWriteDeadline() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.life.isClosing() { // otherwise a shorter deadline is set
		_ = c.Conn.SetWriteDeadline(time.Now().Add(c.b.cfg.WriteTimeout)) // a closed socket fails the write
	}
}

// writeAll writes out with the inserts in their places, portion by portion.
func (c *conn) writeAll(out []byte, inserts []insert) error {
	vector := make(net.Buffers, 0, 2*len(inserts)+1)
	from := 0
	for _, in := range inserts {
		vector = slices.AppendSeq(vector, slices.Chunk(out[from:in.at], portionBytes))
		vector = slices.AppendSeq(vector, slices.Chunk(in.body, portionBytes))
		from = in.at
	}
	vector = slices.AppendSeq(vector, slices.Chunk(out[from:], portionBytes))
	for len(vector) > 0 {
		n, size := 1, len(vector[0])
		for n < len(vector) && size+len(vector[n]) <= portionBytes {
			size += len(vector[n])
			n++
		}
		c.renewWriteDeadline()
		if err := c.writeVector(vector[:n]); err != nil {
			return err
		}
		vector = vector[n:]
		c.wrotePortion(size)
	}
	return nil
}

// writeVector takes one system call where the carrier is a plain socket. Others copy in any
// case: into records or frames.
func (c *conn) writeVector(vector net.Buffers) error {
	if _, ok := c.Conn.(*net.TCPConn); !ok {
		_, err := c.Conn.Write(bytes.Join(vector, nil))
		return err
	}
	_, err := vector.WriteTo(c.Conn)
	return c.resumeWrite(vector, err)
}

// resumeWrite continues a write to a plain socket while the client keeps reading. With layers, patient has done so.
func (c *conn) resumeWrite(rest net.Buffers, err error) error {
	if _, plain := c.Conn.(*net.TCPConn); !plain || err == nil {
		return err
	}
	writeRest := func() (int64, error) { return rest.WriteTo(c.Conn) }
	return slowlink.Resume(err, c.b.cfg.WriteTimeout, writeRest, func(d time.Duration) bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return !c.life.isClosing() && c.Conn.SetWriteDeadline(time.Now().Add(d)) == nil
	})
}

// wrotePortion records the progress of a long write.
func (c *conn) wrotePortion(size int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.inWrite -= size
	now := c.b.elapsed()
	c.out.writeBegan, c.out.lastWrite = now, now-c.out.writeBegan
}
