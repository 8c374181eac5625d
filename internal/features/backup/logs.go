package backup

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/api/v1/transfer"
	"github.com/sluice-iot/sluice/internal/lib/atrest"
	"github.com/sluice-iot/sluice/telemetry"
)

// A blob of logs is a sequence of pieces: entries of one shard that follow each other.

// pieceBytesMax is more than a frame between nodes can bring.
const pieceBytesMax = 64 << 20

// piece is entries of one shard.
type piece struct {
	shard   telemetry.ShardID
	round   uint64 // in which they were read
	last    uint64 // index
	entries []byte
}

// logsWriter takes pieces from several goroutines.
type logsWriter struct {
	mu  sync.Mutex
	out *blobWriter
}

func (w *logsWriter) add(p piece) error {
	if len(p.entries) == 0 {
		return nil
	}
	var head []byte
	for _, n := range []uint64{uint64(p.shard), p.round, p.last, uint64(len(p.entries))} {
		head = binary.AppendUvarint(head, n)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	_, _ = w.out.Write(head) // it keeps its error
	_, err := w.out.Write(p.entries)
	return err
}

// eachPiece gives the pieces that a backup needs of a blob, each valid until give returns. Those that were read before the first
// snapshot of their shard are not among them, whatever their indexes: a recovery gives these to other entries.
func eachPiece(from io.Reader, m *Manifest, give func(piece) error) error {
	r := bufio.NewReader(from)
	var entries bytes.Buffer
	for {
		_, err := r.Peek(1)
		if errors.Is(err, io.EOF) {
			return nil
		}
		var head [4]uint64
		for i := 0; i < len(head) && err == nil; i++ {
			head[i], err = binary.ReadUvarint(r)
		}
		id, round, last, size := head[0], head[1], head[2], head[3]
		if entries.Reset(); err == nil && (id >= uint64(len(m.Shards)) || size > pieceBytesMax) {
			err = fmt.Errorf("invalid log chunk of %d bytes for shard %d", size, id)
		} else if err == nil {
			_, err = io.CopyN(&entries, r, int64(size))
		}
		if err == nil && round >= m.Shards[id].Bases[0].Round && last > m.Shards[id].Bases[0].Index {
			err = give(piece{telemetry.ShardID(id), round, last, entries.Bytes()})
		}
		if err != nil {
			return fmt.Errorf("read logs: %w", err)
		}
	}
}

const (
	// mergeAt is how many blobs of one level become one of the next, so that a backup of every second has a few dozen.
	mergeAt = 16
	// mergeBytesMax bounds what holds up the next backup. Larger blobs are few anyway.
	mergeBytesMax = 64 << 20
)

// tidyLogs drops the blobs of logs that no shard needs, and merges small ones.
func (r *Repository) tidyLogs(ctx context.Context, m *Manifest) error {
	needed := m.Round + 1
	for i := range m.Shards {
		if s := &m.Shards[i]; s.Index > s.Bases[0].Index {
			needed = min(needed, s.Bases[0].Round)
		}
	}
	m.Logs = slices.DeleteFunc(m.Logs, func(l Logs) bool { return l.Round < needed })
	for len(m.Logs) >= mergeAt {
		tail, size := m.Logs[len(m.Logs)-mergeAt:], int64(0)
		for _, l := range tail {
			size += l.Blob.Size
		}
		if tail[0].Level != tail[mergeAt-1].Level || size > mergeBytesMax {
			return nil
		}
		w := &logsWriter{out: r.newBlob(ctx)}
		for _, l := range tail {
			if err := eachPiece(r.readBlob(ctx, l.Blob), m, w.add); err != nil {
				return err
			}
		}
		blob, err := w.out.end()
		if err != nil {
			return err
		}
		m.Logs = append(m.Logs[:len(m.Logs)-mergeAt], Logs{Blob: blob, Round: tail[mergeAt-1].Round, Level: tail[0].Level + 1})
	}
	return nil
}

// spool has the logs of a backup in an encrypted file without a name.
type spool struct {
	file   *atrest.TempFile
	pieces [][]spooled // by shard, in the order in which they were written
}

// spooled is a piece, with the indexes of the entries that count.
type spooled struct {
	extent
	first, last uint64
}

type extent struct {
	at   int64
	size int
}

func (r *Repository) spoolLogs(ctx context.Context, m *Manifest) (_ *spool, err error) {
	s, at := &spool{pieces: make([][]spooled, len(m.Shards))}, int64(0)
	if s.file, err = atrest.CreateTemp("", "sluice-backup-*"); err != nil {
		return nil, fmt.Errorf("%w: set TMPDIR to a directory for temporary files", err)
	}
	for _, l := range m.Logs {
		err := eachPiece(r.readBlob(ctx, l.Blob), m, func(p piece) error {
			first, _, err := transfer.CutEntry(p.entries)
			if err != nil {
				return err
			}
			s.add(p.shard, spooled{extent{at, len(p.entries)}, first.Index, p.last})
			_, err = s.file.WriteAt(p.entries, at)
			at += int64(len(p.entries))
			return err
		})
		if err != nil {
			s.close()
			return nil, err
		}
	}
	return s, nil
}

// add replaces all entries from the first one of a piece on. They were read by a pass that failed, and the shard may have been rolled
// back since.
func (s *spool) add(id telemetry.ShardID, p spooled) {
	list := s.pieces[id]
	for len(list) > 0 && list[len(list)-1].first >= p.first {
		list = list[:len(list)-1]
	}
	if n := len(list); n > 0 {
		list[n-1].last = min(list[n-1].last, p.first-1)
	}
	s.pieces[id] = append(list, p)
}

func (s *spool) close() { _ = s.file.Close() } // it has no name: nothing is left of it

func (s *spool) read(e extent) ([]byte, error) {
	b := make([]byte, e.size)
	_, err := s.file.ReadAt(b, e.at)
	return b, err
}

// each gives the entries of a shard behind after and up to last, each once, with the place of their data.
func (s *spool) each(id telemetry.ShardID, after, last uint64, give func(*transfer.Entry, extent) error) error {
	for _, place := range s.pieces[id] {
		rest, err := s.read(place.extent)
		for err == nil && len(rest) > 0 && after < min(last, place.last) {
			var e transfer.Entry
			if e, rest, err = transfer.CutEntry(rest); err == nil && e.Index == after+1 {
				after++
				err = give(&e, extent{place.at + int64(place.size-len(rest)-len(e.Data)), len(e.Data)})
			}
		}
		if err != nil {
			return err
		}
	}
	if after < last {
		return fmt.Errorf("its log ends at entry %d, expected %d", after, last)
	}
	return nil
}
