package wal

import (
	"fmt"
	"maps"
	"slices"
)

// errLost is returned for an entry that salvage could not recover.
var errLost = &CorruptError{Segment: "(unknown)", Reason: "the entry is lost"}

// Salvaged describes the damage that Open found with Config.Salvage, one line per file.
// A file is listed by every Open until it has been recycled.
func (l *Log) Salvaged() []string { return slices.Clone(l.salvaged) }

func (p *replay) report(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	p.log.salvaged = append(p.log.salvaged, text)
	p.log.metrics.corrupt.Inc()
	p.log.logger.Warn("salvaging a damaged log", "dir", p.dir, "reason", text)
}

// damage reports the first damage of a segment.
func (p *replay) damage(s *segment, off int64, reason string) {
	if !s.rotten.Swap(true) {
		p.report("segment %s is damaged at byte %d: %s", s.name, off, reason)
	}
}

// salvage is load for Config.Salvage. It changes no segment.
func (p *replay) salvage() error {
	p.groups, p.byID = map[uint32]*Group{}, map[uint32]*segment{}
	if err := p.openDamaged(); err != nil {
		return err
	}
	used, err := p.countUsed()
	if err != nil {
		return err
	}
	next := uint64(1)
	for i, s := range p.segs[:used] {
		if err := p.salvageSegment(s, i == used-1); err != nil {
			return err
		}
		p.used, next = i+1, s.seq+1
		p.log.shelve(slices.Collect(maps.Values(p.groups)))
	}
	if len(p.segs) > 0 && (used == 0 || p.tail.sealed) && (used == len(p.segs) || p.segs[used].seq != next) {
		p.report("the newest segment is missing or empty")
	}
	for _, g := range p.groups {
		if g.index.err != nil {
			return g.index.err
		}
		if _, ok := g.index.hole(); ok && len(p.log.salvaged) == 0 {
			p.report("a segment with live records is missing or was damaged")
		}
	}
	return nil
}

// countUsed returns the number of segments up to the last one with a good record.
func (p *replay) countUsed() (int, error) {
	for i, s := range slices.Backward(p.segs) {
		c := p.log.newSalvageScanner(s)
		if found, _, err := c.laterThan(0, headerBytes); found || err != nil {
			return i + 1, err
		}
		if c.file.unreadable {
			p.damage(s, headerBytes, "disk read error")
		}
	}
	return 0, nil
}

// salvageSegment replays the good records of a segment, except those of a torn commit.
func (p *replay) salvageSegment(s *segment, head bool) error {
	p.byID[s.id()] = s
	p.tail = tail{off: headerBytes}
	t, c := &p.tail, p.log.newSalvageScanner(s)
	err := c.each(headerBytes, func(off int64, raw []byte, r *record) error {
		if off != t.off {
			if err := p.gap(s, off, head && !c.file.unreadable); err != nil {
				return err
			}
		}
		t.records++
		t.off, t.commit = off+int64(align(len(raw))), r.commit
		t.last, t.sealed = r.flags&flagLast != 0, r.typ == typeSeal
		if p.salvageRecord(s, off, r) != nil {
			p.damage(s, off, "a record is inconsistent with the preceding records")
		}
		return nil
	})
	if err != nil {
		return err
	}
	if !t.sealed && (!head || c.file.unreadable) {
		p.damage(s, t.off, "the rest cannot be read")
	}
	s.end.Store(t.off)
	s.sealed.Store(!head)
	return nil
}

// gap judges the bad bytes between the tail and the good record at next. It returns
// errStopScan if they belong to a torn commit.
func (p *replay) gap(s *segment, next int64, mayBeTorn bool) error {
	t := &p.tail
	if mayBeTorn {
		synced, end, err := p.log.newSalvageScanner(s).laterThan(t.unfinished(), next)
		if err != nil {
			return err
		}
		if !synced {
			p.torn = &Torn{Segment: s.name, Offset: t.off, Bytes: end - t.off, Commit: t.unfinished()}
			return errStopScan
		}
	}
	p.damage(s, t.off, fmt.Sprintf("%d bytes cannot be read", next-t.off))
	return nil
}

func (p *replay) salvageRecord(s *segment, off int64, r *record) error {
	switch r.typ {
	case typeBounds:
		return p.bounds(r.body)
	case typeEntry, typeRelocated, typeDetach:
		p.widen(r)
	}
	return p.record(s, off, r)
}

// resumeSalvaged is resume for Config.Salvage. A damaged file is never written again.
func (l *Log) resumeSalvaged(p *replay) error {
	for _, s := range p.segs[p.used:] {
		if !s.rotten.Load() {
			continue
		}
		l.prep.ready = removeSegment(l.prep.ready, s)
		if err := l.prep.discard(s); err != nil {
			return err
		}
	}
	if p.used > 0 {
		l.w.head = p.segs[p.used-1]
		if !p.tail.sealed && !l.w.head.rotten.Load() {
			return l.resume(p)
		}
		if err := l.settle(); err != nil {
			return err
		}
		l.w.head.sealed.Store(true)
	}
	if len(l.prep.ready) == 0 {
		s, err := l.prep.make(nil, l.prep.next)
		if err != nil {
			return err
		}
		l.prep.ready = append(l.prep.ready, s)
		l.prep.next++
	}
	next, err := l.prep.take()
	if err != nil {
		return err
	}
	l.w.commit = p.tail.commit
	l.position.Store(p.tail.commit)
	l.begin(next)
	return l.checkpoint()
}
