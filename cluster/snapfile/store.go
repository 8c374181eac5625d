package snapfile

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/internal/lib/atrest"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

// subdir is where raft's store keeps its snapshots.
const subdir = "snapshots"

// Store is a raft.SnapshotStore.
type Store struct {
	*raft.FileSnapshotStore
	dir  string
	keys *atrest.Keyring
}

// Open makes the directory, durably, and keeps the latest retain snapshots in it. keys is the keyring of the group's log.
func Open(dir string, retain int, logger hclog.Logger, keys *atrest.Keyring) (*Store, error) {
	if retain < 2 {
		return nil, fmt.Errorf("open snapshots: retain count is %d, want at least 2 so that there is a fallback while one is written", retain)
	}
	dir = filepath.Join(dir, subdir)
	if err := (vfs.OS{}).MkdirAll(dir); err != nil {
		return nil, fmt.Errorf("create snapshot directory: %w", err)
	}
	files, err := raft.NewFileSnapshotStoreWithLogger(filepath.Dir(dir), retain, logger)
	if err != nil {
		return nil, err
	}
	return &Store{FileSnapshotStore: files, dir: dir, keys: keys}, nil
}

// Create implements raft.SnapshotStore.
func (s *Store) Create(version raft.SnapshotVersion, index, term uint64, c raft.Configuration, configurationIndex uint64, t raft.Transport) (raft.SnapshotSink, error) {
	meta, err := describe(version, index, term, c, configurationIndex, t)
	if err != nil {
		return nil, err
	}
	files, err := s.createFiles(meta)
	if err != nil {
		return nil, err
	}
	sum := new(checksum)
	state, err := s.keys.NewWriter(io.MultiWriter(files, sum))
	if err != nil {
		return nil, errors.Join(err, files.Cancel())
	}
	return &sink{SnapshotSink: files, state: state, sum: sum, store: s}, nil
}

// Open implements raft.SnapshotStore. Raft's own checksum covers the state; who
// is a member, and at which index, stands in the other file. The size and the
// reader are those of the decrypted state; the error wraps atrest.ErrKey only for an intact snapshot.
func (s *Store) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, err := os.ReadFile(filepath.Join(s.dir, id, metaFile))
	if err != nil {
		return nil, nil, fmt.Errorf("open snapshot: %w", err)
	}
	sum, err := os.ReadFile(filepath.Join(s.dir, id, sumFile))
	if err != nil {
		return nil, nil, fmt.Errorf("open snapshot: %w", err)
	}
	if string(sum) != sumOf(meta) {
		return nil, nil, fmt.Errorf("snapshot %s is damaged: %s does not match the checksum in %s", id, metaFile, sumFile)
	}
	m, file, err := s.openState(id, meta)
	if err != nil {
		return nil, nil, err
	}
	state, size, err := s.keys.NewReader(file, m.Size)
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("open snapshot %s: %w", filepath.Join(s.dir, id), err), file.Close())
	}
	m.Size = size
	return m, struct {
		io.Reader
		io.Closer
	}{state, file}, nil
}

// Finished reports whether the snapshot id below dir was taken to its end: Close
// has written its last file. One that was not may be forgotten.
func Finished(dir, id string) bool {
	_, err := os.Stat(filepath.Join(dir, subdir, id, sumFile))
	return !errors.Is(err, fs.ErrNotExist)
}

// The files of a snapshot that are looked at here.
const (
	metaFile = "meta.json"
	sumFile  = "meta.sum" // sumOf of metaFile
)

func sumOf(data []byte) string { return sumLine(crc32.Checksum(data, castagnoli)) }

func sumLine(crc uint32) string { return fmt.Sprintf("crc32c %08x\n", crc) }

type sink struct {
	raft.SnapshotSink
	state io.WriteCloser // encrypts into the SnapshotSink
	sum   *checksum      // of the bytes in the SnapshotSink
	store *Store
	done  bool
}

// Write implements raft.SnapshotSink.
func (s *sink) Write(p []byte) (int, error) { return s.state.Write(p) }

// Close implements raft.SnapshotSink.
func (s *sink) Close() error {
	if s.done {
		return nil
	}
	s.done = true
	if err := s.state.Close(); err != nil {
		return errors.Join(err, s.SnapshotSink.Cancel())
	}
	if err := s.SnapshotSink.Close(); err != nil {
		return err
	}
	dir := filepath.Join(s.store.dir, s.ID())
	meta, err := os.ReadFile(filepath.Join(dir, metaFile))
	if err != nil {
		return fmt.Errorf("finish snapshot: %w", err)
	}
	if s.sum.bytes >= stateSumBytesMin {
		if err := writeSynced(filepath.Join(dir, stateSumFile), sumLine(s.sum.crc)); err != nil {
			return fmt.Errorf("finish snapshot: %w", err)
		}
	}
	if err := writeSynced(filepath.Join(dir, sumFile), sumOf(meta)); err != nil {
		return fmt.Errorf("finish snapshot: %w", err)
	}
	if err := (vfs.OS{}).SyncDir(dir); err != nil {
		return fmt.Errorf("sync snapshot %s: %w", s.ID(), err)
	}
	return nil
}

// Cancel implements raft.SnapshotSink.
func (s *sink) Cancel() error {
	s.done = true
	return s.SnapshotSink.Cancel()
}

func writeSynced(path, text string) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}
