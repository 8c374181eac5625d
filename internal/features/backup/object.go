package backup

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/wal"
)

// Objects is where a repository is. It is implemented by *bucket.S3 and bucket.Dir.
type Objects interface {
	// List gives the keys below a prefix, in any order.
	List(ctx context.Context, prefix string) ([]string, error)
	// Get writes an object to w; fs.ErrNotExist if there is none.
	Get(ctx context.Context, key string, w io.Writer) error
	// Put makes an object durable, whole or not at all.
	Put(ctx context.Context, key string, body io.Reader, size int64) error
	// Remove deletes an object, if there is one.
	Remove(ctx context.Context, key string) error
}

// Repository has the backups of a cluster. Its methods may be called from any goroutine.
type Repository struct {
	objects Objects
	prefix  string
	keys    []wal.Key
	written atomic.Int64
	read    atomic.Int64
}

// Open talks to nobody yet. The first key encrypts, all of them decrypt; without any, nothing is encrypted.
func Open(objects Objects, prefix string, keys []wal.Key) *Repository {
	return &Repository{objects: objects, prefix: prefix, keys: keys}
}

// Traffic counts the bytes of the objects that were written, and of those that were read for their content.
func (r *Repository) Traffic() (written, read int64) { return r.written.Load(), r.read.Load() }

// ErrKey is wrapped where an object was written with another key, or with none.
var ErrKey = errors.New("wrong key")

// DamageError is about an object that is missing, or not as it was written.
type DamageError struct{ Key, Why string }

func (e *DamageError) Error() string { return "object " + e.Key + " " + e.Why }

// StoreError is one of the bucket or the directory.
type StoreError struct {
	Doing string
	Err   error
}

func (e *StoreError) Error() string { return "repository: " + e.Doing + ": " + e.Err.Error() }
func (e *StoreError) Unwrap() error { return e.Err }

const (
	objectMagic   = "SLBK"
	objectVersion = 1
	keyIDBytes    = 4
	headBytes     = len(objectMagic) + 1 + keyIDBytes
	// objectBytesMax bounds what is read of one: a part of a blob, or a manifest of 4,096 shards.
	objectBytesMax = 64 << 20
	// objectTimeMax bounds one request, so that a store that has gone silent does not stop backups for ever.
	objectTimeMax = 2 * time.Minute
)

// keyID is zero for no key.
func keyID(k *wal.Key) (id [keyIDBytes]byte) {
	if k != nil {
		b, _ := hex.DecodeString(k.ID()) // it has just been encoded
		copy(id[:], b)
	}
	return id
}

// fingerprint is that of the key that encrypts, "" for none.
func (r *Repository) fingerprint() string {
	if len(r.keys) == 0 {
		return ""
	}
	return r.keys[0].ID()
}

