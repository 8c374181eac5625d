package scan

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
)

// errExpiredMeanwhile ends a scan that has visited only some of the readings that a new rollup replaces.
var errExpiredMeanwhile = errors.New("readings expired during the query: retry it")

type moment struct {
	device int
	time   int64
}

// emit visits the readings of the current device that precede a time.
func (m *merger) emit(ctx context.Context, to int64) error {
	if len(m.active) == 0 {
		return nil
	}
	for overlaps := m.assemble(to); len(overlaps) > 0; overlaps = m.assemble(to) {
		if err := m.expand(ctx, overlaps); err != nil {
			return err
		}
	}
	if m.stopped {
		return errExpiredMeanwhile
	}
	m.from = max(m.from, to)
	m.active = slices.DeleteFunc(m.active, func(r *Rows) bool {
		done := !r.remains
		if done {
			m.advance(r)
		}
		return done
	})
	if len(m.slice.Series) == 0 {
		return nil
	}
	m.plans = 0
	if err := m.visit(&m.slice); err != nil {
		m.stopped = true
		return err
	}
	if m.namesMax == 0 {
		m.namesMax = max(namesMin, 2*len(m.names))
	}
	if len(m.names) > m.namesMax {
		return ErrStale
	}
	if m.worked >= yieldRows {
		return m.yield(ctx)
	}
	return nil
}

// assemble builds the slice. It returns the first times of the summaries that may share a reading with another page.
func (m *merger) assemble(to int64) (overlaps []int64) {
	m.serial++
	m.slice = Slice{Device: m.device, Series: m.slice.Series[:0]}
	slices.SortFunc(m.active, func(a, b *Rows) int { return cmp.Compare(a.page.order, b.page.order) })
	for _, r := range m.active {
		m.collect(r, to)
	}
	list, sorted := m.slice.Series, true
	for i := range list {
		s := &list[i]
		m.sorter.sort(&s.Columns)
		if len(s.Summaries) > 0 {
			s.Summaries = sortSummaries(s.Summaries, m.request.Pieces)
			overlaps = s.appendOverlaps(overlaps, to)
		}
		sorted = sorted && (i == 0 || list[i-1].Name < s.Name)
		m.worked += len(s.Times) + len(s.Summaries)
	}
	if !sorted {
		slices.SortFunc(list, func(a, b Series) int { return strings.Compare(a.Name, b.Name) })
	}
	return overlaps
}

func (m *merger) collect(r *Rows, to int64) {
	r.remains = false
	for _, x := range r.current(m.device) {
		if x.name < 0 {
			m.collectSummaries(r, x, to)
			continue
		}
		lo, hi := r.columns.Within(int(x.lo), int(x.hi), m.from, to)
		if lo < hi {
			m.series(x.name).appendRange(m.request, &r.columns, lo, hi)
		}
		r.remains = r.remains || hi < int(x.hi)
	}
}

func (m *merger) collectSummaries(r *Rows, x run, to int64) {
	for i := x.lo; i < x.hi; i++ {
		switch start := r.summaries[i].start(); {
		case start >= to:
			r.remains = true
		case start >= m.from:
			s := m.series(^x.name)
			s.Summaries = append(s.Summaries, r.summaries[i])
			if r.summaries[i].Rollup && start+hour > to {
				m.openRollup = moment{m.device, start + hour}
			}
		case r.summaries[i].Rollup && m.from < start+hour && m.openRollup != moment{m.device, start + hour}:
			m.stopped = true
		}
	}
}

// series finds or adds a series of the slice.
func (m *merger) series(name Name) *Series {
	entry, list := &m.names[name], m.slice.Series
	if entry.serial != m.serial {
		entry.serial, entry.position = m.serial, len(list)
		m.slice.Series = slices.Grow(list, 1)[:len(list)+1]
		s := &m.slice.Series[len(list)]
		s.reset()
		s.Name, s.Summaries = entry.name, s.Summaries[:0]
	}
	return &m.slice.Series[entry.position]
}

// expand replaces the current device's summaries by readings, in the pages that have a summary with one of the first times.
func (m *merger) expand(ctx context.Context, times []int64) error {
	slices.Sort(times)
	overlaps := func(s Summary) bool {
		_, found := slices.BinarySearch(times, s.FirstTime)
		return found && !s.Rollup
	}
	for _, r := range m.active {
		runs := r.current(m.device)
		if !slices.ContainsFunc(runs, func(x run) bool { return x.name < 0 && slices.ContainsFunc(r.summaries[x.lo:x.hi], overlaps) }) {
			continue
		}
		r.at += len(runs)
		page := *r.page
		page.First, page.Last = m.device, m.device
		if _, err := m.load(ctx, &page, false); err != nil {
			return err
		}
	}
	return nil
}
