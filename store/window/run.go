package window

import (
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"sort"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/atrest"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// pageItems is the number of rows and changes after which a page ends. That is about 25 KB, of which a query of one device
// reads one in each run.
const pageItems = 1024

// Run has the live rows and attribute changes of the entries in (From, To], ordered as in a batch. It is immutable.
type Run struct {
	From, To uint64

	file    *atrest.TempFile
	sensors []string
	pages   []Page
	entries *extent // of Batch.Entries; nil if the feed has no consumers
	samples []sample
	weight  int
}

// Page is a part of a run. A device with many rows continues on the following pages.
type Page struct {
	First, Last      string // devices
	MinTime, MaxTime int64  // of the rows
	Rows             int

	extent
}

type extent struct {
	offset int64
	size   int
	sum    uint32
}

func extentOf(offset int64, data []byte) extent {
	return extent{offset, len(data), crc32.ChecksumIEEE(data)}
}

// write stores a batch from an offset of the file on, and returns its end.
func (r *Run) write(b *telemetry.Batch, offset int64) (int64, error) {
	rest := groupEncoder{devices: b.Devices, rows: b.Rows, changes: b.Changes}
	var data []byte
	for rest.more() {
		page := Page{First: strings.Clone(rest.device()), MinTime: math.MaxInt64, MaxTime: math.MinInt64}
		data = data[:0]
		for items := 0; items < pageItems && rest.more(); {
			page.Last = rest.device()
			rows, changes := rest.take(page.Last)
			data = rest.append(data, page.Last, rows, changes)
			page.count(rows)
			items += len(rows) + len(changes)
		}
		page.Last = strings.Clone(page.Last)
		page.extent = extentOf(offset, data)
		if _, err := r.file.WriteAt(data, offset); err != nil {
			return 0, err
		}
		r.pages = append(r.pages, page)
		offset += int64(len(data))
	}
	if b.Entries != nil {
		r.entries = new(extentOf(offset, b.Entries))
	}
	n, err := r.file.WriteAt(b.Entries, offset)
	return offset + int64(n), err
}

func (p *Page) count(rows []telemetry.Row) {
	p.Rows += len(rows)
	for i := range rows {
		p.MinTime = min(p.MinTime, rows[i].Time)
		p.MaxTime = max(p.MaxTime, rows[i].Time)
	}
}

// Sensors returns the names that Row.Sensor refers to.
func (r *Run) Sensors() []string { return r.sensors }

// Pages returns the pages that may have rows of some devices, which are ascending, in the period [from, to).
func (r *Run) Pages(devices []string, from, to int64) (pages []*Page) {
	if len(devices) == 0 {
		return nil
	}
	first := sort.Search(len(r.pages), func(i int) bool { return r.pages[i].Last >= devices[0] })
	for i := first; i < len(r.pages) && r.pages[i].First <= devices[len(devices)-1]; i++ {
		p := &r.pages[i]
		if lo, hi := p.Positions(devices); lo < hi && p.MinTime < to && p.MaxTime >= from {
			pages = append(pages, p)
		}
	}
	return pages
}

// Positions returns the range [lo, hi) of ascending devices that the page may have.
func (p *Page) Positions(devices []string) (lo, hi int) {
	lo, _ = slices.BinarySearch(devices, p.First)
	hi = sort.Search(len(devices), func(i int) bool { return devices[i] > p.Last })
	return lo, hi
}

func (r *Run) load(buffer []byte, e extent) ([]byte, error) {
	buffer = slices.Grow(buffer[:0], e.size)[:e.size]
	if _, err := r.file.ReadAt(buffer, e.offset); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	if crc32.ChecksumIEEE(buffer) != e.sum {
		return nil, ErrUnreadable
	}
	return buffer, nil
}

// Reader reads pages with reused memory. The zero value is ready for one goroutine.
type Reader struct {
	data []byte
	rows []telemetry.Row
}

// Read passes the rows that a page has of some ascending devices to visit, with the position of their device.
func (r *Reader) Read(run *Run, p *Page, devices []string, visit func(device int, rows []telemetry.Row)) (err error) {
	if r.data, err = run.load(r.data, p.extent); err != nil {
		return err
	}
	next, end := p.Positions(devices)
	for in := wire.NewReader(r.data); in.Len() > 0 && next < end; {
		g, err := readGroup(in)
		if err != nil {
			return err
		}
		for next < end && devices[next] < string(g.device) {
			next++
		}
		if next == end || devices[next] != string(g.device) {
			continue
		}
		if r.rows, err = g.appendRows(r.rows[:0]); err != nil {
			return err
		}
		visit(next, r.rows)
	}
	return nil
}
