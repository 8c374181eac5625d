package aggregate

import (
	"maps"
	"math"
	"slices"
	"sort"
)

// ranking keeps, for each bucket and sensor of a page, the rows with the highest or lowest first value.
type ranking struct {
	*Query
	memory *account
	best   map[Position][]*Row // by position without owner
	kept   int
	bound  *Position // later buckets are not on the page; nil if unknown
}

func newRanking(q *Query, memory *account) *ranking {
	return &ranking{Query: q, memory: memory, best: map[Position][]*Row{}}
}

// beats orders the rows of a bucket. The lower owner wins a tie.
func (r *ranking) beats(a, b *Row) bool {
	if a.Values[0] == b.Values[0] {
		return a.Owner < b.Owner
	}
	return a.Values[0] < b.Values[0] == r.Lowest
}

// add copies a row if it is among the best. Rows without a first value are ignored.
func (r *ranking) add(row *Row) error {
	if math.IsNaN(row.Values[0]) || r.After != nil && row.compareBucket(r.After) < 0 || r.bound != nil && row.compareBucket(r.bound) > 0 {
		return nil
	}
	key := Position{Start: row.Start, Sensor: row.Sensor}
	list, bytes := r.best[key], 0
	switch {
	case len(list) < r.Rank:
		r.kept++
		bytes = r.rowBytes()
	case r.beats(row, list[r.Rank-1]):
		list = list[:r.Rank-1]
	default:
		return nil
	}
	at := sort.Search(len(list), func(i int) bool { return r.beats(row, list[i]) })
	r.best[key] = slices.Insert(list, at, new(row.clone()))
	if r.kept > 2*(r.Limit+2*r.Rank) {
		r.prune()
	}
	return r.memory.add(bytes)
}

func (q *Query) rowBytes() int { return rowBytes + valueBytes*len(q.Funcs) }

func (r *Row) clone() Row { return Row{r.Position, r.Time, slices.Clone(r.Values)} }

// prune drops the buckets beyond the page, and returns the others in order. The first may be on the previous page.
func (r *ranking) prune() []Position {
	keys := slices.SortedFunc(maps.Keys(r.best), func(a, b Position) int { return a.compareBucket(&b) })
	n, rows := 0, 0
	for ; n < len(keys) && rows <= r.Limit+r.Rank; n++ {
		rows += len(r.best[keys[n]])
	}
	if n < len(keys) {
		r.bound = new(keys[n-1])
	}
	for _, key := range keys[n:] {
		delete(r.best, key)
	}
	r.memory.free((r.kept - rows) * r.rowBytes())
	r.kept = rows
	return keys[:n]
}

// rows returns the candidates in order of start, sensor and rank.
func (r *ranking) rows() (out []Row) {
	for _, key := range r.prune() {
		for _, row := range r.best[key] {
			out = append(out, *row)
		}
	}
	return out
}

// page returns the rows after the cursor. If its row has left the ranking, the page starts with that row's bucket.
func (r *ranking) page() []Row {
	rows := r.rows()
	return rows[1+slices.IndexFunc(rows, func(row Row) bool { return r.After != nil && row.Position == *r.After }):]
}
