package parquet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

// Known reports for every row of b whether an equal reading (device, sensor, time and bits of the value) lies in the
// ranges up to b.From, as a row or in a rollup, and is not covered by b.Deleted. The rows are sorted by these four, and no two are equal. Errors are those of Read.
//
// Only pages that may hold such readings are read, so rows of a time for which the store has nothing cost nothing.
func (s *Store) Known(ctx context.Context, b *telemetry.Batch) ([]bool, error) {
	done, err := s.begin()
	if err != nil {
		return nil, err
	}
	defer done()
	for attempt := 1; ; attempt++ {
		known, err := s.known(ctx, b)
		if errors.Is(err, ErrNotFound) { // a segment was taken away meanwhile
			if mayRetry(attempt, err) {
				continue
			}
			err = fmt.Errorf("%w: %w", store.ErrUnavailable, err)
		}
		if err != nil {
			return nil, fmt.Errorf("look up stored rows of shard %d: %w", b.Shard, err)
		}
		return known, nil
	}
}

func (s *Store) known(ctx context.Context, b *telemetry.Batch) ([]bool, error) {
	defer s.retired.enter()() // before the list is taken
	list := s.index.segments(b.Shard)
	list = list[:sort.Search(len(list), func(i int) bool { return list[i].To > b.From })]
	if gaps := missing(list, b.From); len(gaps) > 0 {
		return nil, &IncompleteError{Shard: b.Shard, Missing: gaps}
	}
	f := s.newFinder(b)
	defer s.decoders.Put(f.decoder)
	all, err := s.withObjects(ctx, b.Shard, list, f.objectsOfBatch())
	if err != nil {
		return nil, err
	}
	if err := f.segments(ctx, list); err != nil {
		return nil, err
	}
	if err := f.findInTier(ctx, slices.DeleteFunc(slices.Clone(all), func(seg store.Segment) bool { return seg.Object == nil })); err != nil {
		return nil, err
	}
	if f.rolled > 0 {
		s.log.Warn(store.RolledUpRepeats, "shard", b.Shard, "rows", f.rolled, "device", f.rolledDevice)
	}
	return f.known, nil
}

// finder looks for the rows of a batch in one page after the other.
type finder struct {
	store    *Store
	decoder  *decoder
	batch    *telemetry.Batch
	known    []bool
	from, to int64                         // of the batch's times, inclusive
	spans    []tier.Span                   // of those times; nil until they are needed
	gone     map[string]telemetry.Deletion // devices whose deleted rows do not count

	rolled       int    // rows that only a rollup contains
	rolledDevice string // the device of one of them

	// Of the row group at hand.
	devices, sensors []int // number in the file's dictionary -> number in the batch's, -1 none
	values           []float64
}

// newFinder returns a finder whose decoder the caller puts back.
func (s *Store) newFinder(b *telemetry.Batch) *finder {
	f := &finder{store: s, decoder: s.decoder(), batch: b, known: make([]bool, len(b.Rows)), from: math.MaxInt64, to: math.MinInt64}
	for i := range b.Rows {
		f.from, f.to = min(f.from, b.Rows[i].Time), max(f.to, b.Rows[i].Time)
	}
	return f
}

func (f *finder) segments(ctx context.Context, list []store.Segment) error {
	for i := range list {
		if i%prefetchMax == 0 {
			f.readAhead(ctx, list[i:min(i+prefetchMax, len(list))])
		}
		seg := &list[i]
		if seg.Rows == 0 || seg.MaxTime < f.from || seg.MinTime > f.to || !f.inSpans(seg) {
			continue
		}
		if err := f.segment(ctx, seg); err != nil {
			return err
		}
		if seg.Rolled {
			if err := f.rollups(ctx, seg); err != nil {
				return err
			}
		}
	}
	return nil
}

// inSpans reports whether a file may have rows at the times of the batch. The batch can have a wrong clock too, so each of
// its own spans is compared.
func (f *finder) inSpans(seg *store.Segment) bool {
	if f.store.index.spansOf(seg.Shard).files[spansKeyOf(seg)] == nil {
		return true
	}
	if f.spans == nil {
		b := tier.NewSpanBuilder(f.from, f.from)
		for i := range f.batch.Rows {
			b.Add("", f.batch.Rows[i].Time)
		}
		f.spans = b.Spans()
	}
	return slices.ContainsFunc(f.spans, func(own tier.Span) bool {
		_, _, ok := f.store.timesIn(seg, f.batch.Devices, own.First, own.Last+1)
		return ok
	})
}

func (f *finder) segment(ctx context.Context, seg *store.Segment) error {
	file, err := f.store.file(ctx, seg)
	if err != nil {
		return err
	}
	defer file.release()
	for gi := range file.groups {
		g, ready := &file.groups[gi], false
		for page := range g.pages {
			if !f.mayHold(&g.pages[page]) {
				continue
			}
			if err := ctx.Err(); err != nil {
				return err
			}
			if !ready {
				if err := f.dictionaries(file, g); err != nil {
					return f.store.corrupt(seg, fmt.Errorf("row group %d: %w", gi, err))
				}
				ready = true
			}
			if err := f.page(file, g, page); err != nil {
				return f.store.corrupt(seg, fmt.Errorf("row group %d page %d: %w", gi, page, err))
			}
		}
	}
	return nil
}

