package scan

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"unsafe"

	"github.com/sluice-iot/sluice/telemetry"
)

// Page is a part of a store that is loaded at once.
type Page struct {
	First, Last int   // the positions in Request.Devices that it may have rows of, inclusive
	MinTime     int64 // no reading, and no hour of a rollup, of device First begins earlier
	// Size is the number of its rows, selected or not. A page of size 0 is loaded only once and has no summaries other
	// than rollups. It limits its own memory with Rows.Next.
	Size int
	Load func(context.Context, *Rows) error

	order int // position in the plan
}

// Deletions are the deletions of some devices, by their positions in Request.Devices.
type Deletions map[int]*Deletion

// Deletion hides stored readings of a device.
type Deletion struct {
	Since  int64 // as in store.Query
	Ranges telemetry.RangeDeletions
}

// Covers reports whether a row is deleted. d may be nil.
func (d *Deletion) Covers(name string, time, received int64) bool {
	return d != nil && (d.Since != 0 && received <= d.Since || d.Ranges.Covers(name, time, received))
}

// With returns a deletion that covers the rows of both. Either may be nil, and neither is changed.
func (d *Deletion) With(other *Deletion) *Deletion {
	if d == nil || other == nil {
		return cmp.Or(d, other)
	}
	return &Deletion{Since: max(d.Since, other.Since), Ranges: slices.Concat(d.Ranges, other.Ranges)}
}

// NeedsReceived reports whether the result has receive times.
func (r *Request) NeedsReceived() bool { return r.Details || r.Include != 0 }

// Between returns the positions of the devices from one ID to another, inclusive. If there are none, first exceeds last.
func (r *Request) Between(minID, maxID string) (first, last int) {
	first, _ = slices.BinarySearch(r.Devices, minID)
	last, found := slices.BinarySearch(r.Devices, maxID)
	if !found {
		last--
	}
	return first, last
}

// Rows receives the selected rows of a page. They may be added in any order, but those of one series and time in the order
// of their arrival.
type Rows struct {
	First, Last int   // only these devices are wanted
	From        int64 // earlier readings of device First have been visited, and may be omitted
	Summarize   bool  // Request.Buckets may be used
	Next        *Page // set by Load: the continuation of the page

	merger    *merger
	page      *Page
	columns   Columns
	summaries []Summary
	runs      []run
	at        int   // the first run of the current or a later device
	unsorted  bool  // the runs are not in order of device
	remains   bool  // the current device has rows after the latest slice
	link      *Rows // waits for the same device
}

// run is a range of columns or summaries that belongs to one series and ascends by time.
type run struct {
	device int32
	name   Name // complemented for summaries
	lo, hi int32
}

// Name is the number of a stored name. It is valid for the pages of one plan.
type Name int32

// Unselected is the Name of rows that the request does not want.
const Unselected Name = -1

// Name returns the number of a stored name, or Unselected. The name is copied.
func (r *Rows) Name(name string) Name {
	m := r.merger
	n, ok := m.numbers[name]
	if ok {
		return n
	}
	if !m.request.Selects(name) {
		return Unselected
	}
	n, name = Name(len(m.names)), strings.Clone(name)
	m.numbers[name] = n
	m.names = append(m.names, nameEntry{name: name})
	return n
}

// Add adds one reading. The Device and Sensor of the row are ignored.
func (r *Rows) Add(device int, name Name, row *telemetry.Row) {
	c, n := &r.columns, len(r.columns.Times)
	r.addRun(device, name, n, n+1, n > 0 && c.Times[n-1] <= row.Time)
	c.Times = append(c.Times, row.Time)
	c.Values = append(c.Values, row.Value)
	if r.merger.request.NeedsReceived() {
		c.Received = append(c.Received, row.Received)
	}
	if r.merger.request.Details {
		c.Scores = append(c.Scores, row.Score)
		c.Qualities = append(c.Qualities, row.Quality)
	}
}

