package manifest

import (
	"bytes"
	"compress/flate"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
)

// PartBytesMax limits the files of a part, which an agent holds in memory.
const PartBytesMax = 8 << 20

const digestLength = 32

// Digest returns the first 128 bits of the SHA-256 of a blob in hexadecimal.
func Digest(blob string) string {
	hash := sha256.New()
	for buffer := make([]byte, 1024); blob != ""; { // avoids a copy of a large blob
		n := copy(buffer, blob)
		hash.Write(buffer[:n])
		blob = blob[n:]
	}
	return hex.EncodeToString(hash.Sum(nil))[:digestLength]
}

// ValidDigest reports whether a text has the form of a Digest, and is thus safe as a file name.
func ValidDigest(s string) bool {
	return len(s) == digestLength && strings.Trim(s, "0123456789abcdef") == ""
}

// Files is the content of a part by name. Each file is transferred only if it has changed.
type Files map[string]string

// Index lists the digests of Files by name. As JSON, it is a blob itself.
type Index map[string]string

// Main is the name of a part's main or only file.
const Main = ""

// Single returns the files of a part that consists of one text.
func Single(text string) Files {
	if text == "" {
		return nil
	}
	return Files{Main: text}
}

// Blobs returns the digest of the part, and its index and files by digest.
func (f Files) Blobs() (digest string, blobs map[string]string) {
	if len(f) == 0 {
		return "", nil
	}
	index, blobs := Index{}, map[string]string{}
	for name, blob := range f {
		index[name] = Digest(blob)
		blobs[index[name]] = blob
	}
	encoded, _ := json.Marshal(index) // strings cannot fail
	digest = Digest(string(encoded))
	blobs[digest] = string(encoded)
	return digest, blobs
}

// Fetch requests a piece of a blob.
type Fetch struct {
	Digest string `json:"digest"`
	Offset uint64 `json:"offset,omitempty"`
}

// Chunk is a piece of a blob. Each is compressed by itself, so a transfer can continue on another node.
type Chunk struct {
	Fetch
	Size uint64 // of the blob
	Data []byte
}

var compressors = sync.Pool{New: func() any {
	w, _ := flate.NewWriter(nil, flate.BestCompression) // the level is valid
	return w
}}

// EncodeChunk returns the answer to a Fetch. An unknown blob is answered as an empty one, whose digest does not match.
func EncodeChunk(f Fetch, blob string) []byte {
	b := bytes.NewBuffer(wire.AppendUint(wire.AppendUint(wire.AppendString(nil, f.Digest), f.Offset), uint64(len(blob))))
	rest := blob[min(f.Offset, uint64(len(blob))):]
	w := compressors.Get().(*flate.Writer)
	defer compressors.Put(w)
	w.Reset(b)
	_, _ = io.WriteString(w, rest[:min(len(rest), edgeproto.FrameBytes)]) // a buffer cannot fail
	_ = w.Close()
	return b.Bytes()
}

// DecodeChunk reverses EncodeChunk.
func DecodeChunk(payload []byte) (c Chunk, err error) {
	in := wire.NewReader(payload)
	c.Digest, c.Offset, c.Size = in.String(), in.Uint(), in.Uint()
	c.Data, err = io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(payload[len(payload)-in.Len():])), edgeproto.FrameBytes))
	if err := errors.Join(in.Err(), err); err != nil {
		return Chunk{}, fmt.Errorf("invalid chunk: %w", err)
	}
	if c.Size > PartBytesMax {
		return Chunk{}, fmt.Errorf("a file has %d bytes, the limit is %d MiB", c.Size, PartBytesMax>>20)
	}
	return c, nil
}
