package edgeproto

import (
	"fmt"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// FrameBytes is the most of a batch that one publish carries. It is below any practical payload limit, and lets a slow
// link show progress.
const FrameBytes = 15 << 10

// AppendFrame appends the next frame of a batch to dst, and returns the rest of the batch. backlog is the number of
// messages that still wait at the agent.
func (e *Encoder) AppendFrame(dst, batch []byte, backlog uint64) (frame, rest []byte) {
	n, head := min(len(batch), FrameBytes), backlog<<1
	if n < len(batch) {
		head = 1
	}
	e.frames++
	return append(wire.AppendUint(append(dst, e.frames), head), batch[:n]...), batch[n:]
}

// Receiver decodes the frames of one connection. They are numbered, because the broker can refuse one before it arrives
// here, and the next would then decode to wrong values. The zero value is ready to use.
type Receiver struct {
	// Backlog is the latest value that was passed to AppendFrame.
	Backlog uint64

	decoder Decoder
	partial []byte
	frames  uint8
}

// Receive takes a frame. If that completes a batch, it calls yield as Decoder.Decode does.
func (c *Receiver) Receive(frame []byte, yield func(*Message)) error {
	if len(frame) == 0 || frame[0] != c.frames+1 {
		return fmt.Errorf("%w: the preceding frame is missing", ErrInvalid)
	}
	c.frames++
	r := wire.NewReader(frame[1:])
	head, batch := r.Uint(), r.Rest()
	if r.Err() != nil || len(c.partial)+len(batch) > bodyBytesMax {
		return fmt.Errorf("%w: a frame is empty or the batch is too long", ErrInvalid)
	}
	if head&1 == 1 {
		c.partial = append(c.partial, batch...)
		return nil
	}
	if c.partial != nil {
		batch, c.partial = append(c.partial, batch...), nil
	}
	c.Backlog = head >> 1
	return c.decoder.Decode(batch, yield)
}
