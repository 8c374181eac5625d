package scan

import (
	"cmp"
	"container/heap"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/background"
)

// Plan lists the pages of a scan, in the order in which their readings arrived. They can be loaded until release is called.
type Plan func(context.Context) (pages []Page, release func(), err error)

// Stored is the part of a plan that reads the embedded store.
type Stored struct {
	Pages   []Page
	Covered uint64 // the pages have all rows up to this log index
	Release func() // must be called; replaced files stay until then
}

// ErrStale from a Plan or Page.Load makes Merge continue with a new plan, for example after a file was rewritten.
var ErrStale = errors.New("the store kept changing during the query")

const (
	// sliceRows loaded rows of one device end a slice, as soon as the times of the remaining pages allow it.
	sliceRows = 32 << 10
	// plansMax bounds the consecutive plans that produce no slice.
	plansMax = 8
	// planAge ends a plan at the next device, because it keeps compacted and expired files on disk.
	planAge = time.Minute
	// namesMin is the number of names at which a new plan frees them. A device can invent a name for each reading.
	namesMin = 1 << 18
	// yieldRows is the work between two looks at the clock and the context.
	yieldRows = 1024
)

// Merge implements Source.Scan for the pages of a plan.
func Merge(ctx context.Context, r *Request, plan Plan, visit func(*Slice) error) error {
	if len(r.Devices) == 0 || r.From >= r.To {
		return nil
	}
	m := &merger{request: r, visit: visit, work: background.Query(), from: math.MinInt64}
	for {
		err := m.runPlan(ctx, plan)
		if m.plans++; !errors.Is(err, ErrStale) || m.stopped || m.plans == plansMax {
			return err
		}
	}
}

// merger is one call of Merge.
type merger struct {
	request *Request
	visit   func(*Slice) error
	work    *background.Work
	device  int   // the current one
	from    int64 // its earlier readings have been visited
	plans   int   // since the latest slice
	stopped bool  // a new plan cannot help
	worked  int   // rows since the latest yield

	planned  time.Time
	expired  bool
	pages    pageHeap // not loaded yet
	waiting  []*Rows  // by the next device that they have rows of
	active   []*Rows  // with rows of the current device
	held     int      // bytes of waiting and active
	depth    int      // the largest sum of the sizes of the pages of one device
	names    []nameEntry
	numbers  map[string]Name
	namesMax int

	slice      Slice
	serial     int    // of slice
	openRollup moment // the end of the latest visited rollup that reaches beyond its slice
	sorter     sorter
	spareRuns  []run
}

type nameEntry struct {
	name     string
	serial   int // of the latest slice with this series
	position int // in that slice
}

func (m *merger) runPlan(ctx context.Context, plan Plan) error {
	pages, release, err := plan(ctx)
	if err != nil {
		return err
	}
	defer release()
	m.start(pages)
	return m.run(ctx)
}

func (m *merger) start(pages []Page) {
	m.pages, m.active, m.waiting = nil, nil, make([]*Rows, len(m.request.Devices))
	m.names, m.numbers, m.namesMax = nil, map[string]Name{}, 0
	m.held, m.depth = 0, 1
	m.planned, m.expired = time.Now(), false
	changes := make([]int, len(m.request.Devices)+1)
	for i := range pages {
		p := &pages[i]
		p.order = i
		if p.First = max(p.First, m.device); p.First <= p.Last {
			m.pages = append(m.pages, p)
			changes[p.First] += p.Size
			changes[p.Last+1] -= p.Size
		}
	}
	heap.Init(&m.pages)
	sum := 0
	for _, change := range changes {
		sum += change
		m.depth = max(m.depth, sum)
	}
}

func (m *merger) run(ctx context.Context) error {
	for ; m.device < len(m.waiting); m.device, m.from = m.device+1, math.MinInt64 {
		if m.expired {
			m.plans = 0
			return ErrStale
		}
		for r := m.waiting[m.device]; r != nil; r = r.link {
			m.active = append(m.active, r)
		}
		m.waiting[m.device] = nil
		slices.Reverse(m.active) // mostly the order of the previous device
		for loaded := 0; len(m.pages) > 0 && m.pages[0].First == m.device; {
			p := heap.Pop(&m.pages).(*Page)
			if loaded >= sliceRows && p.MinTime != m.from { // before m.from, emit only frees pages that a new plan has loaded again
				if err := m.emit(ctx, p.MinTime); err != nil {
					return err
				}
				loaded = 0
			}
			// After a new plan, a summary could span both visited and remaining readings.
			n, err := m.load(ctx, p, m.request.Buckets != nil && p.MinTime >= m.from)
			if err != nil {
				return err
			}
			loaded += n
		}
		if err := m.emit(ctx, math.MaxInt64); err != nil {
			return err
		}
	}
	return nil
}

// load decodes a page, and returns the number of its rows of the current device.
func (m *merger) load(ctx context.Context, p *Page, summarize bool) (n int, err error) {
	if err := m.yield(ctx); err != nil {
		return 0, err
	}
	r := rowsPool.Get().(*Rows)
	r.merger, r.page = m, p
	r.First, r.Last, r.Summarize = p.First, p.Last, summarize
	r.From = m.from
	if err := p.Load(ctx, r); err != nil {
		return 0, err
	}
	if r.Next != nil {
		r.Next.order = p.order
		heap.Push(&m.pages, r.Next)
	}
	if r.unsorted {
		r.sort()
	}
	r = m.fit(r)
	m.held += r.heldBytes()
	for _, x := range r.current(m.device) {
		n += int(x.hi - x.lo)
	}
	if n > 0 {
		m.active = append(m.active, r)
	} else {
		m.advance(r)
	}
	return n, nil
}

// fit reduces rows to the page's share of the memory, and queues the page again for the devices that it drops. The first
// quarter of the memory goes to any page.
func (m *merger) fit(r *Rows) *Rows {
	memory := cmp.Or(m.request.Memory, DefaultMemory)
	share := max(memory/4-m.held, int(0.75*float64(memory)*float64(r.page.Size)/float64(m.depth)))
	if r.page.Size == 0 || len(r.runs) == 0 || r.heldBytes() <= share {
		return r
	}
	n := len(r.runs)
	if used := r.usedBytes(); used > share {
		n = max(1, int(float64(n)*float64(share)/float64(used)))
	}
	for n < len(r.runs) && r.runs[n].device == r.runs[n-1].device {
		n++
	}
	if n < len(r.runs) {
		rest := *r.page
		rest.First = int(r.runs[n].device)
		heap.Push(&m.pages, &rest)
	}
	defer r.release()
	return r.copyRuns(n)
}

// advance passes rows on to their next device, or frees them.
func (m *merger) advance(r *Rows) {
	if r.at += len(r.current(m.device)); r.at == len(r.runs) {
		m.held -= r.heldBytes()
		r.release()
		return
	}
	next := &m.waiting[r.runs[r.at].device]
	r.link, *next = *next, r
}

func (m *merger) yield(ctx context.Context) error {
	m.worked = 0
	m.work.Yield()
	m.expired = time.Since(m.planned) > planAge
	return ctx.Err()
}

// pageHeap orders pages by first device and time.
type pageHeap []*Page

func (h pageHeap) Len() int      { return len(h) }
func (h pageHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *pageHeap) Push(p any)   { *h = append(*h, p.(*Page)) }

func (h pageHeap) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(h[i].First, h[j].First), cmp.Compare(h[i].MinTime, h[j].MinTime)) < 0
}

func (h *pageHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
