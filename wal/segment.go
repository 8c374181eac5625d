package wal

import (
	"crypto/cipher"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

// segment is one file of the log that is in use or prepared for use.
type segment struct {
	segmentHeader
	name string // base name
	f    vfs.File
	key  segmentKey
	aead cipher.AEAD // of the data key; nil for a segment in the clear

	// use is held for reading while the file is read, and for writing by the
	// janitor before the file gets another name and another life.
	use sync.RWMutex

	base   atomic.Int64 // where the checkpoint at its start ends
	end    atomic.Int64 // where records end
	live   atomic.Int64 // bytes of the records of live entries
	sealed atomic.Bool  // full; read only from here on
	rotten atomic.Bool  // damage was reported
	unread atomic.Int64 // when the disk first could not read it, ns; 0 for never
}

func (s *segment) id() uint32 { return uint32(s.seq) }

// dead is the room in the segment that live entries do not take. Header and
// checkpoint do not count: rewriting the segment would not save them.
func (s *segment) dead() int64 { return s.bytes - s.base.Load() - s.live.Load() }

// share is the part of a segment's room that live entries take.
func (s *segment) share() float64 {
	return float64(s.live.Load()) / float64(max(1, s.bytes-s.base.Load()))
}

// corrupt describes damage in the segment.
func (s *segment) corrupt(off int64, reason string, err error) *CorruptError {
	return &CorruptError{Segment: s.name, Offset: off, Reason: reason, Err: err}
}

// unreadableFor is how long a running log waits for a disk that does not read before it reports
// damage. Storage that several nodes share may be away for a moment, and all of them would
// give up their logs.
const unreadableFor = 30 * time.Second

// lasting takes note that the disk could not read the segment, and reports whether that has been
// so for long.
func (s *segment) lasting(now time.Time, patience time.Duration) bool {
	first := s.unread.Load()
	if since := now.Sub(time.Unix(0, first)); first > 0 && since <= 10*patience {
		return since >= patience
	}
	s.unread.Store(now.UnixNano())
	return patience == 0
}

// readAt fills b from off on. The caller needs the first need bytes, the rest is read
// ahead. What the disk cannot read, not even at the second attempt, may have been
// acknowledged, so it is damage like a byte that has changed.
func (s *segment) readAt(b []byte, off int64, need int) (n int, err error) {
	for range 2 {
		if n, err = s.f.ReadAt(b, off); n >= need || !errors.Is(err, syscall.EIO) {
			break
		}
	}
	switch {
	case n >= need:
		return n, nil
	case errors.Is(err, io.EOF):
		return n, io.EOF
	case errors.Is(err, syscall.EIO):
		return n, s.corrupt(off+int64(n), "disk read error", err)
	}
	return n, fmt.Errorf("read segment %s at %d: %w", s.name, off, err)
}

// readRecord reads and verifies the record at loc and returns it in the clear.
func (s *segment) readRecord(loc location) ([]byte, error) {
	raw := make([]byte, loc.size)
	if _, err := s.readAt(raw, int64(loc.offset), len(raw)); errors.Is(err, io.EOF) {
		return nil, s.corrupt(int64(loc.offset), "file is truncated", nil)
	} else if err != nil {
		return nil, err
	}
	if _, err := decodeRecord(raw, s.key); err != nil {
		return nil, s.corrupt(int64(loc.offset), "entry cannot be read", err)
	}
	if s.aead != nil {
		return s.unseal(nil, raw, int64(loc.offset))
	}
	return raw, nil
}

// openSegment opens one file and reads its header. An encrypted one needs its
// operator key.
func openSegment(fs vfs.FS, dir, name string, readOnly bool, keys []Key) (*segment, error) {
	open := fs.Open
	if readOnly {
		open = fs.OpenRead
	}
	f, err := open(filepath.Join(dir, name))
	if err != nil {
		return nil, fmt.Errorf("open log segment: %w", err)
	}
	s := &segment{name: name, f: f}
	err = s.readHeader()
	if err == nil {
		err = s.unlock(keys)
	}
	if err != nil {
		_ = f.Close()
		return nil, err
	}
	return s, nil
}

func (s *segment) readHeader() error {
	seq, ok := parseSegmentName(s.name)
	if !ok {
		return fmt.Errorf("log segment %s: name is not 16 hexadecimal digits", s.name)
	}
	size, err := s.f.Size()
	if err != nil {
		return fmt.Errorf("size of log segment %s: %w", s.name, err)
	}
	if size < headerUsed {
		return s.corrupt(size, "file is truncated", nil)
	}
	b := make([]byte, headerUsed)
	if _, err := s.readAt(b, 0, len(b)); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if s.segmentHeader, err = decodeHeader(b); errors.Is(err, errVersion) {
		return fmt.Errorf("log segment %s: %w", s.name, err)
	} else if err != nil {
		return s.corrupt(0, "header cannot be read", err)
	}
	if s.seq != seq {
		return s.corrupt(16, fmt.Sprintf("header says %s", segmentName(s.seq)), nil)
	}
	if size < s.bytes {
		return s.corrupt(size, fmt.Sprintf("file is truncated, expected %d bytes", s.bytes), nil)
	}
	s.key = newSegmentKey(s.logID, s.seq)
	s.base.Store(headerBytes)
	s.end.Store(headerBytes)
	return nil
}
