package snapfile

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc64"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

var ecma = crc64.MakeTable(crc64.ECMA)

// tempSuffix hides an unfinished snapshot from raft.
const tempSuffix = ".tmp"

// fileSink writes the same files as raft.FileSnapshotSink, whose slow CRC-64 cannot be replaced.
type fileSink struct {
	store    *Store
	meta     raft.SnapshotMeta
	temp     string   // the directory until Close
	file     *os.File // nil after Close or Cancel
	buffered *bufio.Writer
	crc      uint64
}

func (s *Store) createFiles(meta raft.SnapshotMeta) (*fileSink, error) {
	var err error
	if meta.ID, err = s.nextID(meta.Term, meta.Index); err != nil {
		return nil, fmt.Errorf("create snapshot: %w", err)
	}
	temp := filepath.Join(s.dir, meta.ID+tempSuffix)
	if err := os.MkdirAll(temp, 0o700); err != nil {
		return nil, fmt.Errorf("create snapshot: %w", err)
	}
	file, err := os.OpenFile(filepath.Join(temp, stateFile), os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create snapshot: %w", err), os.RemoveAll(temp))
	}
	return &fileSink{store: s, meta: meta, temp: temp, file: file, buffered: bufio.NewWriter(file)}, nil
}

// nextID returns an ID that sorts after those of the same index. A snapshot that replaces a damaged one may be taken within
// the same millisecond, or after the clock was set back.
func (s *Store) nextID(term, index uint64) (string, error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	prefix := fmt.Sprintf("%d-%d-", term, index)
	millis := time.Now().UnixMilli()
	for _, entry := range entries {
		suffix, sameIndex := strings.CutPrefix(entry.Name(), prefix)
		if earlier, err := strconv.ParseInt(suffix, 10, 64); sameIndex && err == nil {
			millis = max(millis, earlier+1)
		}
	}
	return prefix + strconv.FormatInt(millis, 10), nil
}

// describe returns the metadata of a snapshot. Raft encodes the peers in it only through its stores.
func describe(version raft.SnapshotVersion, index, term uint64, c raft.Configuration, configurationIndex uint64, t raft.Transport) (raft.SnapshotMeta, error) {
	memory := raft.NewInmemSnapshotStore()
	if _, err := memory.Create(version, index, term, c, configurationIndex, t); err != nil {
		return raft.SnapshotMeta{}, err
	}
	list, err := memory.List()
	if err != nil {
		return raft.SnapshotMeta{}, err
	}
	return *list[0], nil
}

// ID implements raft.SnapshotSink.
func (s *fileSink) ID() string { return s.meta.ID }

// Write implements raft.SnapshotSink. After an error, Close fails too.
func (s *fileSink) Write(p []byte) (int, error) {
	s.crc = updateCRC64(s.crc, p)
	s.meta.Size += int64(len(p))
	return s.buffered.Write(p)
}

// Close implements raft.SnapshotSink.
func (s *fileSink) Close() error {
	if err := s.finish(); err != nil {
		return errors.Join(fmt.Errorf("write snapshot %s: %w", s.ID(), err), os.RemoveAll(s.temp))
	}
	if err := (vfs.OS{}).SyncDir(s.store.dir); err != nil {
		return fmt.Errorf("sync snapshot directory: %w", err)
	}
	return s.store.ReapSnapshots()
}

func (s *fileSink) finish() error {
	err := errors.Join(s.buffered.Flush(), s.file.Sync(), s.file.Close())
	s.file = nil
	if err != nil {
		return err
	}
	meta, err := json.Marshal(struct {
		raft.SnapshotMeta
		CRC []byte
	}{s.meta, binary.BigEndian.AppendUint64(nil, s.crc)})
	if err != nil {
		return err
	}
	if err := writeSynced(filepath.Join(s.temp, metaFile), string(meta)+"\n"); err != nil {
		return err
	}
	return os.Rename(s.temp, filepath.Join(s.store.dir, s.ID()))
}

// Cancel implements raft.SnapshotSink.
func (s *fileSink) Cancel() error {
	if s.file == nil {
		return nil
	}
	err := s.file.Close()
	s.file = nil
	return errors.Join(err, os.RemoveAll(s.temp))
}
