package aggregate

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sort"
)

// Ranked is a row with the device or group that it belongs to.
type Ranked[T any] struct {
	Owner T
	Row
}

// Ranking keeps, for each bucket and sensor, the N rows with the highest first value.
type Ranking[T any] struct {
	N      int
	Lowest bool // keep the lowest instead

	best map[cellKey][]Ranked[T]
	kept int
}

// Add offers the rows of one owner. Rows without a first value are ignored, and the earlier owner wins a tie.
func (r *Ranking[T]) Add(owner T, rows []Row) error {
	if r.best == nil {
		r.best = map[cellKey][]Ranked[T]{}
	}
	for _, row := range rows {
		list := r.best[row.key()]
		at := sort.Search(len(list), func(i int) bool {
			c := cmp.Compare(row.Values[0], list[i].Values[0])
			return c != 0 && c < 0 == r.Lowest
		})
		if at == r.N || math.IsNaN(row.Values[0]) {
			continue
		}
		if len(list) == r.N {
			list = list[:r.N-1]
		} else if r.kept++; r.kept > BucketsMax {
			return errBuckets()
		}
		r.best[row.key()] = slices.Insert(list, at, Ranked[T]{owner, row})
	}
	return nil
}

// Len returns the number of rows that are kept.
func (r *Ranking[T]) Len() int { return r.kept }

// Rows returns the result in order of start, sensor and rank.
func (r *Ranking[T]) Rows() []Ranked[T] {
	out := make([]Ranked[T], 0, r.kept)
	for _, key := range slices.SortedFunc(maps.Keys(r.best), cellKey.compare) {
		out = append(out, r.best[key]...)
	}
	return out
}
