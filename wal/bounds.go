package wal

import (
	"encoding/binary"
	"errors"
	"math"
)

// bounds returns the body of a bounds record. With Config.Salvage, one begins every
// commit, so that a lost entry's index is known from any later commit and not used again.
func (l *Log) bounds() (body []byte) {
	for _, g := range l.sortedGroups() {
		if first, last := g.Bounds(); last > 0 {
			for _, v := range [...]uint64{uint64(g.id), first - 1, last + 1 - first} {
				body = binary.AppendUvarint(body, v)
			}
		}
	}
	return body
}

var errBounds = errors.New("invalid bounds record")

// bounds replays a bounds record.
func (p *replay) bounds(body []byte) error {
	for len(body) > 0 {
		var id, deleted, entries uint64
		for _, v := range [...]*uint64{&id, &deleted, &entries} {
			n := 0
			if *v, n = binary.Uvarint(body); n <= 0 {
				return errBounds
			}
			body = body[n:]
		}
		if id > math.MaxUint32 || entries > math.MaxUint32 || deleted > math.MaxInt64 {
			return errBounds
		}
		p.setRange(p.group(uint32(id)), deleted+1, deleted+entries)
	}
	return nil
}

// setRange makes first..last the entries of g. Those not seen yet are holes.
func (p *replay) setRange(g *Group, first, last uint64) {
	img := groupImage{state: g.state, stable: g.stable}
	img.state.first, img.state.last, img.state.asked = first, last, first-1
	if first > last {
		img.state.clear()
	}
	g.restore(&img, p.account)
}

// widen adapts the range of a group to a record whose predecessors may be lost.
func (p *replay) widen(r *record) {
	g := p.group(r.group)
	first, last := g.state.first, g.state.last
	switch {
	case r.typ == typeEntry && last == 0:
	case r.typ == typeEntry:
		if r.index != last+1 {
			p.setRange(g, min(first, r.index), r.index-1)
		}
	case last == 0:
		p.setRange(g, r.index, r.index)
	case !g.state.holds(r.index):
		p.setRange(g, min(first, r.index), max(last, r.index))
	}
}
