package parquet

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// A pass of the scrubber takes days, so its position survives a restart. Otherwise the last shards might never be checked.
const (
	scrubName   = "scrub.txt"
	scrubFormat = "scrub 1 shard %d to %d\n"
	// saveScrubEvery is the most work that a crash repeats, besides one file.
	saveScrubEvery = time.Minute
)

// scrubPosition is the end of the file that was checked last.
type scrubPosition struct {
	shard telemetry.ShardID
	to    uint64
}

// loadScrubPosition returns the beginning if there is no valid record. Any position is safe, so the record needs no seal.
func (s *Store) loadScrubPosition() (at scrubPosition) {
	const bytesMax = 128
	line := string(s.readHint(filepath.Join(s.cfg.Dir, scrubName), bytesMax))
	if _, err := fmt.Sscanf(line, scrubFormat, &at.shard, &at.to); err != nil {
		return scrubPosition{}
	}
	return at
}

func (s *Store) saveScrubPosition(at scrubPosition) {
	done, err := s.begin()
	if err != nil {
		return
	}
	defer done()
	if err := s.writeHint(filepath.Join(s.cfg.Dir, scrubName), fmt.Appendf(nil, scrubFormat, at.shard, at.to)); err != nil {
		s.log.Warn("cannot record the progress of the scrubber", "err", err)
	}
}

// segmentsAfter yields all segments once, beginning after a position. It lists a shard when it reaches it.
func (s *Store) segmentsAfter(at scrubPosition) func(yield func(store.Segment) bool) {
	return func(yield func(store.Segment) bool) {
		shards := s.Shards()
		first, _ := slices.BinarySearch(shards, at.shard)
		isAfter := func(seg *store.Segment) bool {
			return cmp.Or(cmp.Compare(seg.Shard, at.shard), cmp.Compare(seg.To, at.to)) > 0
		}
		for _, shard := range shards[first:] {
			for _, seg := range s.index.segments(shard) {
				if isAfter(&seg) && !yield(seg) {
					return
				}
			}
		}
		for _, shard := range shards[:min(first+1, len(shards))] {
			for _, seg := range s.index.segments(shard) {
				if !isAfter(&seg) && !yield(seg) {
					return
				}
			}
		}
	}
}
