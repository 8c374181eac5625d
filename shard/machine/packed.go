package machine

import (
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
)

// packedWindow is how far back a packed snapshot can refer. It covers several sections of
// devices. The memory for it is small beside the state, because a node takes one snapshot at
// a time.
const packedWindow = 1 << 20

// newPacker compresses a snapshot behind its magic. Its output depends only on its input.
func newPacker(w io.Writer) (*zstd.Encoder, error) {
	return zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(packedWindow), zstd.WithLowerEncoderMem(true))
}

// newUnpacker reads what newPacker has written. Memory is bounded by the window,
// whatever the frame promises.
func newUnpacker(r io.Reader) (*zstd.Decoder, error) {
	return zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(packedWindow))
}

// packer compresses the sections of a snapshot.
type packer interface {
	io.WriteCloser
	Flush() error
}

// fastBlock is the unit of S2 compression: a few sections, which stay in the CPU cache.
const fastBlock = 256 << 10

// fastPacker writes S2 streams with and without compression in turn. Their concatenation is one valid stream.
type fastPacker struct{ compressed, plain alternate }

func newFastPacker(w io.Writer) *fastPacker {
	compressed := s2.NewWriter(w, s2.WriterConcurrency(1), s2.WriterBlockSize(fastBlock))
	plain := s2.NewWriter(w, s2.WriterConcurrency(1), s2.WriterBlockSize(fastBlock), s2.WriterUncompressed())
	return &fastPacker{compressed: alternate{compressed, plain}, plain: alternate{plain, compressed}}
}

func (p *fastPacker) Write(b []byte) (int, error) { return p.compressed.Write(b) }

// Uncompressed serves device.Writer.Uncompressed.
func (p *fastPacker) Uncompressed() io.Writer { return p.plain }

func (p *fastPacker) Flush() error { return errors.Join(p.compressed.own.Flush(), p.plain.own.Flush()) }

func (p *fastPacker) Close() error { return errors.Join(p.compressed.own.Close(), p.plain.own.Close()) }

// alternate is one of two buffered writers to the same destination.
type alternate struct{ own, other *s2.Writer }

func (a alternate) Write(b []byte) (int, error) {
	if err := a.other.Flush(); err != nil {
		return 0, err
	}
	return a.own.Write(b)
}

// packerFor returns the compressor that belongs to a magic.
func packerFor(magic string, w io.Writer) (packer, error) {
	if magic == checkpointMagic {
		return newFastPacker(w), nil
	}
	return newPacker(w)
}

// unpackerFor reads the output of packerFor.
func unpackerFor(magic string, r io.Reader) (io.ReadCloser, error) {
	if magic == checkpointMagic {
		return io.NopCloser(s2.NewReader(r, s2.ReaderMaxBlockSize(fastBlock))), nil
	}
	z, err := newUnpacker(r)
	if err != nil {
		return nil, err
	}
	return z.IOReadCloser(), nil
}

// atEnd verifies that a packed snapshot ends where it should, its checksum
// included.
func atEnd(r io.Reader) error {
	switch n, err := io.ReadFull(r, make([]byte, 1)); {
	case n > 0:
		return fmt.Errorf("snapshot has trailing data after its last section")
	case err != io.EOF:
		return fmt.Errorf("end of snapshot: %w", err)
	}
	return nil
}

// countingWriter counts what it passes on.
type countingWriter struct {
	w io.Writer
	n int64
}

func (c *countingWriter) Write(b []byte) (int, error) {
	n, err := c.w.Write(b)
	c.n += int64(n)
	return n, err
}

// countingReader counts what it has passed on.
type countingReader struct {
	r io.Reader
	n int64
}

func (c *countingReader) Read(b []byte) (int, error) {
	n, err := c.r.Read(b)
	c.n += int64(n)
	return n, err
}
