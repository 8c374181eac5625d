package wal

import (
	"cmp"
	"errors"
	"math"
	"slices"
)

const (
	// limitFiles is the number of segments that a large BytesMax is divided into.
	// Each holds a file descriptor.
	limitFiles = 512
	// limitSegmentBytesMax keeps offsets within 32 bits.
	limitSegmentBytesMax = 1 << 30
	// preparedSegments are the next segment and the reserve.
	preparedSegments = 1 + reserveSegments
)

// SetBytesMax changes Config.BytesMax. The files shrink with the following appends.
func (l *Log) SetBytesMax(n int64) {
	l.bytesMax.Store(n)
	l.prep.kick()
}

// Capacity returns the live bytes up to which the files stay within Config.BytesMax.
func (l *Log) Capacity() int64 {
	size := l.segmentBytes()
	return max(0, l.bytesMax.Load()/size-preparedSegments-1) * l.denseBytes(size)
}

// denseBytes returns the live bytes above which a segment is not rewritten to enforce
// the limit. It allows for a large entry that did not fit at the end of the segment,
// and bounds relocation at three bytes for each byte freed.
func (l *Log) denseBytes(size int64) int64 { return size - max(size/4, l.cfg.SegmentBytes*2/5) }

// segmentBytes returns the size of new segments.
func (l *Log) segmentBytes() int64 {
	size := l.cfg.SegmentBytes
	for size*limitFiles < l.bytesMax.Load() && 2*size <= limitSegmentBytesMax {
		size *= 2
	}
	return size
}

// oversized reports whether s was made for a higher limit and can be replaced now.
func (l *Log) oversized(s *segment) bool {
	return l.bytesMax.Load() > 0 && s.bytes > l.segmentBytes() && !l.Full()
}

// headroom returns the bytes by which the files may grow. Only the preparer calls it.
func (l *Log) headroom() int64 {
	if limit := l.bytesMax.Load(); limit > 0 {
		return limit - l.prep.fileBytes
	}
	return math.MaxInt64
}

// overLimit reports whether the segments in use leave no room for the prepared ones.
func (l *Log) overLimit() bool {
	limit := l.bytesMax.Load()
	return limit > 0 && l.Usage().InUse+preparedSegments*l.segmentBytes() > limit
}

// enforceLimit rewrites the emptiest segments while the log is over its limit. The
// appender calls it, so that it cannot outrun the janitor.
func (j *janitor) enforceLimit() error {
	if !j.l.overLimit() {
		return nil
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.recycle()
	for range len(j.sealed()) + 1 {
		sparse := slices.DeleteFunc(j.sealed(), func(s *segment) bool {
			return !j.movable(s) || s.live.Load() > j.l.denseBytes(s.bytes)
		})
		if len(sparse) == 0 || !j.l.overLimit() {
			break
		}
		err := j.rewrite(slices.MinFunc(sparse, func(a, b *segment) int { return cmp.Compare(a.share(), b.share()) }))
		if errors.Is(err, ErrFull) {
			break // the append may still fit
		} else if err != nil {
			return err
		}
		j.recycle()
	}
	return nil
}
