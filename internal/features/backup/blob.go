package backup

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"
)

// Blob is any number of bytes in a repository. The zero value has none.
type Blob struct {
	ID   string `json:"id"`
	Size int64  `json:"size"`
}

const (
	blobFolder = "blobs/"
	blobTime   = "20060102/150405"
	// partBytes is what one object has of a blob. A stream of the cluster waits while one is written, and gives up after 30 s.
	partBytes = 4 << 20
)

func (b Blob) part(n int64) string { return fmt.Sprintf("%s%s.%d", blobFolder, b.ID, n) }

// blobOf tells which blob an object in their folder belongs to, and when that was begun.
func blobOf(name string) (id string, begun time.Time, ok bool) {
	id, _, _ = strings.Cut(name, ".")
	begun, err := time.Parse(blobTime, id[:min(len(id), len(blobTime))])
	return id, begun, err == nil
}

// blobWriter makes a blob. It is an io.Writer, which has no other place for its context.
type blobWriter struct {
	ctx  context.Context
	repo *Repository
	blob Blob
	part []byte
	err  error
}

func (r *Repository) newBlob(ctx context.Context) *blobWriter {
	return &blobWriter{ctx: ctx, repo: r, blob: Blob{ID: time.Now().UTC().Format(blobTime) + "-" + rand.Text()[:16]}}
}

func (w *blobWriter) Write(p []byte) (n int, err error) {
	for n < len(p) && w.err == nil {
		k := min(len(p)-n, partBytes-len(w.part))
		if w.part, n = append(w.part, p[n:n+k]...), n+k; len(w.part) == partBytes {
			w.flush()
		}
	}
	return n, w.err
}

func (w *blobWriter) flush() {
	w.err = w.repo.put(w.ctx, w.blob.part(w.blob.Size/partBytes), w.part)
	w.blob.Size, w.part = w.blob.Size+int64(len(w.part)), w.part[:0]
}

// end returns the blob, which is in the repository then.
func (w *blobWriter) end() (Blob, error) {
	if w.err == nil && len(w.part) > 0 {
		w.flush()
	}
	if w.err != nil || w.blob.Size == 0 {
		return Blob{}, w.err
	}
	return w.blob, nil
}

func (r *Repository) putBlob(ctx context.Context, content io.Reader) (Blob, error) {
	w := r.newBlob(ctx)
	if _, err := io.Copy(w, content); err != nil {
		return Blob{}, err
	}
	return w.end()
}

// blobReader reads a blob, and keeps the first error that the repository has caused.
type blobReader struct {
	ctx  context.Context
	repo *Repository
	blob Blob
	at   int64 // where the next part begins
	part []byte
	err  error
}

func (r *Repository) readBlob(ctx context.Context, b Blob) *blobReader {
	return &blobReader{ctx: ctx, repo: r, blob: b}
}

func (r *blobReader) Read(p []byte) (int, error) {
	if len(r.part) == 0 && r.err == nil {
		if r.at >= r.blob.Size {
			return 0, io.EOF
		}
		name := r.blob.part(r.at / partBytes)
		if r.part, r.err = r.repo.get(r.ctx, name); r.err == nil && int64(len(r.part)) != min(partBytes, r.blob.Size-r.at) {
			r.err = &DamageError{r.repo.prefix + name, "does not have the size recorded in its backup"}
		}
		r.at += partBytes
	}
	if r.err != nil {
		return 0, r.err
	}
	n := copy(p, r.part)
	r.part = r.part[n:]
	return n, nil
}

// documentBytesMax bounds what JSON may unpack to: all settings of a cluster take 240 MiB at worst.
const documentBytesMax = 1 << 30

func encodeDocument(v any) ([]byte, error) {
	var b bytes.Buffer
	z, err := zstd.NewWriter(&b, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(64<<10), zstd.WithEncoderLevel(zstd.SpeedFastest))
	if err != nil {
		return nil, err
	}
	if err := json.NewEncoder(z).Encode(v); err != nil {
		return nil, err
	}
	err = z.Close()
	return b.Bytes(), err
}

func decodeDocument(from io.Reader, v any) error {
	z, err := zstd.NewReader(from, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return err
	}
	defer z.Close()
	return json.NewDecoder(io.LimitReader(z, documentBytesMax)).Decode(v)
}

// putDocument makes a blob of a value.
func (r *Repository) putDocument(ctx context.Context, v any) (Blob, error) {
	b, err := encodeDocument(v)
	if err != nil {
		return Blob{}, err
	}
	return r.putBlob(ctx, bytes.NewReader(b))
}

// getDocument leaves v as it is if the blob is none.
func (r *Repository) getDocument(ctx context.Context, b Blob, v any) error {
	if b.Size == 0 {
		return nil
	}
	from := r.readBlob(ctx, b)
	if err := decodeDocument(from, v); from.err == nil {
		return err
	}
	return from.err
}

// putNamed and getNamed do the same with one object that has a name.
func (r *Repository) putNamed(ctx context.Context, name string, v any) error {
	b, err := encodeDocument(v)
	if err != nil {
		return err
	}
	return r.put(ctx, name, b)
}

func (r *Repository) getNamed(ctx context.Context, name string, v any) error {
	b, err := r.get(ctx, name)
	if err != nil {
		return err
	}
	return decodeDocument(bytes.NewReader(b), v)
}
