package queue

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
)

const snapshotHeaderBytes = 20

const recordsMissing = "the newest records or all files of the queue are missing"

func (w *worker) snapshotPath() string { return filepath.Join(w.deps.Dir, "processor.snapshot") }

// recover restores the processor, and replays the records whose output is already in the Outbox. It appends nothing,
// because on a full disk that would wait for an uplink that has not started. shortened is set if the log has
// lost its newest records.
func (w *worker) recover(ctx context.Context, shortened bool) error {
	w.sealed, w.alerted, w.journalBytes = w.outbox.state.Sealed, w.outbox.state.Alerted, w.log.Bytes(laneJournal)
	first, last := w.log.Bounds(laneJournal)
	if err := w.restore(); err != nil {
		w.seek(w.sealed)
		if used := w.sealed > 0 || first > 1; used || !errors.Is(err, fs.ErrNotExist) {
			w.outbox.lose(edgeproto.LossDamaged, "the detectors must learn again: "+err.Error(), cursor{}, cursor{})
		}
	} else if w.position.Index < first-1 {
		w.outbox.lose(edgeproto.LossDamaged, "the processing state was not saved, so readings that were held back may be missing", cursor{}, cursor{})
	}
	if w.position.Index > last || shortened && w.position.Index > w.sealed {
		if err := w.rewind(); err != nil {
			return err
		}
	}
	w.position.Index = max(w.position.Index, first-1)
	for w.position.Index < max(w.sealed, w.alerted) {
		if err := cmp.Or(ctx.Err(), w.advance()); err != nil {
			return err
		}
	}
	w.accounted.Store(w.position.Total - uint64(w.encoder.Len()))
	w.journal.written.notify()
	return nil
}

// seek moves the position to an index of the journal.
func (w *worker) seek(index uint64) {
	first, _ := w.log.Bounds(laneJournal)
	w.position = cursor{Index: max(index, first-1)}
	if r, err := readRecord(w.log, laneJournal, index); err == nil {
		w.position = r.cursor
	}
}

// rewind replaces a snapshot that is ahead of the log. It would hide new records, and those whose batches are lost. The
// processor would take the latter for repeats, so they bypass it.
func (w *worker) rewind() error {
	w.outbox.lose(edgeproto.LossDamaged, recordsMissing, cursor{}, cursor{})
	if err := w.outbox.flush(); err != nil {
		return err
	}
	w.processed = min(w.position.Index, w.journal.position().Index)
	if w.seek(w.sealed); w.writeSnapshot() == nil {
		return nil
	}
	if err := os.Remove(w.snapshotPath()); err != nil { // needs no space
		return err
	}
	return vfs.OS{}.SyncDir(w.deps.Dir)
}

func (w *worker) restore() error {
	data, err := os.ReadFile(w.snapshotPath())
	if err != nil {
		return err
	}
	if len(data) < snapshotHeaderBytes || binary.LittleEndian.Uint32(data) != crc32.ChecksumIEEE(data[4:]) {
		return errors.New("their snapshot has an invalid checksum")
	}
	w.position = cursor{Index: binary.LittleEndian.Uint64(data[4:]), Total: binary.LittleEndian.Uint64(data[12:])}
	return w.deps.Processor.Restore(data[snapshotHeaderBytes:])
}

func (w *worker) writeSnapshot() error {
	return vfs.ReplaceFileWith(w.snapshotPath(), 0o600, func(f *os.File) error {
		header, sum := make([]byte, snapshotHeaderBytes), crc32.NewIEEE()
		binary.LittleEndian.PutUint64(header[4:], w.position.Index)
		binary.LittleEndian.PutUint64(header[12:], w.position.Total)
		_, _ = sum.Write(header[4:]) // a hash does not fail
		if err := w.deps.Processor.Snapshot(io.MultiWriter(io.NewOffsetWriter(f, snapshotHeaderBytes), sum)); err != nil {
			return err
		}
		binary.LittleEndian.PutUint32(header, sum.Sum32())
		_, err := f.WriteAt(header, 0)
		return err
	})
}

// checkpoint seals the output and stores the processor. Forwarding continues even if the disk has no room for the snapshot.
func (w *worker) checkpoint(ctx context.Context) error {
	if err := w.seal(ctx); err != nil || w.bypassed.Load() {
		return err
	}
	err := w.writeSnapshot()
	if w.snapshotFailed.Store(err != nil); err != nil {
		w.logger.Error("cannot save the state of the detectors", "err", err)
	}
	return nil
}

// compact trims the journal after a checkpoint. The latest quarter stays, for its keys and its time.
func (w *worker) compact(ctx context.Context) error {
	if err := w.checkpoint(ctx); err != nil {
		return err
	}
	first, _ := w.log.Bounds(laneJournal)
	through, kept := w.position.Index, int64(0)
	for ; through >= first; through-- {
		data, _ := w.log.Read(laneJournal, through) // a damaged record is no longer needed
		if kept += int64(len(data)) + recordOverhead/2; kept > w.space.checkpointBytes()/4 && through < w.position.Index {
			break
		}
	}
	w.journalBytes = 0
	if err := w.log.Trim(laneJournal, through); err != nil {
		return fmt.Errorf("trim the journal: %w", err)
	}
	return nil
}