// AddRange adds the readings [lo, hi) of some columns, which ascend by time.
func (r *Rows) AddRange(device int, name Name, from *Columns, lo, hi int) {
	if n := len(r.columns.Times); lo < hi {
		r.addRun(device, name, n, n+hi-lo, false)
		r.columns.appendRange(r.merger.request, from, lo, hi)
	}
}

// AddSummary adds a summary, or a part of a rollup.
func (r *Rows) AddSummary(device int, name Name, s *Summary) {
	n := len(r.summaries)
	r.addRun(device, ^name, n, n+1, true)
	r.summaries = append(r.summaries, *s)
}

func (r *Rows) addRun(device int, name Name, lo, hi int, extends bool) {
	if n := len(r.runs); n > 0 {
		last := &r.runs[n-1]
		if extends && last.device == int32(device) && last.name == name {
			last.hi = int32(hi)
			return
		}
		r.unsorted = r.unsorted || last.device > int32(device)
	}
	r.runs = append(r.runs, run{int32(device), name, int32(lo), int32(hi)})
}

// Yield lets other work run during a long Load, and returns the error of the context.
func (r *Rows) Yield(ctx context.Context) error { return r.merger.yield(ctx) }

// Reset discards everything that was added.
func (r *Rows) Reset() {
	r.columns.reset()
	r.summaries = r.summaries[:0]
	r.runs = r.runs[:0]
}

// sort is a counting sort of the runs by device, which keeps the order of arrival.
func (r *Rows) sort() {
	starts := make([]int32, r.Last-r.First+2)
	for _, x := range r.runs {
		starts[int(x.device)-r.First+1]++
	}
	for i := 1; i < len(starts); i++ {
		starts[i] += starts[i-1]
	}
	sorted := slices.Grow(r.merger.spareRuns[:0], len(r.runs))[:len(r.runs)]
	for _, x := range r.runs {
		next := &starts[int(x.device)-r.First]
		sorted[*next] = x
		*next++
	}
	copy(r.runs, sorted)
	r.merger.spareRuns = sorted
}

// current returns the runs of a device that r.at has reached.
func (r *Rows) current(device int) []run {
	end := r.at
	for end < len(r.runs) && int(r.runs[end].device) == device {
		end++
	}
	return r.runs[r.at:end]
}

// copyRuns returns rows with only the first n runs, and no spare capacity to speak of.
func (r *Rows) copyRuns(n int) *Rows {
	out := &Rows{merger: r.merger, page: r.page, runs: make([]run, 0, n)}
	readings := 0
	for _, x := range r.runs[:n] {
		if x.name >= 0 {
			readings += int(x.hi - x.lo)
		}
	}
	out.columns.grow(r.merger.request, readings)
	for _, x := range r.runs[:n] {
		if x.name >= 0 {
			out.AddRange(int(x.device), x.name, &r.columns, int(x.lo), int(x.hi))
			continue
		}
		for i := x.lo; i < x.hi; i++ {
			out.AddSummary(int(x.device), ^x.name, &r.summaries[i])
		}
	}
	return out
}

const (
	runBytes     = int(unsafe.Sizeof(run{}))
	summaryBytes = int(unsafe.Sizeof(Summary{}))
)

func (r *Rows) usedBytes() int {
	c := &r.columns
	return 16*len(c.Times) + 8*len(c.Received) + 5*len(c.Scores) + runBytes*len(r.runs) + summaryBytes*len(r.summaries)
}

func (r *Rows) heldBytes() int {
	c := &r.columns
	return 16*cap(c.Times) + 8*cap(c.Received) + 5*cap(c.Scores) + runBytes*cap(r.runs) + summaryBytes*cap(r.summaries)
}

var rowsPool = sync.Pool{New: func() any { return new(Rows) }}

func (r *Rows) release() {
	r.Reset()
	*r = Rows{columns: r.columns, summaries: r.summaries, runs: r.runs}
	rowsPool.Put(r)
}