// mayHold compares the bounds of a page with the rows of the devices between them.
func (f *finder) mayHold(p *pageBounds) bool {
	b := f.batch
	first, _ := slices.BinarySearch(b.Devices, p.minDevice)
	last, has := slices.BinarySearch(b.Devices, p.maxDevice)
	if has {
		last++
	}
	if first >= last || p.maxTime < f.from || p.minTime > f.to {
		return false
	}
	lo, hi := f.rowsOf(0, len(b.Rows), func(r *telemetry.Row) int { return int(r.Device) }, first, last)
	return slices.ContainsFunc(b.Rows[lo:hi], func(r telemetry.Row) bool { return r.Time >= p.minTime && r.Time <= p.maxTime })
}

// rowsOf finds the rows in [lo, hi), which ascend by key, whose key is in [first, last).
func (f *finder) rowsOf(lo, hi int, key func(*telemetry.Row) int, first, last int) (from, to int) {
	rows := f.batch.Rows
	from = lo + sort.Search(hi-lo, func(i int) bool { return key(&rows[lo+i]) >= first })
	to = from + sort.Search(hi-from, func(i int) bool { return key(&rows[from+i]) >= last })
	return from, to
}

func (f *finder) dictionaries(file *segmentFile, g *rowGroup) error {
	devices, err := f.decoder.strings(file, g, colDevice)
	if err != nil {
		return fmt.Errorf("devices: %w", err)
	}
	sensors, err := f.decoder.strings(file, g, colSensor)
	if err != nil {
		return fmt.Errorf("sensors: %w", err)
	}
	f.devices, f.sensors = numbersIn(f.devices, devices, f.batch.Devices), numbersIn(f.sensors, sensors, f.batch.Sensors)
	if f.values, err = realDictionary[float64](f.decoder, file, g, colValue); err != nil {
		return fmt.Errorf("values: %w", err)
	}
	return nil
}

// numbersIn finds the names of a dictionary in a sorted one.
func numbersIn(dst []int, names, sorted []string) []int {
	dst = dst[:0]
	for _, name := range names {
		n, ok := slices.BinarySearch(sorted, name)
		if !ok {
			n = -1
		}
		dst = append(dst, n)
	}
	return dst
}

// page looks at one series after the other. The columns that decide are read first.
func (f *finder) page(file *segmentFile, g *rowGroup, page int) (err error) {
	d := f.decoder
	if d.devices, err = d.dictNumbers(file, g, colDevice, page, len(f.devices), d.devices); err != nil {
		return fmt.Errorf("device_id: %w", err)
	}
	if !slices.ContainsFunc(d.devices, func(n int32) bool { return f.devices[n] >= 0 }) {
		return nil
	}
	if d.sensors, err = d.dictNumbers(file, g, colSensor, page, len(f.sensors), d.sensors); err != nil {
		return fmt.Errorf("sensor: %w", err)
	}
	if d.times, err = d.timestamps(file, g, colTime, page, d.times); err != nil {
		return fmt.Errorf("time: %w", err)
	}
	if d.values, err = reals(d, file, g, colValue, page, f.values, d.values); err != nil {
		return fmt.Errorf("value: %w", err)
	}
	if len(f.batch.Deleted)+len(f.gone) > 0 {
		if d.received, err = d.timestamps(file, g, colReceived, page, d.received); err != nil {
			return fmt.Errorf("received: %w", err)
		}
	}
	for lo, hi := 0, 0; lo < len(d.times); lo = hi {
		device, sensor := d.devices[lo], d.sensors[lo]
		for hi = lo + 1; hi < len(d.times) && d.devices[hi] == device && d.sensors[hi] == sensor; hi++ {
		}
		if f.devices[device] >= 0 && f.sensors[sensor] >= 0 {
			f.series(lo, hi, f.devices[device], f.sensors[sensor])
		}
	}
	return nil
}

// series marks the rows of one series that lie in [lo, hi) of the page. Both ascend in time.
func (f *finder) series(lo, hi, device, sensor int) {
	rows, d := f.batch.Rows, f.decoder
	at, end := f.rowsOf(0, len(rows), func(r *telemetry.Row) int { return int(r.Device) }, device, device+1)
	at, end = f.rowsOf(at, end, func(r *telemetry.Row) int { return int(r.Sensor) }, sensor, sensor+1)
	deleted := f.batch.Deleted[f.batch.Devices[device]]
	gone, isGone := f.gone[f.batch.Devices[device]]
	for at < end && lo < hi {
		switch t := d.times[lo]; {
		case t < rows[at].Time:
			skip, _ := slices.BinarySearch(d.times[lo:hi], rows[at].Time)
			lo += skip
		case t > rows[at].Time:
			at++
		default:
			// A clock that stands still gives many rows one time, so they are not compared one by one.
			n, ok := slices.BinarySearchFunc(rows[at:end], d.values[lo], func(r telemetry.Row, v float64) int {
				return cmp.Or(cmp.Compare(r.Time, t), cmp.Compare(math.Float64bits(r.Value), math.Float64bits(v)))
			})
			if ok && (!isGone || d.received[lo] > gone.Received) && (len(deleted) == 0 || !deleted.Covers(f.batch.Sensors[sensor], t, d.received[lo])) {
				f.known[at+n] = true
			}
			lo++
		}
	}
}
