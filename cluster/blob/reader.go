package blob

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/store"
)

const (
	// pieceBytes come from another node at a time: a frame of this size holds up replication for less than a millisecond.
	pieceBytes = 8 * chunkBytes
	// objectBytes come from the bucket at a time while a copy is made: there a request costs 50 ms.
	objectBytes = 8 << 20
	// pieceWait is how long a node may take for a piece before the next is asked, objectWait the same of the bucket.
	pieceWait  = 5 * time.Second
	objectWait = 2 * time.Minute
)

// Reader reads a file from the local copy, or from where there is one. It is for one goroutine.
type Reader struct {
	s      *Store
	ctx    context.Context // io.ReaderAt has no place for it
	ref    Ref
	local  bool  // no other place is tried
	stride int64 // of the bucket

	file  vfs.File
	buf   []byte // for a chunk
	peer  string // that has answered last
	bytes []byte // what was read last,
	from  int64  // and where that begins
	err   error
}

// Open reads a file until ctx ends. Reads fail with store.ErrUnavailable while nobody who has it can be reached.
func (s *Store) Open(ctx context.Context, ref Ref) *Reader {
	if ref.Bucket {
		s.cache(ref.SHA256)
	}
	return &Reader{s: s, ctx: ctx, ref: ref, stride: pieceBytes}
}

// ReadAt implements io.ReaderAt.
func (r *Reader) ReadAt(p []byte, at int64) (n int, err error) {
	for n < len(p) {
		if at < 0 || at >= r.ref.Size {
			return n, io.EOF
		}
		if at < r.from || at >= r.from+int64(len(r.bytes)) {
			r.from = at - at%chunkBytes
			if r.bytes, r.err = r.load(r.from); r.err != nil {
				return n, r.err
			}
		}
		copied := copy(p[n:], r.bytes[at-r.from:])
		n, at = n+copied, at+int64(copied)
	}
	return n, nil
}

// Err is why the latest read has failed, for callers whose copying hides that.
func (r *Reader) Err() error { return r.err }

// Close lets go of the local copy.
func (r *Reader) Close() {
	if r.file != nil {
		_ = r.file.Close() // it was only read
		r.file = nil
	}
}

// load returns at least the chunk that begins at from.
func (r *Reader) load(from int64) ([]byte, error) {
	chunk, err := r.loadLocal(from)
	switch {
	case err == nil || r.local:
		return chunk, err
	case r.ref.Bucket && r.s.bucket != nil:
		ctx, cancel := context.WithTimeout(r.ctx, objectWait)
		defer cancel()
		b := make([]byte, min(r.stride, r.ref.Size-from))
		if err = r.s.bucket.ReadAt(ctx, r.s.key(r.ref), b, from); err == nil {
			return b, nil
		}
		if b, other := r.loadPeers(from); other == nil {
			return b, nil
		}
		return nil, fmt.Errorf("read %s from the bucket: %w: %w", r.s.key(r.ref), err, store.ErrUnavailable)
	}
	return r.loadPeers(from)
}

func (r *Reader) loadLocal(from int64) (chunk []byte, err error) {
	if r.file == nil {
		if !r.s.has(r.ref.SHA256) {
			return nil, errNoCopy
		}
		f, err := r.s.fs.OpenRead(r.s.path(r.ref.SHA256))
		if errors.Is(err, fs.ErrNotExist) {
			r.s.discard(r.ref, err)
		}
		if err != nil {
			return nil, err
		}
		r.file, r.buf = f, make([]byte, chunkBytes+sumBytes)
	}
	if chunk, err = readChunk(r.file, r.ref, from/chunkBytes, r.buf); err != nil {
		r.Close()
		r.s.discard(r.ref, err)
	}
	return chunk, err
}

var errNoCopy = errors.New("node has no copy")

func (r *Reader) loadPeers(from int64) ([]byte, error) {
	nodes := slices.DeleteFunc(r.s.peers.Nodes(), func(n Node) bool { return n.Self || !n.Reachable })
	rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	if i := slices.IndexFunc(nodes, func(n Node) bool { return n.Peer == r.peer }); i > 0 {
		nodes[0], nodes[i] = nodes[i], nodes[0]
	}
	size, said := min(pieceBytes, r.ref.Size-from), []string{"this node has no copy"}
	for _, n := range nodes {
		ctx, cancel := context.WithTimeout(r.ctx, pieceWait)
		b, err := r.s.peers.Piece(ctx, n.Peer, Piece{r.ref, from})
		cancel()
		if err == nil && int64(len(b)) == size {
			r.peer = n.Peer
			return b, nil
		} else if err == nil {
			err = fmt.Errorf("received %d bytes, expected %d", len(b), size)
		}
		said = append(said, fmt.Sprintf("%s: %v", n.Name, err))
	}
	return nil, fmt.Errorf("no reachable node has the file (%s): %w", strings.Join(said, "; "), store.ErrUnavailable)
}

// Piece asks a node for pieceBytes of its copy, or for the rest.
type Piece struct {
	Ref  Ref
	From int64
}

// Piece answers another node.
func (s *Store) Piece(ctx context.Context, p Piece) ([]byte, error) {
	if p.From < 0 || p.From >= p.Ref.Size {
		return nil, fmt.Errorf("offset %d is outside the file of %d bytes", p.From, p.Ref.Size)
	}
	r := &Reader{s: s, ctx: ctx, ref: p.Ref, local: true}
	defer r.Close()
	b := make([]byte, min(pieceBytes, p.Ref.Size-p.From))
	_, err := r.ReadAt(b, p.From)
	return b, err
}
