package device

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// A snapshot is a row of sections, each with its length in front. The part of a component is as
// many of them as it likes, none of them empty.

// SectionBytesMax bounds one section; the changes of four decided flushes of a
// shard with millions of devices stay below it.
const SectionBytesMax = 4 << 30

// sectionRecords is how many records a section holds: some 100 KB, so that neither end of a
// snapshot needs memory for more.
const sectionRecords = 256

// Writer writes sections.
type Writer struct{ W io.Writer }

// Uncompressed returns a Writer to the same snapshot, for data that does not repay compression.
func (w Writer) Uncompressed() Writer {
	if c, ok := w.W.(interface{ Uncompressed() io.Writer }); ok {
		return Writer{c.Uncompressed()}
	}
	return w
}

// Section writes one section.
func (w Writer) Section(b []byte) error {
	if err := w.Begin(int64(len(b))); err != nil {
		return err
	}
	_, err := w.W.Write(b)
	return err
}

// Begin starts a section that is too large to buffer. The caller writes exactly size bytes to W.
func (w Writer) Begin(size int64) error {
	if size > SectionBytesMax {
		return fmt.Errorf("section of %d bytes exceeds the limit of %d", size, int64(SectionBytesMax))
	}
	_, err := w.W.Write(binary.LittleEndian.AppendUint64(nil, uint64(size)))
	return err
}

// Records writes n records, many to a section. pass is told, now and then, before which number
// nothing is needed any more.
func (w Writer) Records(n uint32, record func(b []byte, i uint32) []byte, pass func(uint32)) error {
	var b []byte
	for from := uint32(0); from < n; from += sectionRecords {
		b = b[:0]
		to := min(from+sectionRecords, n)
		for i := from; i < to; i++ {
			b = record(b, i)
		}
		pass(to)
		if err := w.Section(b); err != nil {
			return err
		}
	}
	return nil
}

// Reader reads what a Writer has written.
type Reader struct{ R io.Reader }

// Begin returns the next section as a stream, which the caller reads to its end.
func (r Reader) Begin() (*io.LimitedReader, error) {
	var n [8]byte
	if _, err := io.ReadFull(r.R, n[:]); err != nil {
		return nil, err
	}
	size := binary.LittleEndian.Uint64(n[:])
	if size > SectionBytesMax {
		return nil, fmt.Errorf("section of %d bytes exceeds the limit of %d", size, int64(SectionBytesMax))
	}
	return &io.LimitedReader{R: r.R, N: int64(size)}, nil
}

// Bytes reads one section. Memory grows with what arrives, not with what the length promises.
func (r Reader) Bytes() ([]byte, error) { return r.readInto(new(bytes.Buffer)) }

func (r Reader) readInto(b *bytes.Buffer) ([]byte, error) {
	section, err := r.Begin()
	if err != nil {
		return nil, err
	}
	size := section.N
	b.Reset()
	b.Grow(int(min(size, 1<<20)) + bytes.MinRead) // without the spare room, reading the end doubles the buffer
	if _, err := io.CopyN(b, r.R, size); err != nil {
		return nil, fmt.Errorf("section of %d bytes ends after %d: %w", size, b.Len(), err)
	}
	return b.Bytes(), nil
}

// Section reads one section, of which decode has to read everything. Its errors latch in the
// wire.Reader, or are returned.
func (r Reader) Section(name string, decode func(*wire.Reader) error) error {
	return r.decodeSection(new(bytes.Buffer), name, decode)
}

func (r Reader) decodeSection(buffer *bytes.Buffer, name string, decode func(*wire.Reader) error) error {
	b, err := r.readInto(buffer)
	if err != nil {
		return fmt.Errorf("read %s: %w", name, err)
	}
	in := wire.NewReader(b)
	if err := decode(in); err != nil {
		return fmt.Errorf("decode %s: %w", name, err)
	}
	switch {
	case in.Err() != nil:
		return fmt.Errorf("decode %s: %w", name, in.Err())
	case in.Len() > 0:
		return fmt.Errorf("decode %s: %d trailing bytes", name, in.Len())
	}
	return nil
}

// Records reads n records.
func (r Reader) Records(name string, n uint32, record func(in *wire.Reader, i uint32) error) error {
	return r.records(func() *bytes.Buffer { return new(bytes.Buffer) }, name, n, record)
}

// BorrowedRecords is Records for a decoder that keeps no reference to its input. It leaves no garbage.
func (r Reader) BorrowedRecords(name string, n uint32, record func(in *wire.Reader, i uint32) error) error {
	var buffer bytes.Buffer
	return r.records(func() *bytes.Buffer { return &buffer }, name, n, record)
}

func (r Reader) records(buffer func() *bytes.Buffer, name string, n uint32, record func(*wire.Reader, uint32) error) error {
	for i := uint32(0); i < n; {
		err := r.decodeSection(buffer(), name, func(in *wire.Reader) error {
			for to := min(i+sectionRecords, n); i < to; i++ {
				if err := record(in, i); err != nil {
					return fmt.Errorf("number %d: %w", i, err)
				}
				if in.Err() != nil {
					return fmt.Errorf("number %d: %w", i, in.Err())
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