// cipherOf has a key for one object, so that random nonces never run out and no object passes for another.
func cipherOf(k *wal.Key, name string) (cipher.AEAD, error) {
	key, err := hkdf.Key(sha256.New, k[:], nil, "sluice backup v1 "+name, 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

func checksum(name string, object []byte) []byte {
	h := sha256.New()
	h.Write(append([]byte(name), 0))
	h.Write(object)
	return h.Sum(nil)
}

func (r *Repository) seal(name string, content []byte) ([]byte, error) {
	var key *wal.Key
	if len(r.keys) > 0 {
		key = &r.keys[0]
	}
	id := keyID(key)
	out := append(append(append(make([]byte, 0, len(content)+128), objectMagic...), objectVersion), id[:]...)
	if key == nil {
		out = append(out, content...)
	} else {
		box, err := cipherOf(key, name)
		if err != nil {
			return nil, err
		}
		out = box.Seal(out, nil, content, nil)
	}
	return append(out, checksum(name, out)...), nil // it tells damage from a wrong key
}

func (r *Repository) unseal(name string, object []byte) ([]byte, error) {
	end := len(object) - sha256.Size
	if end < headBytes || !bytes.HasPrefix(object, []byte(objectMagic)) || !bytes.Equal(object[end:], checksum(name, object[:end])) {
		return nil, &DamageError{r.prefix + name, "is damaged: checksum mismatch"}
	}
	if err := format.Check("object "+r.prefix+name, object[len(objectMagic)], objectVersion, objectVersion); err != nil {
		return nil, err
	}
	id, body := [keyIDBytes]byte(object[headBytes-keyIDBytes:]), object[headBytes:end]
	switch plain := id == keyID(nil); {
	case plain && len(r.keys) == 0:
		return body, nil
	case plain:
		return nil, fmt.Errorf("%w: the repository is not encrypted: use --unencrypted instead of a key", ErrKey)
	}
	for i := range r.keys {
		if keyID(&r.keys[i]) != id {
			continue
		}
		box, err := cipherOf(&r.keys[i], name)
		if err != nil {
			return nil, err
		}
		if body, err = box.Open(body[:0], nil, body, nil); err != nil {
			return nil, &DamageError{r.prefix + name, "failed authentication: it was modified without the key"}
		}
		return body, nil
	}
	return nil, fmt.Errorf("%w: object %s is encrypted with a key that was not provided (fingerprint starts with %x): pass it with --key-file", ErrKey, r.prefix+name, id)
}

// put writes an object and reads it back.
func (r *Repository) put(ctx context.Context, name string, content []byte) error {
	object, err := r.seal(name, content)
	if err != nil {
		return err
	}
	within, cancel := context.WithTimeout(ctx, objectTimeMax)
	defer cancel()
	if err := r.objects.Put(within, r.prefix+name, bytes.NewReader(object), int64(len(object))); err != nil {
		return &StoreError{"put " + r.prefix + name, err}
	}
	back, err := r.fetch(ctx, name)
	if err == nil && !bytes.Equal(back, object) {
		err = fmt.Errorf("the data read back for %s differs from the data written", r.prefix+name)
	}
	r.written.Add(int64(len(object)))
	return err
}

// bounded takes no more than an object can have.
type bounded struct{ b []byte }

func (w *bounded) Write(p []byte) (int, error) {
	w.b = append(w.b, p[:min(len(p), objectBytesMax-len(w.b))]...)
	return len(p), nil
}

// fetchTries are for a connection that breaks while an object comes, which the client of S3 does not try again.
const fetchTries = 3

func (r *Repository) fetch(ctx context.Context, name string) ([]byte, error) {
	for try := 1; ; try++ {
		var got bounded
		within, cancel := context.WithTimeout(ctx, objectTimeMax)
		err := r.objects.Get(within, r.prefix+name, &got)
		cancel()
		switch {
		case err == nil:
			return got.b, nil
		case errors.Is(err, fs.ErrNotExist):
			return nil, &DamageError{r.prefix + name, missing}
		case len(got.b) == 0 || try == fetchTries || ctx.Err() != nil:
			return nil, &StoreError{"get " + r.prefix + name, err}
		}
	}
}

const missing = "is missing"

func isMissing(err error) bool {
	var damage *DamageError
	return errors.As(err, &damage) && damage.Why == missing
}

func (r *Repository) get(ctx context.Context, name string) ([]byte, error) {
	object, err := r.fetch(ctx, name)
	if err != nil {
		return nil, err
	}
	r.read.Add(int64(len(object)))
	return r.unseal(name, object)
}

// list gives the names in a folder.
func (r *Repository) list(ctx context.Context, folder string) ([]string, error) {
	keys, err := r.objects.List(ctx, r.prefix+folder)
	if err != nil {
		return nil, &StoreError{"list " + r.prefix + folder, err}
	}
	for i := range keys {
		keys[i] = strings.TrimPrefix(keys[i], r.prefix+folder)
	}
	return keys, nil
}

func (r *Repository) remove(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, objectTimeMax)
	defer cancel()
	if err := r.objects.Remove(ctx, r.prefix+name); err != nil {
		return &StoreError{"remove " + r.prefix + name, err}
	}
	return nil
}
