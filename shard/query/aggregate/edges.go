package aggregate

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/query/interpret"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// edges holds the readings and buckets outside the range that the series of a batch depend on.
type edges struct {
	refs     []scan.Ref
	list     []edge // indexed like refs
	numeric  []int  // indexes of the series that may have numbers
	starts   []int  // by device: its first index in list
	hasAhead bool
	bytes    int
}

type edge struct {
	device  int
	held    []scan.Reading // the last readings of any kind before the range
	rhythm  rhythm         // of the readings before those
	number  []scan.Reading // the last good number before the range
	counted []scan.Reading // the last good numbers before the scan
	ahead   []scan.Reading // the first good numbers after the range

	before, after []cell
}

const (
	// edgesMax series have their edges in memory at once.
	edgesMax  = 32 << 10
	edgeBytes = 600 + 48*rhythmGaps
)

var errTooManySeries = errors.New("the batch has too many series")

// scanStart returns the start of the scan. A counter is followed for a while before the range, to find its high-water mark.
func (e *evaluator) scanStart() int64 {
	if !e.counts || e.From == math.MinInt64 {
		return e.From
	}
	length := min(e.To, e.Now) - e.From
	return floor(e.From-max(hour, min(day, 6*length), length/4), hour)
}

func (e *evaluator) hasEdges() bool {
	return (e.counts || e.holds || e.Fill.Mode != fillNone) && (e.From != math.MinInt64 || e.To != math.MaxInt64)
}

func (b *batch) readEdges(ctx context.Context) error {
	if !b.hasEdges() {
		return nil
	}
	if err := b.listSeries(ctx); err != nil {
		return err
	}
	if err := b.lookBack(ctx); err != nil || !b.Fill.UsesNeighbors() {
		return err
	}
	if err := b.readNeighbors(ctx, false); err != nil || b.Fill.Mode != fillLinear {
		return err
	}
	if err := b.lookAhead(ctx); err != nil {
		return err
	}
	return b.readNeighbors(ctx, true)
}

// listSeries omits sensors that a device does not have, because the search for them would read its whole history.
func (b *batch) listSeries(ctx context.Context) error {
	var x edges
	selected := b.selected
	tooMany := func() bool { return len(x.refs) > edgesMax && len(b.ids) > 1 }
	err := b.shard.Devices.Sensors(ctx, b.ids, func(device int, names, numeric []string, complete bool) {
		if tooMany() {
			return
		}
		if !complete && !selected.All() {
			names = slices.Compact(slices.Sorted(slices.Values(slices.Concat(names, selected.Names))))
		} else if !complete && len(names) > 0 {
			b.outcome.omitPeriod(fmt.Sprintf("device %s: only %d of its sensors have a starting value: select the sensors by name", b.ids[device], len(names)))
		}
		x.starts = append(x.starts, len(x.refs))
		for _, name := range names {
			if !selected.Has(name) {
				continue
			}
			if _, found := slices.BinarySearch(numeric, name); found || !complete {
				x.numeric = append(x.numeric, len(x.refs))
			}
			x.refs = append(x.refs, scan.Ref{Device: b.ids[device], Sensor: name})
		}
	})
	if err != nil {
		return err
	}
	if tooMany() {
		return errTooManySeries
	}
	x.starts = append(x.starts, len(x.refs))
	x.list, x.bytes = make([]edge, len(x.refs)), len(x.refs)*edgeBytes
	for device := range b.ids {
		for i := x.starts[device]; i < x.starts[device+1]; i++ {
			x.list[i].device = device
		}
	}
	b.edges = x
	return b.memory.add(x.bytes)
}

