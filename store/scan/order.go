package scan

import (
	"cmp"
	"slices"
)

// Position locates a reading in a Slice.
type Position struct {
	Time          int64
	Series, Index int32
}

// ByTime lists the readings of a slice by time, name and arrival. It overwrites buf.
func (s *Slice) ByTime(buf []Position) []Position {
	buf = buf[:0]
	if s.aligned() {
		for i, t := range s.Series[0].Times {
			for n := range s.Series {
				buf = append(buf, Position{t, int32(n), int32(i)})
			}
		}
		return buf
	}
	for n := range s.Series {
		for i, t := range s.Series[n].Times {
			buf = append(buf, Position{t, int32(n), int32(i)})
		}
	}
	slices.SortFunc(buf, func(a, b Position) int {
		if a.Time != b.Time {
			return cmp.Compare(a.Time, b.Time)
		}
		return cmp.Or(cmp.Compare(a.Series, b.Series), cmp.Compare(a.Index, b.Index))
	})
	return buf
}

// aligned reports whether all series have the same distinct times, as when each message has every sensor.
func (s *Slice) aligned() bool {
	for n := 1; n < len(s.Series); n++ {
		if !slices.Equal(s.Series[0].Times, s.Series[n].Times) {
			return false
		}
	}
	return len(s.Series) > 0 && strictlyAscending(s.Series[0].Times)
}

// ByArrival is ByTime with readings of the same time in order of arrival. It needs the receive times.
func (s *Slice) ByArrival(buf []Position) []Position {
	buf = s.ByTime(buf)
	compare := func(a, b Position) int {
		if a.Time != b.Time {
			return cmp.Compare(a.Time, b.Time)
		}
		return cmp.Compare(s.Series[a.Series].Received[a.Index], s.Series[b.Series].Received[b.Index])
	}
	if !slices.IsSortedFunc(buf, compare) {
		slices.SortStableFunc(buf, compare)
	}
	return buf
}
