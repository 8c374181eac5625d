package aggregate

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/internal/querymem"
	"github.com/sluice-iot/sluice/store"
)

// Reader queries the shard of a device. An unknown device has no rows.
type Reader interface {
	Readings(context.Context, store.Query) ([]store.Point, error)
	Buckets(context.Context, store.Aggregate) ([]store.Bucket, error)
	// Sensors lists the sensors of a device, including those with text states.
	Sensors(ctx context.Context, device string) ([]string, error)
}

// Calendar divides time into buckets of varying length.
type Calendar interface {
	// Around returns the bucket that contains a time.
	Around(time int64) (start, end int64)
	// Buckets answers a query, whose step it ignores, from shorter buckets.
	Buckets(context.Context, store.Aggregate, func(context.Context, store.Aggregate) ([]store.Bucket, error)) ([]store.Bucket, error)
}

// Query describes the buckets of each device or group. Times are in microseconds.
type Query struct {
	Funcs    []Func
	Sensors  []string // empty selects all
	From, To int64    // as in store.Query
	Now      int64
	Step     int64    // 0 without a Calendar is one bucket for the whole range
	Calendar Calendar // replaces Step
	Fill     Fill
}

// Row is one bucket of an answer.
type Row struct {
	Start  int64 // with Sensor, identifies and orders the buckets
	Time   int64 // Start, except for a whole range without From: the UTC day of the first reading
	Sensor string
	Values []float64 // one per Func; NaN is a missing value
}

// Evaluator answers one request. Its methods may be called concurrently.
type Evaluator struct {
	Query
	reader   Reader
	memory   account
	readings *atomic.Int64 // charged against ReadingsMax
	largest  *atomic.Int64 // most readings that one call of Rows has counted
}

// New returns the Evaluator of a request.
func New(q Query, reader Reader, allowance *querymem.Allowance) *Evaluator {
	memory := account{allowance: allowance, request: new(atomic.Int64), call: new(atomic.Int64)}
	return &Evaluator{Query: q, reader: reader, memory: memory, readings: new(atomic.Int64), largest: new(atomic.Int64)}
}

const (
	day = 86_400_000_000
	// pageRows is the size of one shard query.
	pageRows = 100_000
	// readingsPerBucket readings take as much memory as one bucket.
	readingsPerBucket = 4
)

// Rows returns the buckets of a group of devices in ascending order of start and sensor. They count as memory of the
// request until Release.
func (e *Evaluator) Rows(ctx context.Context, devices []string) ([]Row, error) {
	call := *e
	call.memory.call = new(atomic.Int64)
	rows, err := call.rows(ctx, devices)
	call.memory.free(call.memory.call.Load() - e.rowsBytes(len(rows)))
	return rows, err
}

func (e *Evaluator) rows(ctx context.Context, devices []string) ([]Row, error) {
	if e.From >= e.To {
		return nil, nil
	}
	t, err := e.table(ctx, devices)
	if err != nil {
		return nil, err
	}
	if err := e.memory.add(ctx, e.rowsBytes(len(t.cells))); err != nil {
		return nil, err
	}
	rows := make([]Row, 0, len(t.cells))
	for key, c := range t.cells {
		row := Row{Start: key.start, Time: key.start, Sensor: key.sensor, Values: c.results(e.Funcs)}
		if key.start == math.MinInt64 {
			row.Time = floor(c.earliest, day)
		}
		rows = append(rows, row)
	}
	slices.SortFunc(rows, compareRows)
	if e.Fill.mode == fillNone {
		return rows, nil
	}
	return e.fill(ctx, devices, rows, t.before)
}

func (r *Row) key() cellKey { return cellKey{r.Start, r.Sensor} }

func compareRows(a, b Row) int { return a.key().compare(b.key()) }

// PageFull reports whether a request should end its page and leave further devices to the next.
func (e *Evaluator) PageFull() bool { return e.readings.Load() > ReadingsMax/10 }

// Size estimates, for Each, the memory that a call of Rows has taken.
func (e *Evaluator) Size(rows []Row) int { return len(rows) + int(e.largest.Load())/readingsPerBucket }

func (e *Evaluator) needs(kinds ...kind) bool {
	return slices.ContainsFunc(e.Funcs, func(f Func) bool { return slices.Contains(kinds, f.kind) })
}

func (e *Evaluator) whole() bool { return e.Step == 0 && e.Calendar == nil }

// around returns the bucket that contains a time.
func (e *Evaluator) around(time int64) (start, end int64) {
	switch {
	case e.Calendar != nil:
		return e.Calendar.Around(time)
	case e.whole():
		return e.From, math.MaxInt64
	}
	start = floor(time, e.Step)
	return start, start + e.Step
}

func floor(time, step int64) int64 { return (&store.Aggregate{StepMicros: step}).BucketOf(time) }

// end returns the end of the range for a series whose last reading, or last bucket, is at a time.
func (e *Evaluator) end(last int64) int64 {
	if e.From == math.MinInt64 && e.To == math.MaxInt64 {
		return last
	}
	return min(e.To, max(e.Now, last))
}

// selected returns the sensor of each shard query.
func (e *Evaluator) selected() []string {
	if len(e.Sensors) == 0 {
		return []string{""}
	}
	return e.Sensors
}