// lookUp searches no numbers for a text state, because that would read its whole history.
func (b *batch) lookUp(ctx context.Context, l scan.Lookup, keep func(*edge, []scan.Reading)) error {
	l.Series = b.edges.refs
	l.Rollups = true
	l.Pieces = true
	l.Outage = b.outage
	onlyNumbers := l.Include == 0
	if onlyNumbers {
		l.Series = pick(b.edges.refs, b.edges.numeric)
	}
	found, err := scan.Nearest(ctx, b.shard.Source, l)
	if err != nil {
		return err
	}
	for i := range found {
		index := i
		if onlyNumbers {
			index = b.edges.numeric[i]
			if found[i], err = b.nearestValid(ctx, l, l.Series[i], found[i]); err != nil {
				return err
			}
		}
		keep(&b.edges.list[index], found[i])
	}
	return nil
}

func (b *batch) lookBack(ctx context.Context) (err error) {
	needsNumber := b.Fill.Mode != fillNone
	if b.holds {
		l := scan.Lookup{From: math.MinInt64, To: b.From, Count: rhythmGaps + 1, Include: telemetry.QualityMarked}
		err = b.lookUp(ctx, l, func(x *edge, found []scan.Reading) {
			for ; len(found) > 2; found = found[1:] {
				if !isGoodText(found[0]) || b.states {
					x.rhythm.add(found[0].Time, markedKey(found[0].Name), found[0].Value)
				}
			}
			x.held = slices.Clone(found)
			needsNumber = needsNumber || len(found) > 0 && isGoodText(found[0]) && b.needs(kindTWA, kindIntegral)
		})
	}
	if needsNumber && err == nil {
		l := scan.Lookup{From: math.MinInt64, To: b.From, Count: 1}
		err = b.lookUp(ctx, l, func(x *edge, found []scan.Reading) { x.number = found })
	}
	if b.counts && err == nil {
		l := scan.Lookup{From: math.MinInt64, To: b.scanStart(), Count: interpret.ContextReadings}
		err = b.lookUp(ctx, l, func(x *edge, found []scan.Reading) { x.counted = found })
	}
	return err
}

func isGoodText(r scan.Reading) bool {
	return telemetry.ParseKey(r.Name).Quality() == telemetry.QualityText
}

func (b *batch) lookAhead(ctx context.Context) error {
	if b.edges.hasAhead {
		return nil
	}
	b.edges.hasAhead = true
	l := scan.Lookup{From: b.To, To: b.Now + readings.FutureMax, Count: 1, First: true}
	if b.counts {
		l.Count = interpret.ContextReadings
	}
	return b.lookUp(ctx, l, func(x *edge, found []scan.Reading) { x.ahead = found })
}

// lookBehindZeros searches further back if a counter that has shown only zeros is about to rise. Otherwise the end of a
// long fault would count the meter's whole total.
func (b *batch) lookBehindZeros(ctx context.Context, s *series, in *scan.Series) error {
	if !s.counter.DoubtsZeros() || s.edge == nil || len(s.edge.counted) < interpret.ContextReadings || slices.ContainsFunc(s.edge.counted, isPositive) {
		return nil
	}
	if !slices.ContainsFunc(in.Values, func(v float64) bool { return v > 0 }) &&
		!slices.ContainsFunc(in.Summaries, func(x scan.Summary) bool { return x.Max > 0 }) {
		return nil
	}
	s.edge.counted = nil
	refs := []scan.Ref{{Device: b.device.id, Sensor: s.sensor}}
	lookup := scan.Lookup{Series: refs, From: math.MinInt64, To: b.scanStart(), Count: interpret.PlateauMax, Rollups: true, Outage: b.outage}
	found, err := scan.Nearest(ctx, b.shard.Source, lookup)
	level, last := s.counter.Level()
	if err != nil || level > 0 || !slices.ContainsFunc(found[0], isPositive) {
		return err
	}
	s.counter.Reset(s.declared)
	s.count(found[0])
	s.counter.Add(last, 0)
	return nil
}

func isPositive(r scan.Reading) bool { return r.Value > 0 }

func (s *series) count(list []scan.Reading) {
	for _, r := range list {
		if s.declared.Allows(r.Value) {
			s.counter.Add(r.Time, r.Value)
		}
	}
}

