package blob

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

const (
	// keepFor is how long a file stays that is not wanted: after its upload, after a start of the node, whose catalog may
	// be old, and after the last read of one that the bucket has.
	keepFor = time.Hour
	// A copy that could not be made is tried again after retryMin, and then ever less often.
	retryMin, retryMax = time.Second, time.Minute
	// troubleAfter is how long a copy may lack before that is news.
	troubleAfter = 30 * time.Second
)

// Ref says which file is meant.
type Ref struct {
	SHA256 string // lower-case hexadecimal
	Size   int64
	Bucket bool // it is in the bucket, and nodes keep it only while it is read
}

// Config says where files are.
type Config struct {
	// OnNodes reports whether new files stay out of the bucket. It may be nil.
	OnNodes func() bool

	Dir    string
	Prefix func() string          // of the keys in the bucket
	Room   func(size int64) error // why the disk cannot take so many more bytes
}

// Bucket is an object store. It is implemented by *bucket.S3.
type Bucket interface {
	Put(ctx context.Context, key string, body io.Reader, size int64) error
	ReadAt(ctx context.Context, key string, p []byte, at int64) error // fills p
	Remove(ctx context.Context, key string) error
}

// Node is a registered node of the cluster.
type Node struct {
	Name, Peer, Zone string
	Self, Reachable  bool
}

// Peers reach the methods of the same names of the stores of all nodes, this one included.
type Peers interface {
	Nodes() []Node // the caller may change the slice
	Piece(ctx context.Context, peer string, p Piece) ([]byte, error)
	Fetch(ctx context.Context, peer string, ref Ref) error
	Held(ctx context.Context, peer string) ([]string, error)
}

// Store has the files of one node.
type Store struct {
	logger   *slog.Logger
	cfg      Config
	fs       vfs.FS
	peers    Peers
	bucket   Bucket // nil: there is none
	fetching singleflight.Group
	wake     chan struct{}

	names sync.Mutex // is held while a file gets or loses its name, and taken before mu

	mu      sync.Mutex
	have    map[string]bool
	owners  map[string][]Ref
	wanted  map[string]Ref       // by any owner
	kept    map[string]time.Time // until when, wanted or not
	lacking map[string]lack
}

type lack struct {
	since time.Time
	why   error
}

// New looks at what the directory has, and removes what was not finished. bucket may be nil.
func New(logger *slog.Logger, cfg Config, disk vfs.FS, peers Peers, bucket Bucket) (*Store, error) {
	s := &Store{logger: logger, cfg: cfg, fs: disk, peers: peers, bucket: bucket, wake: make(chan struct{}, 1),
		have: map[string]bool{}, owners: map[string][]Ref{}, kept: map[string]time.Time{}, lacking: map[string]lack{}}
	names, err := disk.List(cfg.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list firmware files: %w", err)
	}
	for _, name := range names {
		if sum, ok := strings.CutSuffix(name, suffix); ok {
			s.have[sum], s.kept[sum] = true, time.Now().Add(keepFor)
		} else if strings.HasSuffix(name, temporary) {
			if err := disk.Remove(filepath.Join(cfg.Dir, name)); err != nil {
				return nil, fmt.Errorf("remove an unfinished firmware file: %w", err)
			}
		}
	}
	return s, nil
}

func (s *Store) key(ref Ref) string { return s.cfg.Prefix() + ref.SHA256 }

func (s *Store) has(sum string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.have[sum]
}

func (s *Store) signal() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Want says which files the cluster has from now on.
func (s *Store) Want(refs []Ref) { s.WantFor("", refs) }

// WantFor is Want for one of several owners. A file stays while any of them wants it.
func (s *Store) WantFor(owner string, refs []Ref) {
	s.mu.Lock()
	s.owners[owner] = refs
	wanted := map[string]Ref{}
	for _, refs := range s.owners {
		for _, ref := range refs {
			if same, ok := wanted[ref.SHA256]; !ok || same.Bucket {
				wanted[ref.SHA256] = ref
			}
		}
	}
	for sum, ref := range wanted {
		if _, known := s.wanted[sum]; !known && !ref.Bucket {
			delete(s.kept, sum) // it has arrived, and goes when it is no longer wanted
		}
	}
	for sum, ref := range s.wanted {
		if _, stays := wanted[sum]; !stays && ref.Bucket {
			delete(s.kept, sum)
		}
	}
	s.wanted = wanted
	s.mu.Unlock()
	s.signal()
}

// cache has a file kept for a while, and fetched if it is wanted.
func (s *Store) cache(sum string) {
	s.mu.Lock()
	_, known := s.kept[sum]
	s.kept[sum] = time.Now().Add(keepFor)
	s.mu.Unlock()
	if !known {
		s.signal()
	}
}

