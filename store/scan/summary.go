package scan

import (
	"cmp"
	"slices"
	"time"
)

const hour = int64(time.Hour / time.Microsecond)

// start is the time that assigns a summary to a slice.
func (s *Summary) start() int64 {
	if s.Rollup {
		return s.FirstTime - (s.FirstTime%hour+hour)%hour
	}
	return s.FirstTime
}

// Remainder returns a part of a rollup that adds only to its count, sum and coverage.
func Remainder(at int64, count uint64, sum float64, coverage uint64) Summary {
	return Summary{Rollup: true, Count: count, Sum: sum, Coverage: coverage, FirstTime: at, LastTime: at - 1}
}

func (s *Summary) isRemainder() bool { return s.LastTime < s.FirstTime }

// merge adds a later part of the same rollup.
func (s *Summary) merge(other Summary) {
	if s.isRemainder() {
		*s, other = other, *s
	}
	s.Count += other.Count
	s.Sum += other.Sum
	s.Coverage |= other.Coverage
	if other.isRemainder() {
		return
	}
	s.Min, s.Max = min(s.Min, other.Min), max(s.Max, other.Max)
	s.NoFirst = s.NoFirst || other.NoFirst
	if other.FirstTime < s.FirstTime {
		s.First, s.FirstTime = other.First, other.FirstTime
	}
	if other.LastTime >= s.LastTime {
		s.Last, s.LastTime = other.Last, other.LastTime
	}
}

// sortSummaries orders summaries by time, and joins the parts of each rollup.
func sortSummaries(list []Summary, withPieces bool) []Summary {
	sorted := true
	for i := range list {
		sorted = sorted && !list[i].Rollup && (i == 0 || list[i-1].FirstTime < list[i].FirstTime)
	}
	if sorted {
		return list
	}
	slices.SortStableFunc(list, func(a, b Summary) int { return cmp.Compare(a.start(), b.start()) })
	out, rollup := list[:0], -1
	for _, s := range list {
		var detail *Detail
		if s.Rollup && rollup >= 0 && out[rollup].start() == s.start() {
			detail = out[rollup].Detail
			out[rollup].merge(s)
		} else {
			out = append(out, s)
			if !s.Rollup {
				continue
			}
			rollup = len(out) - 1
		}
		if withPieces {
			if detail == nil {
				detail = &Detail{}
			}
			detail.Pieces = append(detail.Pieces, s.Pieces()...)
		}
		out[rollup].Detail = detail
	}
	for i := range out {
		if d := out[i].Detail; d != nil {
			d.Pieces = JoinPieces(d.Pieces)
		}
	}
	return slices.DeleteFunc(out, func(s Summary) bool { return s.isRemainder() }) // its readings were deleted
}

// appendOverlaps appends the first times of the summaries that overlap a reading, another summary or the end of the slice.
func (s *Series) appendOverlaps(times []int64, to int64) []int64 {
	var previous *Summary
	for i := range s.Summaries {
		x := &s.Summaries[i]
		if x.Rollup {
			continue
		}
		lo, hi := s.Within(0, len(s.Times), x.FirstTime, x.LastTime+1)
		if lo < hi || x.LastTime >= to || previous != nil && previous.LastTime >= x.FirstTime {
			times = append(times, x.FirstTime)
		}
		previous = x
	}
	return times
}
