package parquet

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

// The spans of a shard are cached in its folder, so that a restart need not read the files again. FORMAT.md has the layout.
const (
	spansName    = "spans.bin"
	spansVersion = 1
	// saveSpansEvery keeps the file from being written after every flush. Newer spans are found again after a restart.
	saveSpansEvery = time.Hour
	// spansBytesMax is ample for a century of daily files.
	spansBytesMax = 256 << 20
	sealBytes     = 8
)

func encodeSpans(files map[spansKey][]tier.Span) []byte {
	b := []byte{spansVersion}
	for key, spans := range files {
		if spans != nil {
			b = wire.AppendUint(wire.AppendUint(b, key.From), key.To)
			b = tier.AppendSpans(append(b, key.digest[:]...), spans)
		}
	}
	return sealSpans(b)
}

func sealSpans(b []byte) []byte { return binary.LittleEndian.AppendUint64(b, xxh3.Hash(b)) }

// decodeSpans returns nil for damage and for another version.
func decodeSpans(b []byte) map[spansKey][]tier.Span {
	end := len(b) - sealBytes
	if end < 1 || b[0] != spansVersion || le64(b[end:]) != xxh3.Hash(b[:end]) {
		return nil
	}
	files := map[spansKey][]tier.Span{}
	for r := wire.NewReader(b[1:end]); r.Len() > 0; {
		key := spansKey{Range: store.Range{From: r.Uint(), To: r.Uint()}}
		copy(key.digest[:], r.Bytes(len(key.digest)))
		files[key] = tier.ReadSpans(r)
		if r.Err() != nil {
			return nil
		}
	}
	return files
}

// loadSpans follows the scan of a shard's folder.
func (s *Store) loadSpans(shard telemetry.ShardID) {
	if b := s.readHint(filepath.Join(s.dir(shard), spansName), spansBytesMax); b != nil {
		s.index.setSpans(shard, shardSpans{files: decodeSpans(b)})
	}
}

// saveSpans writes spans that have changed, unless it has done so recently.
func (s *Store) saveSpans(ctx context.Context, shard telemetry.ShardID, state shardSpans) error {
	if !state.unsaved || s.now().Sub(state.saved).Abs() < saveSpansEvery {
		return nil
	}
	end, err := s.turn(ctx, shard)
	if err != nil {
		return err
	}
	defer end()
	if len(s.index.segments(shard)) == 0 { // it was dropped
		return nil
	}
	if err := s.writeHint(filepath.Join(s.dir(shard), spansName), encodeSpans(state.files)); err != nil {
		return err
	}
	state.unsaved, state.saved = false, s.now()
	s.index.setSpans(shard, state)
	return nil
}

// readHint returns the content of a file that only saves work, or nil.
func (s *Store) readHint(path string, bytesMax int64) []byte {
	f, err := s.fs.OpenRead(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var b []byte
	if err == nil {
		b, err = io.ReadAll(io.NewSectionReader(f, 0, bytesMax))
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		s.log.Warn("unreadable file ignored", "path", path, "err", err)
		return nil
	}
	return b
}

// writeHint replaces such a file. A crash may leave the previous one.
func (s *Store) writeHint(path string, content []byte) error {
	err := s.fillTemp(path+suffixTemp, func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	})
	if err == nil {
		err = s.fs.Rename(path+suffixTemp, path)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}
