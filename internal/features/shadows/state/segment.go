package state

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/atrest"
	"github.com/sluice-iot/sluice/internal/lib/wire"
)

const (
	frameHead = 8 // size and checksum
	// tailBytes is how much is written at a time. A shard with less has no file.
	tailBytes = 64 << 10
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	errFrame   = errors.New("data read differs from data written")
)

// segment is frames in a file without a name, and the latest of them in memory. The file is never synced and ends with the
// process: a start makes it anew from snapshot and log. What cannot be written stays in memory.
type segment struct {
	dir        string
	size, live uint32 // under the lock of the shard

	mu      sync.RWMutex // views read while frames are appended
	file    *atrest.TempFile
	written uint32
	tail    []byte
}

func (s *segment) append(key string, record []byte) (at, size uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := len(s.tail)
	s.tail = append(wire.AppendString(append(s.tail, make([]byte, frameHead)...), key), record...)
	frame := s.tail[before:]
	at, size = s.size, uint32(len(frame))
	binary.LittleEndian.PutUint32(frame, size)
	binary.LittleEndian.PutUint32(frame[4:], crc32.Checksum(frame[frameHead:], castagnoli))
	if s.size += size; len(s.tail)/tailBytes > before/tailBytes {
		s.flush()
	}
	return at, size
}

// seal says that nothing more is appended.
func (s *segment) seal() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.flush(); len(s.tail) == 0 {
		s.tail = nil
	}
}

func (s *segment) flush() {
	if s.dir == "" {
		return
	}
	if s.file == nil {
		f, err := atrest.CreateTemp(s.dir, "shadows-*.tmp")
		if err != nil {
			return
		}
		s.file = f
	}
	if _, err := s.file.WriteAt(s.tail, int64(s.written)); err == nil {
		s.written, s.tail = s.size, s.tail[:0]
	}
}

func (s *segment) close() {
	if s.file != nil {
		_ = s.file.Close() // it has no name: nothing is left of it
	}
}

func (s *segment) read(at, size uint32) ([]byte, error) {
	s.mu.RLock()
	if at >= s.written {
		defer s.mu.RUnlock()
		if rest := s.tail[min(int(at-s.written), len(s.tail)):]; int(size) <= len(rest) {
			return append([]byte(nil), rest[:size]...), nil
		}
		return nil, errFrame
	}
	file := s.file
	s.mu.RUnlock()
	b := make([]byte, size)
	_, err := file.ReadAt(b, int64(at))
	return b, err
}

// frame reads one and checks it.
func (s *segment) frame(at, size uint32) (key string, record []byte, err error) {
	b, err := s.read(at, size)
	if err == nil && (size <= frameHead || binary.LittleEndian.Uint32(b[4:]) != crc32.Checksum(b[frameHead:], castagnoli)) {
		err = errFrame
	}
	if err != nil {
		return "", nil, fmt.Errorf("read shadow from a temporary file in %s (recreated on restart): %w", s.dir, err)
	}
	in := wire.NewReader(b[frameHead:])
	return in.String(), in.Rest(), nil
}

// next reads the frame at a place, whose size is not known.
func (s *segment) next(at uint32) (key string, record []byte, size uint32, err error) {
	head, err := s.read(at, frameHead)
	if err != nil {
		return "", nil, 0, err
	}
	if size = binary.LittleEndian.Uint32(head); size > s.size-at {
		return "", nil, 0, errFrame
	}
	key, record, err = s.frame(at, size)
	return key, record, size, err
}