// enterRange gives the series of the current device their state at the start of the range.
func (b *batch) enterRange() {
	if b.edges.starts == nil {
		return
	}
	for i := b.edges.starts[b.current]; i < b.edges.starts[b.current+1]; i++ {
		x, s := &b.edges.list[i], b.series(b.edges.refs[i].Sensor)
		s.edge, s.before, s.after = x, x.before, x.after
		s.earlier = len(x.number) > 0 || b.states && slices.ContainsFunc(x.held, isGoodText)
		s.count(x.counted)
		if len(x.held) > 0 && len(x.number) > 0 {
			s.hold(x.number[0].Time, nil, x.number[0].Value)
		}
		s.rhythm = x.rhythm // that number is out of order
		for _, r := range x.held {
			s.hold(r.Time, markedKey(r.Name), r.Value)
		}
	}
}

// leaveRange completes the series of the current device.
func (b *batch) leaveRange(ctx context.Context) error {
	for _, s := range b.device.series {
		if b.holds && s.edge != nil && s.mayEndInOutage() {
			if err := b.lookAhead(ctx); err != nil {
				return err
			}
			next := b.Now
			if len(s.edge.ahead) > 0 {
				next = s.edge.ahead[0].Time
			}
			s.noteSilence(min(next, s.retired))
		}
		if b.holds {
			s.holdToEnd()
		}
		if b.counts && s.edge != nil && (s.counter.Undecided() || b.Fill.Mode == fillLinear) {
			if err := b.lookAhead(ctx); err != nil {
				return err
			}
			s.count(s.edge.ahead)
		}
		s.counter.Finish()
		s.reportAssumption()
	}
	return nil
}

// readNeighbors computes the nearest bucket of each series on one side of the range. Series that have the same one
// are read together.
func (b *batch) readNeighbors(ctx context.Context, after bool) error {
	funcs := slices.DeleteFunc(slices.Clone(b.Funcs), func(f Func) bool { return f.kind == kindIncrease || f.holds() })
	byStart := map[int64][]int{}
	for i := 0; i < len(b.edges.list) && !b.whole(); i++ {
		nearest := b.edges.list[i].number
		if after {
			nearest = b.edges.list[i].ahead
		}
		if len(nearest) > 0 {
			start, _ := b.around(nearest[0].Time)
			byStart[start] = append(byStart[start], i)
		}
	}
	for start, indexes := range byStart {
		_, end := b.around(start)
		q := Query{Funcs: funcs, Sensors: b.Sensors, Declared: b.Declared, Step: b.Step, Calendar: b.Calendar, From: start, To: min(end, b.From)}
		if after {
			q.From, q.To = max(start, b.To), end
		}
		if err := b.readNeighbor(ctx, q, indexes); err != nil {
			return err
		}
	}
	return nil
}

// readNeighbor evaluates one bucket for some edges. If expired readings prevent that, the gap stays empty.
func (b *batch) readNeighbor(ctx context.Context, q Query, indexes []int) error {
	var positions []int
	for _, i := range indexes {
		positions = append(positions, b.edges.list[i].device)
	}
	positions = slices.Compact(positions)
	other := newEvaluator(q, b.shard, b.memory, &outcome{})
	other.use = func(d *device) error {
		for ; len(indexes) > 0 && b.edges.refs[indexes[0]].Device == d.id; indexes = indexes[1:] {
			switch x, s := &b.edges.list[indexes[0]], d.find(b.edges.refs[indexes[0]].Sensor); {
			case s == nil || d.err != nil:
			case q.From >= b.To:
				x.after = slices.Clone(s.cells)
			default:
				x.before = slices.Clone(s.cells)
			}
		}
		b.edges.bytes += d.bytes
		return b.memory.add(d.bytes)
	}
	return other.evaluate(ctx, pick(b.ids, positions), pick(b.periods, positions))
}
