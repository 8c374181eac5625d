package machine

import (
	"errors"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device/readings"
)

// RowNumbers is a set of rows of a range of the log. Rows are numbered from 0 in the order of the log, without
// those that were recognised as repeats when they were applied. The set is kept as runs, because what is sent
// again is sent in one piece.
type RowNumbers []rowRun

type rowRun struct{ from, to uint64 } // to exclusive; runs ascend and do not touch

// Add adds a number that is greater than all others in the set.
func (s *RowNumbers) Add(n uint64) {
	if last := len(*s) - 1; last >= 0 && (*s)[last].to == n {
		(*s)[last].to++
		return
	}
	*s = append(*s, rowRun{n, n + 1})
}

// Len counts the rows.
func (s RowNumbers) Len() (n uint64) {
	for _, r := range s {
		n += r.to - r.from
	}
	return n
}

// Ascending returns a function that reports whether a number is in the set. It is asked for ascending numbers.
func (s RowNumbers) Ascending() func(n uint64) bool {
	return func(n uint64) bool {
		for len(s) > 0 && s[0].to <= n {
			s = s[1:]
		}
		return len(s) > 0 && s[0].from <= n
	}
}

// append writes the runs as rows between them and rows in them.
func (s RowNumbers) append(b []byte) []byte {
	b = wire.AppendUint(b, uint64(len(s)))
	at := uint64(0)
	for _, r := range s {
		b = wire.AppendUint(wire.AppendUint(b, r.from-at), r.to-r.from)
		at = r.to
	}
	return b
}

func decodeRowNumbers(r *wire.Reader) (s RowNumbers, err error) {
	at := uint64(0)
	for i := range r.Count(2) {
		from := at + r.Uint()
		to := from + r.Uint()
		if r.Err() == nil && (from < at || to <= from || i > 0 && from == at) {
			return nil, errors.New("runs of rows overlap")
		}
		s, at = append(s, rowRun{from, to}), to
	}
	return s, r.Err()
}

// known marks the rows of decided ranges that the store has already as repeats, block by block in the order of the
// log, so that a snapshot needs no other word about them.
type known struct {
	decided []*Decision
	row     uint64              // the next one of the first range
	has     func(n uint64) bool // of the first range; nil before its first block
}

func (k *known) mark(b *Block, marks []readings.Mark) []readings.Mark {
	for len(k.decided) > 0 && k.decided[0].To < b.index {
		k.decided, k.row, k.has = k.decided[1:], 0, nil
	}
	if len(k.decided) == 0 || len(k.decided[0].Known) == 0 {
		return marks
	}
	if k.has == nil {
		k.has = k.decided[0].Known.Ascending()
	}
	out := make([]readings.Mark, len(marks))
	for i, m := range marks {
		if m.Stored() {
			if k.has(k.row) {
				m = readings.Dropped
			}
			k.row++
		}
		out[i] = m
	}
	return out
}
