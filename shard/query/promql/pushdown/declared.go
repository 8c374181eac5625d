package pushdown

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/query/interpret"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
)

// This file applies package interpret to declared series. Others are loaded as Prometheus would have stored them.

// IsCounterFunction reports whether a function takes every fall of its argument for a reset.
func IsCounterFunction(name string) bool {
	return name == "increase" || name == "rate" || name == "irate"
}

// sourceFor returns the readings for a window. Only a plain selector needs to know where values end.
func (s Shard) sourceFor(ends bool) scan.Source {
	if source, ok := s.Source.(interpret.Source); ok && ends {
		source.Ends = true
		return source
	}
	return s.Source
}

// sourceOf spares a pass the search for declarations if it has none.
func (s Shard) sourceOf(p *pass) scan.Source {
	mayBeDeclared := func(x *selection) bool { return x.declared || x.names == nil }
	if source, ok := s.Source.(interpret.Source); ok && !slices.ContainsFunc(p.selections, mayBeDeclared) {
		return source.Stored
	}
	return s.sourceFor(p.ends)
}

// needsEnds reports whether the selection holds the values of declared series.
func (s *selection) needsEnds() bool { return s.declared && s.Window.Step > 0 }

func isDeclared(d *sensor.Declaration) bool { return d != nil && d.Declared() }

// holdOf returns the milliseconds for which a declared reading is current, or 0 if that depends on the readings before it.
func (s Shard) holdOf(d *sensor.Declaration) int64 {
	switch {
	case d == nil:
		return 0
	case d.Interval != "":
		return max(1, Millis(interpret.HeldUntil(d, 0)))
	case d.Type == sensor.Discrete:
		return LookbackMax
	}
	return 0
}

// holdOf is Shard.holdOf with a cache, because most series of a query have the same declaration.
func (l *loader) holdOf(d *sensor.Declaration) int64 {
	if d != l.heldBy {
		l.heldBy = d
		l.hold = l.shard.holdOf(d)
	}
	return l.hold
}

// declare prepares a series that has begun.
func (l *loader) declare(s *selection, series *Series, d *sensor.Declaration) {
	if !isDeclared(d) {
		return
	}
	b := series.builder
	b.declared = d
	b.hold = l.holdOf(d)
	b.counted = d.Type.Counts() && IsCounterFunction(s.Function)
}

// reportIndirect warns once if a counter function gets a declared counter through a subquery, which has the raw values.
func (l *loader) reportIndirect(s *selection, x *Sensor) {
	if s.InCounterFunction && !s.warned && x.Declared.Type.Counts() {
		s.warned = true
		l.consumer.Warn(fmt.Errorf("a subquery does not follow the declaration of the counter %q: "+
			"apply increase or rate directly to its range", interpret.Base(x.Name)))
	}
}

// addCountedPiece represents a piece of a declared counter's rollup. It reports whether the function's result is exact.
func (s *Series) addCountedPiece(sel *Selector, r *scan.Summary) (exact bool) {
	first, last := Millis(firstTime(r)), Millis(r.LastTime)
	timing := r.Timing()
	switch {
	case s.builder.declared.Type == sensor.Amount && first < last && !r.NoFirst:
		s.addRolled(first, r.First)
		s.addRolled(last, r.Sum-r.First)
	case s.builder.declared.Type == sensor.Amount:
		s.addRolled(last, r.Sum)
	case timing.Count == r.Count && timing.Rising:
		s.addRolled(first, r.First)
		s.addRolled(last, r.Last)
	default:
		return s.addRollup(sel, r)
	}
	anchored := sel.Window.Lookback > 0 && !sel.Window.Lookahead
	return r.Count <= 2 || anchored && sel.segmentEnd(first-1)+1 >= last
}

func (s *Series) mixedWarning(r *scan.Summary) error {
	return fmt.Errorf("device %s: %q may include invalid values in the expired hour from %s, of which only a rollup remains",
		s.Device, s.Sensor, formatTime(store.HourOf(r.LastTime)))
}

