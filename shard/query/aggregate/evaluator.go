package aggregate

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/shard/query/interpret"
	"github.com/sluice-iot/sluice/store/scan"
)

// evaluator reduces the devices of a shard to cells, one device at a time.
type evaluator struct {
	Query
	shard   *Shard
	memory  *account
	outcome *outcome
	work    *background.Work
	outage  *scan.Outage
	// use receives each device in order. The device is valid until use returns.
	use func(*device) error

	// The needs of the aggregates.
	counts, holds, states, percentiles, extremes, filters bool

	declarations *interpret.Declarations // of the current batch
	retired      map[string]int64        // when its devices were retired

	// wanted is the number of rows after which a device may be cut short, or 0.
	wanted int
	device device
	events []event
	spans  []span // see storeSpans
}

// device is the result for one device.
type device struct {
	id      string
	periods []period // nil unless the query is grouped
	series  []*series
	err     error // stops the evaluation of this device only

	bySensor     map[string]*series // nil while there are few series
	cells, bytes int
}

const (
	// fewSeries are faster to search than to hash.
	fewSeries = 8
	// keptCells bounds the memory that one device leaves to the next.
	keptCells = 1 << 16
)

func newEvaluator(q Query, shard *Shard, memory *account, out *outcome) *evaluator {
	return &evaluator{
		Query: q, shard: shard, memory: memory, outcome: out, work: background.Query(),
		outage:      &scan.Outage{Warn: out.warn},
		filters:     q.restricts(),
		counts:      q.needs(kindIncrease),
		holds:       q.Holds(),
		states:      q.needs(kindDuration, kindShare),
		percentiles: q.needs(kindPercentile),
		extremes:    q.needs(kindMin, kindMax),
	}
}

// summable reports whether the aggregates can be merged from summaries.
func (e *evaluator) summable() bool { return !e.counts && !e.holds && !e.percentiles && !e.filters }

// reset discards the current device and begins another.
func (e *evaluator) reset(id string, periods []period) {
	d := &e.device
	e.memory.free(d.bytes)
	if d.cells > keptCells {
		d.series = nil
	}
	*d = device{id: id, periods: periods, series: d.series[:0]}
}

// series finds or adds a sensor of the current device.
func (e *evaluator) series(sensor string) *series {
	d := &e.device
	if s := d.find(sensor); s != nil {
		return s
	}
	n := len(d.series)
	if d.series = slices.Grow(d.series, 1)[:n+1]; d.series[n] == nil {
		d.series[n] = &series{}
		d.series[n].counter.Credit = d.series[n].credit
		d.series[n].counter.Report = d.series[n].assume
	}
	s := d.series[n]
	*s = series{e: e, column: column{sensor: sensor, cells: s.cells[:0]}, counter: s.counter, declared: e.declarations.Of(d.id, sensor)}
	s.maxHold = cmp.Or(e.MaxHold, s.declared.MaxHold())
	s.retired = cmp.Or(e.retired[d.id], math.MaxInt64)
	s.rolledUntil = math.MinInt64
	s.counter.Reset(s.declared)
	e.charge(columnBytes)
	if n == fewSeries {
		d.bySensor = map[string]*series{}
		for _, other := range d.series {
			d.bySensor[other.sensor] = other
		}
	} else if n > fewSeries {
		d.bySensor[sensor] = s
	}
	return s
}

func (d *device) find(sensor string) *series {
	if d.bySensor != nil {
		return d.bySensor[sensor]
	}
	for _, s := range d.series {
		if s.sensor == sensor {
			return s
		}
	}
	return nil
}

func (e *evaluator) initCell(c *cell) {
	if e.states {
		c.lists = &cellLists{matched: make([]float64, len(e.Funcs))}
	} else if e.percentiles {
		c.lists = &cellLists{}
	}
	e.charge(cellBytes + c.lists.bytes())
	if e.device.cells++; e.device.cells > BucketsMax && e.wanted == 0 {
		e.fail(errBuckets())
	}
}

func (e *evaluator) charge(bytes int) {
	e.device.bytes += bytes
	if err := e.memory.add(bytes); err != nil {
		e.fail(err)
	}
}

func (e *evaluator) fail(err error) {
	if e.device.err == nil {
		e.device.err = err
	}
}

func (e *evaluator) warn(format string, args ...any) {
	if len(e.outcome.Warnings) <= warningsMax {
		e.outcome.warn("device " + e.device.id + ": " + fmt.Sprintf(format, args...))
	}
}

// hasEnough reports whether the buckets that end before a time fill the page.
func (e *evaluator) hasEnough(list []*series, time int64) bool {
	if e.wanted == 0 || e.device.cells <= e.wanted {
		return false
	}
	open, _ := e.around(time)
	complete := 0
	for _, s := range list {
		n := sort.Search(len(s.cells), func(i int) bool { return s.cells[i].start >= open })
		if n > 0 && e.After != nil && s.cells[0].start == e.After.Start {
			n-- // it may be on the previous page
		}
		complete += n
	}
	return complete >= e.wanted
}
