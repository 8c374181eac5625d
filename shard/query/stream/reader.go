package stream

import (
	"context"
	"encoding/binary"
	"io"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// Remote reaches the Server of a stream.
type Remote interface {
	Poll(ctx context.Context, id uint64) ([]byte, error)
	Cancel(id uint64)
}

// Reader is the client's end of a stream, for one goroutine.
type Reader struct {
	remote Remote
	id     uint64 // 0 after the last response
	buffer []byte
	read   int // bytes of buffer
}

// NewReader continues from the response of Server.Open.
func NewReader(remote Remote, response []byte) (*Reader, error) {
	r := &Reader{remote: remote}
	return r, r.add(response)
}

func (r *Reader) add(response []byte) error {
	in := wire.NewReader(response)
	r.id = in.Uint()
	if r.read > 0 {
		r.buffer, r.read = append(r.buffer[:0], r.buffer[r.read:]...), 0
	}
	r.buffer = append(r.buffer, in.Rest()...)
	return in.Err()
}

// Wait polls until Next has a result that needs no poll.
func (r *Reader) Wait(ctx context.Context) error {
	for r.id != 0 {
		if _, size := r.peek(); size > 0 {
			break
		}
		response, err := r.remote.Poll(ctx, r.id)
		if err == nil {
			err = r.add(response)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// peek returns the next frame and its encoded size, which is 0 if the frame is incomplete.
func (r *Reader) peek() (frame []byte, size int) {
	rest := r.buffer[r.read:]
	length, n := binary.Uvarint(rest)
	if n <= 0 || length > uint64(len(rest)-n) {
		return nil, 0
	}
	return rest[n:][:length:length], n + int(length)
}

// Next returns a frame, which is valid until the next call, or io.EOF after the last one.
func (r *Reader) Next(ctx context.Context) ([]byte, error) {
	if err := r.Wait(ctx); err != nil {
		return nil, err
	}
	switch frame, size := r.peek(); {
	case size > 0:
		r.read += size
		return frame, nil
	case r.read == len(r.buffer):
		return nil, io.EOF
	}
	return nil, io.ErrUnexpectedEOF
}

// Close cancels the query unless it has ended.
func (r *Reader) Close() {
	if r.id != 0 {
		r.remote.Cancel(r.id)
		r.id = 0
	}
}