// needsContext reports whether a declared counter may begin or end within a fault.
func (b *builder) needsContext() bool {
	return b.counted && !interpret.Steady(b.declared, len(b.out), func(i int) float64 { return b.out[i].Value })
}

// addContext finds the readings around the samples of the counters that need them. All series have the same window.
func addContext(ctx context.Context, source scan.Source, w *Window, list []*Series, outage *scan.Outage) error {
	list = slices.DeleteFunc(slices.Clone(list), func(s *Series) bool { return !s.builder.needsContext() })
	from, to := w.recent()
	before := scan.Lookup{From: math.MinInt64, To: from, Count: interpret.ContextReadings, Outage: outage}
	keep := func(s *Series, found []scan.Reading) { s.builder.before = found }
	if err := lookUp(ctx, source, before, list, keep); err != nil {
		return err
	}
	before.Count = interpret.PlateauMax
	zeros := slices.DeleteFunc(slices.Clone(list), func(s *Series) bool {
		found := s.builder.before
		return len(found) < interpret.ContextReadings || slices.ContainsFunc(found, func(r scan.Reading) bool { return r.Value > 0 }) ||
			s.builder.declared.Type == sensor.ResettingCounter && s.builder.declared.ResetAt == ""
	})
	for part := range slices.Chunk(zeros, plateausAtOnce) {
		err := lookUp(ctx, source, before, part, func(s *Series, found []scan.Reading) {
			s.builder.before = slices.Clone(withoutRepeats(found))
		})
		if err != nil {
			return err
		}
	}
	list = slices.DeleteFunc(list, func(s *Series) bool { return s.builder.newest <= w.To })
	after := scan.Lookup{From: to, To: math.MaxInt64, Count: interpret.ContextReadings, First: true}
	return lookUp(ctx, source, after, list, func(s *Series, found []scan.Reading) { s.builder.after = found })
}

// plateausAtOnce long searches hold about 30 MiB.
const plateausAtOnce = 64

// withoutRepeats returns the last different values of some readings, and the last reading.
func withoutRepeats(list []scan.Reading) []scan.Reading {
	if len(list) == 0 {
		return nil
	}
	last := list[len(list)-1]
	list = slices.CompactFunc(list, func(a, b scan.Reading) bool { return a.Value == b.Value })
	return append(list[max(0, len(list)-interpret.ContextReadings):], last)
}

// count replaces the samples of a declared counter by the corrected counter, which never falls.
func (l *loader) count(s *Series) {
	b, totals := s.builder, &l.totals
	if len(b.out) == 0 {
		return
	}
	if w := b.window; b.declared.Type == sensor.Amount && w.Lookback > 0 && b.out[0].Time > w.From {
		b.out = slices.Insert(b.out, 0, Sample{Time: w.From}) // an anchor, so that the first amount counts
	}
	first, last := b.out[0], b.out[len(b.out)-1]
	totals.Reset(b.declared)
	for _, r := range b.before {
		if Millis(r.Time) < first.Time {
			totals.Add(r.Time, r.Value)
		}
	}
	for _, x := range b.out {
		totals.Add(micros(x.Time), x.Value)
	}
	for _, r := range b.after {
		if Millis(r.Time) > last.Time {
			totals.Add(r.Time, r.Value)
		}
	}
	base := first.Value - totals.Until(micros(first.Time))
	for i := range b.out {
		b.out[i].Value = base + totals.Until(micros(b.out[i].Time))
		if i > 0 && b.out[i].Value < b.out[i-1].Value {
			l.warnOnce(fmt.Sprintf("device %s: %q has negative amounts, which count as resets: use sum_over_time", s.Device, s.Sensor))
		}
	}
	for _, a := range totals.Assumed {
		if first.Time < Millis(a.Time) && Millis(a.Time) <= last.Time {
			l.warnOnce(a.Describe(s.Device, s.Sensor))
			break
		}
	}
}

// seriesWarningsMax series are named by each shard.
const seriesWarningsMax = 3

func (l *loader) warnOnce(text string) {
	if len(l.warned) < seriesWarningsMax && !slices.Contains(l.warned, text) {
		l.warned = append(l.warned, text)
		l.consumer.Warn(errors.New(text))
	}
}
