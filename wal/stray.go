package wal

import (
	"bytes"
	"encoding/binary"
	"fmt"
)

// Stray is a byte that nothing in a log has written: no entry is lost, but the disk
// or somebody else changes files.
type Stray struct {
	Segment string
	Offset  int64
}

func (s Stray) String() string {
	return fmt.Sprintf("log segment %s has a stray byte at offset %d: no entry is lost, but check the disk and whether another process writes to this directory", s.Segment, s.Offset)
}

// strays looks where no checksum reaches: behind the header, between the records, and
// behind the last one, which is at end. The first one of each segment is enough. torn is
// how much behind end a commit may have left that a power loss cut short: what is whole
// of it is zeroed at the next start, parts of records stay.
func (s *segment) strays(end, torn int64) (off int64, found bool, err error) {
	w := &window{s: s}
	if off, found, err = w.nonzero(headerUsed, headerBytes); found || err != nil {
		return off, found, err
	}
	for off = headerBytes; end-off >= recordHeaderMin; {
		head, err := w.bytes(off, recordHeaderMin)
		if err != nil {
			return 0, false, err
		}
		n, err := recordSize(head, s.key, s.bytes-off)
		if err != nil {
			return 0, false, s.corrupt(off, "record cannot be read", err)
		}
		next := off + int64(align(n))
		if at, found, err := w.nonzero(off+int64(n), next); found || err != nil {
			return at, found, err
		}
		off = next
	}
	off, found, err = w.nonzero(end+torn, s.bytes)
	if !found || err != nil {
		return off, found, err
	}
	old, err := s.reused(end)
	return off, !old, err
}

// nonzero finds the first byte in [from, to) that is not zero.
func (w *window) nonzero(from, to int64) (off int64, found bool, err error) {
	for from < to {
		b, err := w.bytes(from, int(min(windowBytes, to-from)))
		if err != nil {
			return 0, false, err
		}
		if i := len(b) - len(bytes.TrimLeft(b, "\x00")); i < len(b) {
			return from + int64(i), true, nil
		}
		from += int64(len(b))
	}
	return 0, false, nil
}

// livesMax is how many segments back a file may have had its earlier life; it is
// pinned no longer, because the janitor moves old entries on.
const livesMax = 1 << 16

// reused reports whether there is a record of an earlier life of the file from off on.
// It begins with the key of that life, which follows from the segment's sequence then.
func (s *segment) reused(off int64) (bool, error) {
	keys := map[uint32]bool{}
	for seq := s.seq - min(s.seq-1, livesMax); seq < s.seq; seq++ {
		keys[uint32(newSegmentKey(s.logID, seq))] = true
	}
	for w := (&window{s: s}); off < s.bytes; {
		b, err := w.bytes(off, int(min(windowBytes, s.bytes-off)))
		if err != nil {
			return false, err
		}
		for i := 0; i+recordAlign <= len(b); i += recordAlign {
			if keys[binary.LittleEndian.Uint32(b[i:])] {
				return true, nil
			}
		}
		off += int64(len(b))
	}
	return false, nil
}
