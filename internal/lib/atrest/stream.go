package atrest

import (
	"bufio"
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

const (
	magic      = "SLCRYPT"
	version    = 1
	idAt       = len(magic) + 1
	idBytes    = 16
	saltAt     = idAt + idBytes
	chunkBytes = 64 << 10
	tagBytes   = 16

	// HeaderBytes is how much of a stream KeyID needs.
	HeaderBytes = saltAt + 32
)

// KeyID names the key of a stream that begins with head, "" if the data is plain.
func KeyID(head []byte) string {
	if len(head) < HeaderBytes || !bytes.HasPrefix(head, []byte(magic)) {
		return ""
	}
	return string(head[idAt:saltAt])
}

// chunks seals or opens the chunks of one stream, in order.
type chunks struct {
	aead cipher.AEAD
	next uint64
}

func newChunks(key *Key, header []byte) (chunks, error) {
	secret, err := hkdf.Key(sha256.New, key.Secret[:], header[saltAt:], string(header[:saltAt]), 32)
	if err != nil {
		return chunks{}, err
	}
	block, err := aes.NewCipher(secret)
	if err != nil {
		return chunks{}, err
	}
	aead, err := cipher.NewGCM(block)
	return chunks{aead: aead}, err
}

func (c *chunks) nonce(last bool) []byte {
	nonce := make([]byte, c.aead.NonceSize())
	binary.LittleEndian.PutUint64(nonce, c.next)
	if c.next++; last {
		nonce[len(nonce)-1] = 1
	}
	return nonce
}

type writer struct {
	chunks
	w   io.Writer
	buf []byte
	err error
}

type plainWriter struct{ io.Writer }

func (plainWriter) Close() error { return nil }

// NewWriter encrypts to w with the current key, or passes data through without one. Close ends the stream and leaves w open.
func (k *Keyring) NewWriter(w io.Writer) (io.WriteCloser, error) {
	if k.Current() == "" {
		return plainWriter{w}, nil
	}
	header := make([]byte, HeaderBytes)
	copy(header, magic)
	header[len(magic)] = version
	copy(header[idAt:saltAt], k.keys[0].ID)
	_, _ = rand.Read(header[saltAt:]) // never fails
	c, err := newChunks(&k.keys[0], header)
	if err == nil {
		_, err = w.Write(header)
	}
	if err != nil {
		return nil, fmt.Errorf("begin encrypted stream: %w", err)
	}
	return &writer{chunks: c, w: w}, nil
}

func (w *writer) Write(p []byte) (n int, err error) {
	for n < len(p) && w.err == nil {
		take := min(len(p)-n, chunkBytes-len(w.buf))
		w.buf, n = append(w.buf, p[n:n+take]...), n+take
		if len(w.buf) == chunkBytes {
			w.flush(false)
		}
	}
	return n, w.err
}

func (w *writer) flush(last bool) {
	w.buf = w.aead.Seal(w.buf[:0], w.nonce(last), w.buf, nil)
	_, w.err = w.w.Write(w.buf)
	w.buf = w.buf[:0]
}

func (w *writer) Close() error {
	if w.err == nil {
		w.flush(true)
	}
	return w.err
}

type reader struct {
	chunks
	r     io.Reader
	buf   []byte
	plain []byte // the unread part of buf
	err   error  // after plain
}

// NewReader decrypts the size bytes of r, or passes them through if they are plain, and returns the size of the result.
// The error wraps ErrKey if the key is missing.
func (k *Keyring) NewReader(r io.Reader, size int64) (io.Reader, int64, error) {
	in := bufio.NewReader(r)
	header, err := in.Peek(HeaderBytes)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, 0, err
	}
	id := KeyID(header)
	if id == "" {
		return in, size, nil
	}
	if v := header[len(magic)]; v != version {
		return nil, 0, fmt.Errorf("encrypted with format %d, but this program supports only %d: use a later release", v, version)
	}
	key, err := k.find(id)
	if err != nil {
		return nil, 0, err
	}
	c, err := newChunks(key, header)
	if err != nil {
		return nil, 0, err
	}
	_, _ = in.Discard(HeaderBytes) // they are buffered
	body := max(0, size-int64(HeaderBytes))
	tags := (body/(chunkBytes+tagBytes) + 1) * tagBytes
	return &reader{chunks: c, r: in, buf: make([]byte, min(body+1, chunkBytes+tagBytes))}, max(0, body-tags), nil
}

func (r *reader) Read(p []byte) (int, error) {
	for len(r.plain) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.plain, r.err = r.chunk()
	}
	n := copy(p, r.plain)
	r.plain = r.plain[n:]
	return n, nil
}

// chunk returns io.EOF together with the last chunk.
func (r *reader) chunk() ([]byte, error) {
	n, err := io.ReadFull(r.r, r.buf)
	last := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	if err != nil && !last {
		return nil, err
	}
	plain, err := r.aead.Open(r.buf[:0], r.nonce(last), r.buf[:n], nil)
	switch {
	case err != nil:
		return nil, fmt.Errorf("decrypt chunk %d: %w", r.next-1, err)
	case last:
		return plain, io.EOF
	}
	return plain, nil
}

// Seal returns data as a stream under the current key, or data itself without one.
func (k *Keyring) Seal(data []byte) ([]byte, error) {
	if k.Current() == "" {
		return data, nil
	}
	var out bytes.Buffer
	w, err := k.NewWriter(&out)
	if err != nil {
		return nil, err
	}
	_, _ = w.Write(data) // Close has the error
	err = w.Close()
	return out.Bytes(), err
}

// Open reverses Seal.
func (k *Keyring) Open(data []byte) ([]byte, error) {
	if KeyID(data) == "" {
		return data, nil
	}
	r, _, err := k.NewReader(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}
