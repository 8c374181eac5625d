package transfer

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

// The kinds of frames.
const (
	frameHead  = 'h'
	frameData  = 'd'
	frameError = 'e'
	frameEnd   = 'z'
)

const (
	frameHeadBytes = 9
	dataBytesMax   = 256 << 10
	// frameBytesMax bounds a head: that of a snapshot takes 250 bytes for each file of its shard.
	frameBytesMax = 64 << 20
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Writer writes a stream.
type Writer struct{ w *bufio.Writer }

// NewWriter begins a stream.
func NewWriter(w io.Writer) *Writer { return &Writer{bufio.NewWriterSize(w, 64<<10)} }

func (w *Writer) frame(kind byte, body []byte) error {
	head := binary.LittleEndian.AppendUint32([]byte{kind}, uint32(len(body)))
	head = binary.LittleEndian.AppendUint32(head, crc32.Update(crc32.Checksum(head, castagnoli), castagnoli, body))
	_, _ = w.w.Write(head) // a bufio.Writer keeps its error
	_, err := w.w.Write(body)
	return err
}

// Item begins an item with the bytes of body, which may be nil.
func (w *Writer) Item(head any, body io.Reader) error {
	b, err := json.Marshal(head)
	if err == nil {
		err = w.frame(frameHead, b)
	}
	if err == nil && body != nil {
		_, err = io.Copy(w, body)
	}
	return err
}

// Write adds bytes to the item.
func (w *Writer) Write(p []byte) (n int, err error) {
	for n < len(p) {
		part := p[n:min(len(p), n+dataBytesMax)]
		if err := w.frame(frameData, part); err != nil {
			return n, err
		}
		n += len(part)
	}
	return n, nil
}

// End ends the stream, with an error if cause is one. It returns that, or its own.
func (w *Writer) End(cause error) error {
	if cause != nil {
		_ = w.frame(frameError, []byte(cause.Error())) // without it the stream has broken off, which is an error too
		_ = w.w.Flush()
		return cause
	}
	_ = w.frame(frameEnd, nil) // Flush has the error
	return w.w.Flush()
}

// SenderError is the error with which a stream has ended.
type SenderError string

func (e SenderError) Error() string { return string(e) }

// Reader reads a stream.
type Reader struct {
	r    io.Reader
	kind byte // of the frame in body; 0 before the first
	body bytes.Buffer
	err  error
}

// NewReader reads nothing behind the end of the stream.
func NewReader(r io.Reader) *Reader { return &Reader{r: r} }

// frame reads the next frame, or sets err.
func (r *Reader) frame() {
	var head [frameHeadBytes]byte
	r.body.Reset()
	_, err := io.ReadFull(r.r, head[:])
	size := binary.LittleEndian.Uint32(head[1:])
	if err == nil && size <= frameBytesMax {
		_, err = io.CopyN(&r.body, r.r, int64(size))
	}
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	switch r.kind = head[0]; {
	case err != nil:
		r.err = fmt.Errorf("stream interrupted: %w", err)
	case size > frameBytesMax || crc32.Update(crc32.Checksum(head[:5], castagnoli), castagnoli, r.body.Bytes()) != binary.LittleEndian.Uint32(head[5:]):
		r.err = errors.New("stream corrupted in transit")
	case r.kind == frameError:
		r.err = SenderError(r.body.String())
	case r.kind != frameHead && r.kind != frameData && r.kind != frameEnd:
		r.err = fmt.Errorf("stream frame kind %d is not supported by this version", r.kind)
	}
}

// Next goes to the next item and reads its head. After false, Err says whether that is the end.
func (r *Reader) Next(head any) bool {
	for r.err == nil && r.kind != frameHead && r.kind != frameEnd {
		r.frame()
	}
	if r.err != nil || r.kind == frameEnd {
		return false
	}
	r.err, r.kind = json.Unmarshal(r.body.Bytes(), head), frameData
	r.body.Reset()
	return r.err == nil
}

// First is Next for a stream that has to have an item.
func (r *Reader) First(head any) error {
	if !r.Next(head) && r.err == nil {
		r.err = errors.New("the stream is empty")
	}
	return r.err
}

// Read reads the bytes of the item. They end with io.EOF only if they are all.
func (r *Reader) Read(p []byte) (int, error) {
	for r.err == nil && r.kind == frameData && r.body.Len() == 0 {
		r.frame()
	}
	switch {
	case r.err != nil:
		return 0, r.err
	case r.kind != frameData:
		return 0, io.EOF
	}
	return r.body.Read(p)
}

// Err is what has ended the stream before its end.
func (r *Reader) Err() error { return r.err }
