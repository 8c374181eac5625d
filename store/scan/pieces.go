package scan

import (
	"cmp"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// Detail describes the times within a rollup. A piece has a Timing, and a whole hour has Pieces.
type Detail struct {
	Timing
	Pieces []Summary // ascending, without overlaps
}

// Timing describes a piece.
type Timing = telemetry.RollupTiming

// TimingPart returns a part of a rollup that adds only to the Timing of the piece that begins at a time.
func TimingPart(at int64, t Timing) Summary {
	s := Remainder(at, 0, 0, 0)
	s.Detail = &Detail{Timing: t}
	return s
}

// Timing returns that of a piece. It is zero in a rollup that version 1.0 has stored.
func (s *Summary) Timing() Timing {
	if s.Detail == nil {
		return Timing{}
	}
	return s.Detail.Timing
}

// Pieces returns those of a rollup, which is its own only piece if it has no others.
func (s *Summary) Pieces() []Summary {
	if s.Detail == nil || s.Detail.Pieces == nil {
		return []Summary{*s}
	}
	return s.Detail.Pieces
}

// JoinPieces turns the parts of one rollup into its pieces. It reorders and overwrites the list.
func JoinPieces(parts []Summary) []Summary {
	slices.SortStableFunc(parts, func(a, b Summary) int {
		return cmp.Or(cmp.Compare(a.FirstTime, b.FirstTime), cmp.Compare(b.Timing().Length, a.Timing().Length))
	})
	pieces, end := parts[:0], int64(0)
	whole := false // a part that version 1.0 has stored may stand for readings anywhere in the hour
	for _, part := range parts {
		last := max(part.LastTime, part.FirstTime+part.Timing().Length)
		if n := len(pieces); n > 0 && part.FirstTime <= end {
			pieces[n-1].mergePiece(part)
			end = max(end, last)
		} else {
			pieces = append(pieces, part)
			end = last
		}
		whole = whole || part.isRemainder() && pieces[len(pieces)-1].Detail == nil
	}
	if whole {
		for _, piece := range pieces[1:] {
			pieces[0].merge(piece)
		}
		pieces[0].Detail = nil
		pieces = pieces[:1]
	}
	return slices.DeleteFunc(pieces, func(s Summary) bool { return s.isRemainder() })
}

func (s *Summary) mergePiece(other Summary) {
	detail := cmp.Or(s.Detail, other.Detail)
	if a, b := s.Detail, other.Detail; a != nil && b != nil {
		detail = &Detail{Timing: Timing{
			Count: max(a.Count, b.Count), Length: max(a.Length, b.Length), Gap: max(a.Gap, b.Gap),
			Mean: cmp.Or(a.Mean, b.Mean), Rising: a.Rising || b.Rising, Binary: a.Binary || b.Binary,
		}}
	}
	s.merge(other)
	s.Detail = detail
}

func (d *Detail) append(b []byte) []byte {
	b = wire.AppendUint(b, d.Count)
	b = wire.AppendInt(wire.AppendInt(b, d.Length), d.Gap)
	b = wire.AppendFloat(b, d.Mean)
	b = wire.AppendBool(wire.AppendBool(b, d.Rising), d.Binary)
	b = wire.AppendUint(b, uint64(len(d.Pieces)))
	for i := range d.Pieces {
		b = d.Pieces[i].append(b)
	}
	return b
}

func readDetail(in *wire.Reader) *Detail {
	d := &Detail{Timing: Timing{Count: in.Uint(), Length: in.Int(), Gap: in.Int(), Mean: in.Float(), Rising: in.Bool(), Binary: in.Bool()}}
	for range in.Count(40) {
		var piece Summary
		piece.read(in)
		d.Pieces = append(d.Pieces, piece)
	}
	return d
}

// appendFlags encodes two Booleans in the byte in which earlier releases have the first.
func appendFlags(b []byte, first, second bool) []byte {
	b = wire.AppendBool(b, first)
	if second {
		b[len(b)-1] |= 2
	}
	return b
}

func readFlags(in *wire.Reader) (first, second bool) {
	flags := in.Byte()
	return flags&1 != 0, flags&2 != 0
}
