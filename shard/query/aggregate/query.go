package aggregate

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/device/sensor"
)

// Query describes one page of buckets. Times are in microseconds.
type Query struct {
	Selection
	Funcs    []Func
	Sensors  []string  // ascending; empty selects all
	From, To int64     // as in store.Query
	Step     int64     // 0 without a Calendar is one bucket for the whole range
	Calendar *Calendar // replaces Step
	Fill     Fill
	MaxHold  int64 // 0 holds a reading until the next one
	// Declared is in the order of precedence.
	Declared []sensor.Declaration `json:",omitempty"`

	Grouped bool
	By      []string // attribute names or ByGroup; empty if all devices form one group
	// Nearest is like Historical, but the nearest known value stands in for a time that the history lacks.
	Nearest    bool `json:",omitempty"`
	Historical bool // By refers to the time of each reading
	Rank       int  // 0, or how many devices or groups remain per bucket
	Lowest     bool
	// Partial accepts groups and rankings that omit devices or periods. Only the coordinator needs it.
	Partial bool `json:"-"`

	After *Position // nil on the first page
	Limit int       // rows
}

// Selection names the devices of a query. Without IDs and Where, it selects all.
type Selection struct {
	IDs   []string // ascending
	Where string
	Now   int64
}

// Position identifies a row.
type Position struct {
	Owner  string // a device ID or the key of a group
	Start  int64
	Sensor string
}

func (p *Position) compare(other *Position) int {
	if p.Owner != other.Owner {
		return strings.Compare(p.Owner, other.Owner)
	}
	return p.compareBucket(other)
}

// compareBucket ignores the owners.
func (p *Position) compareBucket(other *Position) int {
	if p.Start != other.Start {
		return cmp.Compare(p.Start, other.Start)
	}
	return strings.Compare(p.Sensor, other.Sensor)
}

// Row is one bucket of a result.
type Row struct {
	Position
	Time   int64     // Start, except for a whole range without From: the UTC day of the first reading
	Values []float64 // one per Func; NaN is a missing value
}

const (
	second = 1_000_000
	hour   = 3600 * second
	day    = 24 * hour
)

// Plain reports whether the query lists simple aggregates per device and step.
func (q *Query) Plain() bool {
	return q.resumable() && !slices.ContainsFunc(q.Funcs, func(f Func) bool { return !functions[f.kind].inStores })
}

// Holds reports whether an aggregate depends on how long readings are in force.
func (q *Query) Holds() bool {
	return slices.ContainsFunc(q.Funcs, func(f Func) bool { return f.holds() })
}

func (q *Query) needs(kinds ...kind) bool {
	return slices.ContainsFunc(q.Funcs, func(f Func) bool { return slices.Contains(kinds, f.kind) })
}

// sequential reports whether a bucket depends on the readings before it.
func (q *Query) sequential() bool { return q.Holds() || q.needs(kindIncrease) }

func (q *Query) listsDevices() bool { return !q.Grouped && q.Rank == 0 }

// resumable reports whether a page needs only the readings of its own buckets.
func (q *Query) resumable() bool {
	return q.listsDevices() && !q.whole() && !q.sequential() && q.Fill.Mode == fillNone
}

func (q *Query) whole() bool { return q.Step == 0 && q.Calendar == nil }

// around returns the bucket that contains a time.
func (q *Query) around(time int64) (start, end int64) {
	switch {
	case q.Calendar != nil:
		return q.Calendar.around(time)
	case q.whole():
		return q.From, math.MaxInt64
	}
	start = floor(time, q.Step)
	return start, start + q.Step
}

// length returns the usual length of a bucket.
func (q *Query) length() int64 {
	if q.Calendar != nil {
		return q.Calendar.length()
	}
	return cmp.Or(q.Step, math.MaxInt64)
}

func floor(time, step int64) int64 {
	rest := time % step
	if rest < 0 {
		rest += step
	}
	return time - rest
}

// inFuture reports whether a time comes from a wrong clock. No value is held or filled up to such a time.
func (q *Query) inFuture(time int64) bool { return time > q.Now+readings.FutureMax }

// end returns the end of the range for a series whose last reading, or last bucket, is at a time.
func (q *Query) end(last int64) int64 {
	if q.From == math.MinInt64 && q.To == math.MaxInt64 {
		return last
	}
	return min(q.To, max(q.Now, last))
}
