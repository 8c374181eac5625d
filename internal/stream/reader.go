package stream

import (
	"context"
	"encoding/binary"
	"io"

	"github.com/sluice-iot/sluice/internal/wire"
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

// Next returns a frame, which is valid until the next call, or io.EOF after the last one.
func (r *Reader) Next(ctx context.Context) ([]byte, error) {
	for {
		rest := r.buffer[r.read:]
		size, n := binary.Uvarint(rest)
		switch {
		case n > 0 && size <= uint64(len(rest)-n):
			r.read += n + int(size)
			return rest[n:][:size:size], nil
		case r.id == 0 && len(rest) == 0:
			return nil, io.EOF
		case r.id == 0:
			return nil, io.ErrUnexpectedEOF
		}
		response, err := r.remote.Poll(ctx, r.id)
		if err == nil {
			err = r.add(response)
		}
		if err != nil {
			return nil, err
		}
	}
}

// Close cancels the query unless it has ended.
func (r *Reader) Close() {
	if r.id != 0 {
		r.remote.Cancel(r.id)
		r.id = 0
	}
}
