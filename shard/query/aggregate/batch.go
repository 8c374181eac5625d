package aggregate

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// batch is devices that are read together. Its lists are indexed like ids.
type batch struct {
	*evaluator
	ids      []string
	periods  [][]period
	methods  []method
	buckets  map[int][]store.Bucket // for methodShared
	edges    edges
	selected scan.Sensors

	current int // the device that is being evaluated
}

// method is the way in which a device is read.
type method byte

const (
	methodScan   method = iota
	methodShared        // one statement aggregates many devices
	methodSingle        // the store aggregates this device alone
)

// errPageFull ends an evaluation early.
var errPageFull = errors.New("the page is full")

// evaluate passes ascending devices to e.use. periods is nil unless the query is grouped.
func (e *evaluator) evaluate(ctx context.Context, ids []string, periods [][]period) error {
	if len(ids) == 0 || e.From >= e.To {
		return nil
	}
	if periods == nil {
		periods = make([][]period, len(ids))
	}
	if err := e.selectDeclared(ctx, ids); err != nil {
		return err
	}
	b := &batch{evaluator: e, ids: ids, periods: periods, methods: make([]method, len(ids)), current: -1}
	b.selected = e.selection()
	if err := e.findRetired(ctx, ids); err != nil {
		return err
	}
	defer e.reset("", nil)
	defer func() { e.memory.free(b.edges.bytes) }()
	switch err := b.readEdges(ctx); {
	case errors.Is(err, errTooManySeries):
		half := len(ids) / 2
		if err := e.evaluate(ctx, ids[:half], periods[:half]); err != nil {
			return err
		}
		return e.evaluate(ctx, ids[half:], periods[half:])
	case err != nil:
		return err
	}
	if err := b.pushDown(ctx); err != nil {
		return err
	}
	if err := b.scan(ctx, b.using(methodScan)); err != nil {
		return err
	}
	return b.advance(ctx, len(ids))
}

// using lists the positions of the devices with a method.
func (b *batch) using(m method) []int {
	positions := make([]int, 0, len(b.ids))
	for i := range b.ids {
		if b.methods[i] == m {
			positions = append(positions, i)
		}
	}
	return positions
}

func pick[T any](list []T, positions []int) []T {
	if len(positions) == len(list) {
		return list
	}
	out := make([]T, len(positions))
	for i, position := range positions {
		out[i] = list[position]
	}
	return out
}

func (b *batch) scan(ctx context.Context, positions []int) error {
	if len(positions) == 0 {
		return nil
	}
	r := &scan.Request{Devices: pick(b.ids, positions), Sensors: b.selected, From: b.scanStart(), To: b.To, Rollups: true}
	r.Pieces = !b.summable()
	if b.holds {
		r.Include = telemetry.QualityMarked
	}
	if b.summable() && !slices.ContainsFunc(b.periods, func(list []period) bool { return len(list) > 1 }) {
		r.Buckets = b.around
	}
	return b.shard.Source.Scan(ctx, r, func(slice *scan.Slice) error {
		if err := b.advance(ctx, positions[slice.Device]); err != nil || b.device.err != nil {
			return err
		}
		if err := b.addSlice(ctx, slice.Series); err != nil {
			return err
		}
		if b.device.err == nil && b.wanted > 0 && b.hasEnough(b.device.series, reached(slice)) {
			return cmp.Or(b.use(&b.device), errPageFull)
		}
		return nil
	})
}

// reached returns a time before which the device has no further readings.
func reached(slice *scan.Slice) int64 {
	time := int64(math.MinInt64 / 2)
	for i := range slice.Series {
		s := &slice.Series[i]
		if n := len(s.Times); n > 0 {
			time = max(time, s.Times[n-1])
		}
		if n := len(s.Summaries); n > 0 {
			time = max(time, store.HourOf(s.Summaries[n-1].FirstTime))
		}
	}
	return time
}

func (b *batch) addSlice(ctx context.Context, list []scan.Series) error {
	for len(list) > 0 && b.device.err == nil {
		sensor, n := list[0].Name, 1
		if b.holds {
			sensor = telemetry.SensorOf(sensor)
			for n < len(list) && telemetry.SensorOf(list[n].Name) == sensor {
				n++
			}
		}
		s := b.series(sensor)
		if len(sensor) == len(list[0].Name) {
			if err := b.lookBehindZeros(ctx, s, &list[0]); err != nil {
				return err
			}
			s.addNumbers(&list[0])
		}
		if b.holds {
			s.holdAll(list[:n])
		}
		list = list[n:]
	}
	return nil
}

// advance finishes all devices before a position, and begins the one at it.
func (b *batch) advance(ctx context.Context, position int) error {
	for b.current < position {
		if b.current >= 0 {
			if err := b.finish(ctx); err != nil {
				return err
			}
		}
		if b.current++; b.current == len(b.ids) {
			break
		}
		b.reset(b.ids[b.current], b.periods[b.current])
		b.enterRange()
		err := b.addStored(ctx)
		if errors.Is(err, store.ErrRolledUp) {
			b.fail(refuse("%v", err))
		} else if err != nil {
			return err
		}
	}
	return nil
}

// yieldEvery devices or cells are evaluated between two looks at the clock.
const yieldEvery = 256

func (b *batch) finish(ctx context.Context) error {
	if err := b.leaveRange(ctx); err != nil {
		return err
	}
	if b.current%yieldEvery == 0 || b.device.cells > yieldEvery {
		b.work.Yield()
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	return b.use(&b.device)
}
