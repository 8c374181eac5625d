package snapfile

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc64"
	"os"
	"path/filepath"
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
	meta.ID = fmt.Sprintf("%d-%d-%d", meta.Term, meta.Index, time.Now().UnixMilli())
	temp := filepath.Join(s.dir, meta.ID+tempSuffix)
	if err := os.MkdirAll(temp, 0o755); err != nil {
		return nil, fmt.Errorf("create snapshot: %w", err)
	}
	file, err := os.Create(filepath.Join(temp, stateFile))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create snapshot: %w", err), os.RemoveAll(temp))
	}
	return &fileSink{store: s, meta: meta, temp: temp, file: file, buffered: bufio.NewWriter(file)}, nil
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
