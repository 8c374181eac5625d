package blob

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"path/filepath"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

const (
	// chunkBytes have one checksum: so much is read for the smallest block that a device asks for.
	chunkBytes = 32 << 10
	sumBytes   = 4
	// syncChunks are written between two syncs, 8 MiB: the log shares the disk, and its commits wait behind what is dirty.
	syncChunks = 256

	suffix    = ".fw"
	temporary = ".tmp"
)

var (
	// ErrMismatch is wrapped where the bytes are not those of their Ref.
	ErrMismatch = errors.New("file does not match its manifest")
	errDamaged  = errors.New("the copy is corrupt")
	castagnoli  = crc32.MakeTable(crc32.Castagnoli)
)

// checksum begins with the number of the chunk, so that one in the wrong place does not pass.
func checksum(chunk []byte, number int64) uint32 {
	return crc32.Update(uint32(number+1), castagnoli, chunk)
}

func (s *Store) path(sum string) string { return filepath.Join(s.cfg.Dir, sum+suffix) }

// write makes the local copy.
func (s *Store) write(ref Ref, body io.Reader) (err error) {
	if err := s.cfg.Room(ref.Size); err != nil {
		return err
	}
	if err := s.fs.MkdirAll(s.cfg.Dir); err != nil {
		return err
	}
	name := filepath.Join(s.cfg.Dir, rand.Text()+temporary)
	f, err := s.fs.Create(name)
	if err != nil {
		return err
	}
	if err = errors.Join(fill(f, ref, body), f.Close()); err == nil {
		err = s.install(name, ref)
	}
	if err != nil {
		_ = s.fs.Remove(name) // or the next start does
	}
	return err
}

func (s *Store) install(name string, ref Ref) error {
	s.names.Lock()
	defer s.names.Unlock()
	if err := s.fs.Rename(name, s.path(ref.SHA256)); err != nil {
		return err
	}
	if err := s.fs.SyncDir(s.cfg.Dir); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.have[ref.SHA256] = true
	delete(s.lacking, ref.SHA256)
	return nil
}

func fill(f vfs.File, ref Ref, body io.Reader) error {
	hash, buf := sha256.New(), make([]byte, chunkBytes+sumBytes)
	for number := int64(0); number*chunkBytes < ref.Size; number++ {
		chunk := buf[:min(chunkBytes, ref.Size-number*chunkBytes)]
		if n, err := io.ReadFull(body, chunk); errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return fmt.Errorf("%w: truncated after %d of %d bytes", ErrMismatch, number*chunkBytes+int64(n), ref.Size)
		} else if err != nil {
			return err
		}
		hash.Write(chunk)
		if _, err := f.WriteAt(binary.LittleEndian.AppendUint32(chunk, checksum(chunk, number)), number*(chunkBytes+sumBytes)); err != nil {
			return err
		}
		if (number+1)%syncChunks == 0 {
			if err := f.Fdatasync(); err != nil {
				return err
			}
		}
	}
	if n, _ := io.ReadFull(body, buf[:1]); n > 0 {
		return fmt.Errorf("%w: larger than %d bytes", ErrMismatch, ref.Size)
	}
	if got := hex.EncodeToString(hash.Sum(nil)); got != ref.SHA256 {
		return fmt.Errorf("%w: its SHA-256 is %s, not %s", ErrMismatch, got, ref.SHA256)
	}
	return f.Fdatasync()
}

// readChunk returns the chunk of a number in buf, which has room for one and its checksum.
func readChunk(f vfs.File, ref Ref, number int64, buf []byte) ([]byte, error) {
	size := min(chunkBytes, ref.Size-number*chunkBytes)
	if n, err := f.ReadAt(buf[:size+sumBytes], number*(chunkBytes+sumBytes)); int64(n) < size+sumBytes {
		return nil, fmt.Errorf("%w: read chunk %d: %w", errDamaged, number, err)
	}
	if binary.LittleEndian.Uint32(buf[size:]) != checksum(buf[:size], number) {
		return nil, fmt.Errorf("%w: checksum mismatch in chunk %d", errDamaged, number)
	}
	return buf[:size], nil
}