// Fetch returns when this node has a copy.
func (s *Store) Fetch(ctx context.Context, ref Ref) error {
	if len(ref.SHA256) != 64 || strings.ContainsAny(ref.SHA256, "./\\") {
		return fmt.Errorf("invalid SHA-256 %q", ref.SHA256)
	}
	s.cache(ref.SHA256)
	if s.has(ref.SHA256) && s.verify(ctx, ref) == nil { // whoever uploads it again may do so because it is damaged
		return nil
	}
	return s.fetch(ctx, ref)
}

func (s *Store) verify(ctx context.Context, ref Ref) error {
	r := &Reader{s: s, ctx: ctx, ref: ref, local: true}
	defer r.Close()
	_, err := io.Copy(io.Discard, io.NewSectionReader(r, 0, ref.Size))
	return err
}

func (s *Store) fetch(ctx context.Context, ref Ref) error {
	_, err, _ := s.fetching.Do(ref.SHA256, func() (any, error) {
		if s.has(ref.SHA256) {
			return nil, nil
		}
		r := &Reader{s: s, ctx: ctx, ref: ref, stride: objectBytes}
		defer r.Close()
		return nil, s.write(ref, io.NewSectionReader(r, 0, ref.Size))
	})
	return err
}

// discard removes a copy that cannot be read.
func (s *Store) discard(ref Ref, why error) {
	if s.remove(ref.SHA256, func() bool { return true }) {
		s.logger.Warn("firmware file is corrupt, fetching it again", "sha256", ref.SHA256, "err", why)
		s.signal()
	}
}

// remove deletes a copy if there is one and due, which is called under the lock, says so.
func (s *Store) remove(sum string, due func() bool) bool {
	s.names.Lock()
	defer s.names.Unlock()
	s.mu.Lock()
	goes := s.have[sum] && due()
	if goes {
		delete(s.have, sum)
	}
	s.mu.Unlock()
	if !goes {
		return false
	}
	if err := s.fs.Remove(s.path(sum)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.logger.Warn("cannot remove firmware file", "sha256", sum, "err", err)
	}
	return true
}

// RemoveObject deletes a file from the bucket.
func (s *Store) RemoveObject(ctx context.Context, ref Ref) error {
	if s.bucket == nil {
		return errors.New("this node has no firmware.bucket")
	}
	return s.bucket.Remove(ctx, s.key(ref))
}

// Held lists the files of which this node has a copy.
func (s *Store) Held() (sums []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for sum := range s.have {
		sums = append(sums, sum)
	}
	return sums
}

// Run keeps the directory as it is wanted, until ctx ends.
func (s *Store) Run(ctx context.Context) {
	delay := retryMin
	for {
		missing, next := s.sweep(time.Now())
		failed := false
		for _, ref := range missing {
			if err := s.fetch(ctx, ref); err != nil && ctx.Err() == nil {
				s.lacks(ref, err)
				failed = true
			}
		}
		if failed {
			next, delay = time.Now().Add(delay), retry.Next(delay, retryMin, retryMax)
		} else {
			delay = retryMin
		}
		var due <-chan time.Time
		if !next.IsZero() {
			due = time.After(time.Until(next))
		}
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
		case <-due:
		}
	}
}

// needed reports whether the node should have a file. The caller has the lock.
func (s *Store) needed(sum string) bool {
	ref, wanted := s.wanted[sum]
	_, kept := s.kept[sum]
	return kept || wanted && !ref.Bucket
}

// sweep removes what is not needed, and returns what is missing and when the next file may go; zero for never.
func (s *Store) sweep(now time.Time) (missing []Ref, next time.Time) {
	s.mu.Lock()
	for sum, until := range s.kept {
		if !until.After(now) {
			delete(s.kept, sum)
		} else if next.IsZero() || until.Before(next) {
			next = until
		}
	}
	for sum, ref := range s.wanted {
		if !s.have[sum] && s.needed(sum) {
			missing = append(missing, ref)
		}
	}
	for sum := range s.lacking {
		if _, wanted := s.wanted[sum]; !wanted || !s.needed(sum) {
			delete(s.lacking, sum)
		}
	}
	s.mu.Unlock()
	for _, sum := range s.Held() {
		s.remove(sum, func() bool { return !s.needed(sum) })
	}
	return missing, next
}

func (s *Store) lacks(ref Ref, why error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l, known := s.lacking[ref.SHA256]
	if !known {
		l.since = time.Now()
	}
	l.why = why
	s.lacking[ref.SHA256] = l
}

// Troubles name the files of which this node gets no copy.
func (s *Store) Troubles(now time.Time) (out []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for sum, l := range s.lacking {
		if now.Sub(l.since) >= troubleAfter {
			out = append(out, fmt.Sprintf("cannot fetch the firmware with SHA-256 %s: %v; if no node has a copy, upload it again", sum, l.why))
		}
	}
	if slices.Sort(out); len(out) > 1 {
		out = []string{fmt.Sprintf("%s (and %d more files)", out[0], len(out)-1)}
	}
	return out
}
