package shard

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
)

// Files of the local store that reach beyond the log are of another history: the log is an older copy. They would hide new rows and
// keep them from being flushed. A leader with such files accepts nothing and offers its leadership to the others; one with matching
// files has it rebuilt like any diverged replica.

// aheadMarker is a file beside the snapshots, with the end of the files in decimal. The log may pass that end later.
const aheadMarker = "files-ahead"

// filesEnd returns the last entry of which the local store has rows.
func (s *Shard) filesEnd() uint64 {
	if s.storedUpTo == nil {
		return 0
	}
	return s.storedUpTo(s.id)
}

// loadAhead restores the finding of an earlier start, unless the files have been moved away since.
func (s *Shard) loadAhead() {
	path := filepath.Join(s.dir, aheadMarker)
	b, err := os.ReadFile(path)
	if err != nil {
		return // as a rule there is none
	}
	if end, _ := strconv.ParseUint(string(b), 10, 64); s.filesEnd() >= end {
		s.ahead.Store(end)
	} else if err := os.Remove(path); err != nil {
		s.logger.Warn("cannot remove marker", "path", path, "err", err)
	}
}

// checkFiles compares the local store with the log of a new leader, which has every committed entry.
func (s *Shard) checkFiles() {
	end := s.filesEnd()
	if applied := s.machine.Progress().Applied; end <= applied || s.ahead.Load() > 0 {
		return
	}
	s.ahead.Store(end)
	s.logger.Error("the local store is ahead of the log", "stored", end)
	if err := writeSynced(filepath.Join(s.dir, aheadMarker), strconv.AppendUint(nil, end, 10)); err != nil {
		s.logger.Warn("cannot persist the marker for a store ahead of the log", "err", err)
	}
}

// filesAhead is the alarm, and the reason for refusing writes; "" if the files belong to the log.
func (s *Shard) filesAhead() string {
	end := s.ahead.Load()
	if end == 0 {
		return ""
	}
	return fmt.Sprintf("shard %d accepts no writes: the files on %s have rows up to entry %d, which the log lacks, so the log is an older copy; restore the log that matches the files, or move store/shard-%03[1]d out of the data directory of each stopped node and recover its readings with `sluice archive restore --dir`",
		s.id, s.self, end)
}

// resignOnce hands the leadership over. If the others have such files too, it comes back and stays.
func (s *Shard) resignOnce(ctx context.Context) {
	if !s.resigned && len(s.raft.Voters()) > 1 {
		s.resigned = s.raft.Transfer(ctx) == nil
	}
}
