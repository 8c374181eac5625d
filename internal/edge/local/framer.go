package local

import (
	"bufio"
	"encoding/binary"
	"net"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"
)

const (
	payloadBytesMax = 256 << 10
	// controlBytesMax limits other packets than PUBLISH, and the topic and properties beside the largest payload.
	controlBytesMax = 32 << 10
	publishBytesMax = payloadBytesMax + controlBytesMax
	// oversizeHeadBytes of a larger PUBLISH are decoded. They include the longest possible topic.
	oversizeHeadBytes = 72 << 10

	connectTimeout = 20 * time.Second
	// stallTimeout ends a connection that stops in the middle of a packet, in either direction.
	stallTimeout = time.Minute
)

// framer stands between a socket and mochi, which allocates whatever a packet announces. A Read never crosses the end of
// a packet, so the fields describe the packet that mochi is handling.
type framer struct {
	net.Conn
	in *bufio.Reader
	// admit may delay or refuse a packet before its body is read.
	admit func(kind byte, size int) error
	// idle is the time limit between packets; 0 is none.
	idle time.Duration
	// deadline, unless it is zero, replaces the other time limits for reading.
	deadline time.Time

	scratch [5]byte
	header  []byte // not yet returned
	left    int    // of the body
	excess  int    // bytes cut from an oversized PUBLISH
	reason  byte   // of a DISCONNECT, which mochi ignores unless properties follow
}

// SetDeadline ignores mochi's deadlines, which would expire during back-pressure.
func (*framer) SetDeadline(time.Time) error { return nil }

func (f *framer) Write(b []byte) (int, error) {
	_ = f.SetWriteDeadline(time.Now().Add(stallTimeout)) // the write fails if this does
	return f.Conn.Write(b)
}

func (f *framer) Read(b []byte) (int, error) {
	if len(f.header) == 0 && f.left == 0 {
		if err := f.begin(); err != nil {
			return 0, err
		}
	}
	if n := copy(b, f.header); n > 0 {
		f.header = f.header[n:]
		return n, nil
	}
	n, err := f.in.Read(b[:min(len(b), f.left)])
	if f.left -= n; f.left == 0 && f.excess > 0 {
		if _, err := f.in.Discard(f.excess); err != nil {
			return 0, err
		}
	}
	return n, err
}

// begin reads a fixed header.
func (f *framer) begin() error {
	f.setTimeout(f.idle)
	first, err := f.in.ReadByte()
	if err != nil {
		return err
	}
	size, _, err := packets.DecodeLength(f.in)
	if err != nil {
		return err
	}
	kind := first >> 4
	if f.excess = 0; kind == packets.Publish && size > publishBytesMax {
		size, f.excess = oversizeHeadBytes, size-oversizeHeadBytes
	} else if kind != packets.Publish && size > controlBytesMax {
		return packets.ErrPacketTooLarge
	}
	if err := f.admit(kind, size); err != nil {
		return err
	}
	if f.in.Buffered() < size {
		f.setTimeout(stallTimeout)
	}
	if kind == packets.Disconnect && size > 0 {
		if body, err := f.in.Peek(1); err == nil {
			f.reason = body[0]
		}
	}
	f.header, f.left = binary.AppendUvarint(append(f.scratch[:0], first), uint64(size)), size
	return nil
}

func (f *framer) setTimeout(d time.Duration) {
	deadline := f.deadline
	if deadline.IsZero() && d > 0 {
		deadline = time.Now().Add(d)
	}
	_ = f.SetReadDeadline(deadline) // the read fails if this does
}