var errNoFirst = errors.New("the store does not report first values")

func (e *Evaluator) table(ctx context.Context, devices []string) (*table, error) {
	if !e.needs(kindIncrease, kindTWA, kindPercentile, kindDuration, kindShare) {
		t, err := e.collect(ctx, devices, e.summarize)
		if !errors.Is(err, errNoFirst) {
			return t, err
		}
	}
	counts, err := e.count(ctx, devices)
	if err != nil {
		return nil, err
	}
	return e.collect(ctx, devices, func(ctx context.Context, device string) (*table, error) {
		return e.scan(ctx, device, counts[device])
	})
}

// collect merges the tables of devices.
func (e *Evaluator) collect(ctx context.Context, devices []string, of func(context.Context, string) (*table, error)) (*table, error) {
	all := e.newTable()
	return all, Each(ctx, devices, of, func(_ string, t *table) (int, error) { return t.size(), all.merge(t) })
}

// summarize builds the table of a device from its shard's buckets.
func (e *Evaluator) summarize(ctx context.Context, device string) (*table, error) {
	t, step, first := e.newTable(), e.Step, e.needs(kindFirst)
	if e.whole() {
		step = day
	}
	err := e.eachBucket(ctx, device, step, func(b *store.Bucket) error {
		if first && b.NoFirst {
			return errNoFirst
		}
		start, _ := e.around(b.Start)
		c, err := t.cell(ctx, cellKey{start, b.Sensor})
		if err == nil {
			c.merge(&cell{Bucket: *b, earliest: b.Start})
		}
		return err
	})
	if err != nil || e.Fill.mode == fillNone {
		return t, err
	}
	_, err = e.lookBack(ctx, device, t)
	return t, err
}

// eachBucket visits the buckets of a device. A step of 0 selects the calendar.
func (e *Evaluator) eachBucket(ctx context.Context, device string, step int64, visit func(*store.Bucket) error) error {
	for _, sensor := range e.selected() {
		q := store.Aggregate{Device: device, Sensor: sensor, From: e.From, To: e.To, StepMicros: step, Limit: pageRows}
		for {
			var page []store.Bucket
			var err error
			if step == 0 {
				page, err = e.Calendar.Buckets(ctx, q, e.reader.Buckets)
			} else {
				page, err = e.reader.Buckets(ctx, q)
			}
			for i := 0; i < len(page) && err == nil; i++ {
				err = visit(&page[i])
			}
			if err != nil {
				return err
			}
			if len(page) < q.Limit {
				break
			}
			q.After = &page[len(page)-1]
		}
	}
	return nil
}

// count returns the number of readings by device and sensor, including expired ones that rollups remember. It refuses a
// query that is too large before any reading is transferred.
func (e *Evaluator) count(ctx context.Context, devices []string) (map[string]map[string]uint64, error) {
	all, total := map[string]map[string]uint64{}, uint64(0)
	return all, Each(ctx, devices, func(ctx context.Context, device string) (map[string]uint64, error) {
		counts := map[string]uint64{}
		return counts, e.eachBucket(ctx, device, 366*day, func(b *store.Bucket) error {
			counts[b.Sensor] += b.Count
			return nil
		})
	}, func(device string, counts map[string]uint64) (int, error) {
		all[device] = counts
		defer func() { e.largest.Store(max(e.largest.Load(), int64(total))) }()
		for _, n := range counts {
			if total += n; total > PercentileReadingsMax && e.needs(kindPercentile) {
				return 0, refuse("percentiles are limited to %d readings per device or group: select a shorter time range or fewer sensors", PercentileReadingsMax)
			}
			if e.needs(kindPercentile) {
				if err := e.memory.add(ctx, int64(n)*valueBytes); err != nil {
					return 0, err
				}
			}
			if err := e.charge(int64(n)); err != nil {
				return 0, err
			}
		}
		return len(counts), nil
	})
}

func (e *Evaluator) charge(readings int64) error {
	if e.readings.Add(readings) > ReadingsMax {
		return refuse("these aggregates are limited to %d readings per request: select a shorter time range, fewer sensors or fewer devices", ReadingsMax)
	}
	return nil
}

// widthMax is how many devices Each queries concurrently.
const widthMax = 16

// Each calls ask for all items and passes the results to use, in order. use returns the size of a result in buckets.
// While results are small, several calls of ask run concurrently. The first error ends the work.
func Each[K, V any](ctx context.Context, items []K, ask func(context.Context, K) (V, error), use func(K, V) (int, error)) error {
	for width, largest := 1, 1; len(items) > 0; width = max(1, min(2*width, widthMax, pageRows/largest)) {
		batch := items[:min(width, len(items))]
		items = items[len(batch):]
		results := make([]V, len(batch))
		g, ctx := errgroup.WithContext(ctx)
		for i, item := range batch {
			g.Go(func() (err error) {
				results[i], err = ask(ctx, item)
				return err
			})
		}
		if err := g.Wait(); err != nil {
			return err
		}
		for i, item := range batch {
			size, err := use(item, results[i])
			if err != nil {
				return err
			}
			largest = max(largest, size)
		}
	}
	return nil
}
