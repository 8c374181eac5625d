package interpret

import (
	"iter"
	"slices"

	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// Pieces yields the pieces of a rollup that may have valid readings.
func Pieces(d *sensor.Declaration, rollup *scan.Summary) iter.Seq[*scan.Summary] {
	return func(yield func(*scan.Summary) bool) {
		pieces := rollup.Pieces()
		for i := range pieces {
			if !d.AllowsNone(pieces[i].Min, pieces[i].Max) && !yield(&pieces[i]) {
				return
			}
		}
	}
}

// Mixed reports whether one of Pieces may also have invalid readings, because it is older than the declaration.
func Mixed(d *sensor.Declaration, piece *scan.Summary) bool {
	return !d.AllowsAll(piece.Min, piece.Max)
}

// AddPiece adds the known values of a rollup, or of one of its pieces, in their most likely order. It reports whether the
// order is certain.
func (c *Counter) AddPiece(p *scan.Summary) (certain bool) {
	if c.kind == sensor.Amount {
		c.Add(p.LastTime, p.Sum)
		return true
	}
	add := func(time int64, value float64) {
		if c.declared.Allows(value) {
			c.Add(time, value)
		}
	}
	first, firstTime := p.First, p.FirstTime
	faults := c.faults
	if p.NoFirst && p.Count > 1 {
		first, firstTime = p.Min, store.HourOf(p.LastTime)
		if c.known && c.level <= p.Max {
			first = max(first, c.level)
		}
	}
	inner := []float64{p.Min, p.Max}
	if p.Last < first {
		slices.Reverse(inner)
	}
	add(firstTime, first)
	for _, value := range inner {
		if value != first {
			add(p.LastTime, value)
		}
	}
	add(p.LastTime, p.Last)
	switch t := p.Timing(); {
	case p.Count <= 2:
		return true
	case t.Count == p.Count && c.kind != "":
		return t.Rising
	case c.kind == sensor.ResettingCounter:
		return first == p.Min && p.Max == p.Last
	}
	return c.faults == faults && !isFall(first, p.Min) && !isFall(p.Max, p.Last)
}

// Expired yields readings that stand for those of a rollup, evenly spaced within each piece. Where a piece has had different
// values, they are store.ExpiredText.
func Expired(name string, rollup *scan.Summary) iter.Seq[store.Point] {
	unknown := telemetry.Key{Sensor: telemetry.SensorOf(name), IsText: true, Text: store.ExpiredText}.String()
	return func(yield func(store.Point) bool) {
		for _, piece := range rollup.Pieces() {
			count := min(int64(piece.Count), piece.LastTime-piece.FirstTime+1)
			for i := range count {
				p := store.Point{Time: piece.FirstTime + (piece.LastTime-piece.FirstTime)*i/max(1, count-1), Sensor: name, Value: piece.First}
				if i == count-1 {
					p.Value = piece.Last
				} else if piece.Min != piece.Max && i > 0 {
					p.Sensor, p.Value = unknown, 1
				}
				if !yield(p) {
					return
				}
			}
		}
	}
}
