package aggregate

import (
	"context"
	"errors"
	"math"

	"github.com/sluice-iot/sluice/store"
)

const (
	// storeRowsMax bounds the buckets that a store returns at once.
	storeRowsMax = 100_000
	// singlesMax devices of a batch get statements of their own. A scan is cheaper for more.
	singlesMax = 16
)

// span is a part of the range in which every bucket consists of whole steps.
type span struct{ from, to, step int64 }

// storeSpans translates the buckets into the fixed steps that stores know.
func (e *evaluator) storeSpans() []span {
	switch {
	case e.spans != nil:
	case e.Calendar != nil:
		e.spans = e.Calendar.spans(e.From, e.To)
	case !e.whole():
		e.spans = []span{{e.From, e.To, e.Step}}
	case e.From == math.MinInt64: // the row names the day of the first reading
		e.spans = []span{{e.From, e.To, day}}
	default:
		e.spans = []span{{e.From, e.To, 366 * day}}
	}
	return e.spans
}

// pushesDown reports whether the store computes buckets. A database has no first values.
func (e *evaluator) pushesDown() bool {
	return e.shard.Buckets != nil && e.summable() && !e.needs(kindFirst)
}

// pushDown chooses the method of each device, and runs the statements for many devices.
func (b *batch) pushDown(ctx context.Context) error {
	hasTags, err := b.findTagged(ctx)
	if err != nil || !b.pushesDown() {
		return err
	}
	for i := range b.ids {
		if len(b.periods[i]) <= 1 && !hasTags[i] {
			b.methods[i] = methodSingle
		}
	}
	positions := b.using(methodSingle)
	if b.shard.BucketsOfMany == nil || len(positions) <= 1 {
		return nil
	}
	if err := b.readShared(ctx, positions); err != nil {
		return err
	}
	if rest := b.using(methodSingle); len(rest) > singlesMax {
		for _, i := range rest {
			b.methods[i] = methodScan
		}
	}
	return nil
}

func (b *batch) readShared(ctx context.Context, positions []int) error {
	q := store.AggregateMany{Devices: pick(b.ids, positions), Sensors: b.selected.Names, Limit: storeRowsMax, Last: b.needs(kindLast)}
	spans := b.storeSpans()
	if b.Grouped && !q.Last && len(spans) == 1 { // several statements could skip different devices
		numbers := map[*period]int{}
		for _, i := range positions {
			shared := &b.periods[i][0]
			if _, known := numbers[shared]; !known {
				numbers[shared] = len(numbers)
			}
			q.Groups = append(q.Groups, numbers[shared])
		}
	}
	for _, i := range positions {
		b.methods[i] = methodShared
	}
	b.buckets = map[int][]store.Bucket{}
	for _, s := range spans {
		q.From, q.To, q.StepMicros = s.from, s.to, s.step
		result, err := b.shard.BucketsOfMany(ctx, &q)
		if err != nil {
			return err
		}
		for n, i := range positions {
			if result[n].Skipped {
				b.methods[i] = methodSingle
			} else if len(result[n].Buckets) > 0 {
				b.buckets[i] = append(b.buckets[i], result[n].Buckets...)
			}
		}
	}
	return nil
}

var errNoFirst = errors.New("the store does not report first values")

// addStored adds the buckets that the store computes for the current device.
func (b *batch) addStored(ctx context.Context) error {
	switch b.methods[b.current] {
	case methodScan:
		return nil
	case methodShared:
		for _, bucket := range b.buckets[b.current] {
			b.addBucket(&bucket)
		}
		return nil
	}
	first := b.needs(kindFirst)
	err := b.eachBucket(ctx, b.storeSpans(), func(bucket *store.Bucket) error {
		if first && bucket.NoFirst {
			return errNoFirst
		}
		b.addBucket(bucket)
		return nil
	})
	if !errors.Is(err, errNoFirst) {
		return err
	}
	b.reset(b.device.id, b.device.periods)
	b.enterRange()
	return b.scan(ctx, []int{b.current})
}

func (b *batch) addBucket(in *store.Bucket) {
	x := stats{in.Count, in.Min, in.Max, in.Sum, in.First, in.Last, in.FirstTime, in.LastTime}
	b.series(in.Sensor).at(max(in.Start, b.From)).add(&x)
}

// eachBucket visits the buckets of the current device, until each sensor could fill the page.
func (b *batch) eachBucket(ctx context.Context, spans []span, visit func(*store.Bucket) error) error {
	sensors := b.selected.Names
	if len(sensors) == 0 {
		sensors = []string{""}
	}
	for _, sensor := range sensors {
		known := len(b.device.series)
		for _, s := range spans {
			q := store.Aggregate{Device: b.device.id, Sensor: sensor, From: s.from, To: s.to, StepMicros: s.step, Limit: storeRowsMax}
			q.AnyLast = !b.needs(kindLast)
			if b.wanted > 0 && b.Calendar == nil {
				q.Limit = min(q.Limit, b.wanted+2*fewSeries)
			}
			if err := b.eachPage(ctx, q, known, visit); err != nil {
				return err
			}
		}
	}
	return nil
}

// eachPage runs one query. The series before an index belong to other queries.
func (b *batch) eachPage(ctx context.Context, q store.Aggregate, firstSeries int, visit func(*store.Bucket) error) error {
	for b.device.err == nil {
		page, err := b.shard.Buckets(ctx, q)
		for i := 0; i < len(page) && err == nil; i++ {
			err = visit(&page[i])
		}
		if err != nil || len(page) < q.Limit {
			return err
		}
		q.After = &page[len(page)-1]
		if b.hasEnough(b.device.series[firstSeries:], q.After.Start) {
			break
		}
	}
	return nil
}
