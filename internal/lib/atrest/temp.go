package atrest

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"os"
	"slices"
	"sync"
)

// TempFile is an unlinked file, encrypted with AES-256-CTR under a random key that is never stored. It is for data
// that is appended, and read back by the same process. It does not detect changes.
type TempFile struct {
	file  *os.File
	block cipher.Block
}

// CreateTemp is os.CreateTemp for a TempFile.
func CreateTemp(dir, pattern string) (*TempFile, error) {
	var key [32]byte
	_, _ = rand.Read(key[:]) // never fails
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, err
	}
	f, err := os.CreateTemp(dir, pattern)
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &TempFile{file: f, block: block}, nil
}

// xor applies the key stream from an offset of the file on.
func (f *TempFile) xor(dst, src []byte, off int64) {
	var iv, skipped [aes.BlockSize]byte
	binary.BigEndian.PutUint64(iv[8:], uint64(off/aes.BlockSize))
	stream := cipher.NewCTR(f.block, iv[:])
	stream.XORKeyStream(skipped[:], skipped[:off%aes.BlockSize])
	stream.XORKeyStream(dst, src)
}

// writeBytes are encrypted and written at a time.
const writeBytes = 128 << 10

var writeBuffers = sync.Pool{New: func() any { return new([writeBytes]byte) }}

// WriteAt implements io.WriterAt.
func (f *TempFile) WriteAt(p []byte, off int64) (int, error) {
	buffer := writeBuffers.Get().(*[writeBytes]byte)
	defer writeBuffers.Put(buffer)
	written := 0
	for part := range slices.Chunk(p, writeBytes) {
		at := off + int64(written)
		f.xor(buffer[:], part, at)
		n, err := f.file.WriteAt(buffer[:len(part)], at)
		if written += n; err != nil {
			return written, err
		}
	}
	return written, nil
}

// ReadAt implements io.ReaderAt.
func (f *TempFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.file.ReadAt(p, off)
	if n > 0 {
		f.xor(p[:n], p[:n], off)
	}
	return n, err
}

// Close frees the disk space. The garbage collector does the same for an unreachable file.
func (f *TempFile) Close() error { return f.file.Close() }
