package parquet

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// rollupRowsMax is the most rows that a rollup has: first, last, min, max, and the count and sum of the other readings.
const rollupRowsMax = 6

// roller sits between the input and the output of a fileMerger. It drops expired rows and inserts their rollups.
type roller struct {
	expiry *store.Expiry
	emit   func(device string, r *namedRow) error

	device, name string // the current series
	cutoff       int64  // of that series
	marked       bool
	hour         []namedRow // its expired readings of one hour
	made         []namedRow // its finished rollups
	queue        []namedRow // rollups of the device, sorted, until the input has passed them

	hasReadings bool            // the current device keeps some
	lostRows    bool            // it has lost some
	emptied     map[string]bool // devices that have lost all
	expired     uint64          // rows
}

// namedRow is a row with its stored name and the number of its part.
type namedRow struct {
	telemetry.Row
	name string
	part int
}

func compareNamed(a, b namedRow) int {
	return cmp.Or(strings.Compare(a.name, b.name), cmp.Compare(a.Time, b.Time))
}

// add takes the next row of the input.
func (o *roller) add(device string, r namedRow) error {
	if device != o.device {
		if err := o.endDevice(); err != nil {
			return err
		}
		o.device = device
	}
	if r.name != o.name {
		o.endSeries()
		o.name, o.marked, o.cutoff = r.name, telemetry.IsMarked(r.name), math.MinInt64
		if !telemetry.IsRollup(r.name) {
			o.cutoff = o.expiry.Of(device, telemetry.SensorOf(r.name)).Cutoff(o.expiry.Now)
		}
	}
	for ; len(o.queue) > 0 && compareNamed(o.queue[0], r) < 0; o.queue = o.queue[1:] {
		if err := o.emit(device, &o.queue[0]); err != nil {
			return err
		}
	}
	if r.Time >= o.cutoff {
		o.hasReadings = o.hasReadings || !telemetry.IsRollup(r.name)
		return o.emit(device, &r)
	}
	o.expired, o.lostRows = o.expired+1, true
	if !o.marked {
		if len(o.hour) > 0 && store.HourOf(o.hour[0].Time) != store.HourOf(r.Time) {
			o.endHour()
		}
		o.hour = append(o.hour, r)
	}
	return nil
}

// endHour turns the collected readings into a rollup, which never has more rows than they.
func (o *roller) endHour() {
	// This is the order of queries, which also count a reading once that an earlier release stored twice.
	order := func(a, b namedRow) int {
		return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(math.Float64bits(a.Value), math.Float64bits(b.Value)))
	}
	slices.SortStableFunc(o.hour, order)
	rows := slices.CompactFunc(o.hour, func(a, b namedRow) bool { return order(a, b) == 0 })
	slices.SortStableFunc(rows, func(a, b namedRow) int { // of readings with one time, the last to arrive is the last
		return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Received, b.Received))
	})
	lowest, highest := 0, 0
	for i := range rows {
		if rows[i].Value < rows[lowest].Value {
			lowest = i
		}
		if rows[i].Value > rows[highest].Value {
			highest = i
		}
	}
	name, count := o.name+telemetry.RollupValue, 0
	var sum namedRow
	var coverage store.Coverage
	for i, r := range rows {
		coverage |= store.CoverageOf(r.Time)
		r.name, r.Score, r.Quality = name, 0, telemetry.QualityBad
		switch {
		case len(rows) <= rollupRowsMax || i == 0 || i == len(rows)-1 || i == lowest || i == highest:
			o.made = append(o.made, r)
		case count == 0:
			sum, count = r, 1
		default:
			sum.Value, sum.Received, count = sum.Value+r.Value, max(sum.Received, r.Received), count+1
		}
	}
	if count > 0 {
		number := sum
		number.name, number.Value, sum.name = o.name+telemetry.RollupCount, float64(count), o.name+telemetry.RollupSum
		number.Score, sum.Score = coverage.Scores()
		o.made = append(o.made, number, sum)
	}
	o.hour = o.hour[:0]
}

func (o *roller) endSeries() {
	if len(o.hour) > 0 {
		o.endHour()
		slices.SortStableFunc(o.made, compareNamed)
		o.queue, o.made = append(o.queue, o.made...), o.made[:0] // those of earlier sensors are out
	}
	o.name = ""
}

// endDevice must also be called after the last row.
func (o *roller) endDevice() error {
	o.endSeries()
	for i := range o.queue {
		if err := o.emit(o.device, &o.queue[i]); err != nil {
			return err
		}
	}
	if o.lostRows && !o.hasReadings {
		o.emptied[o.device] = true
	}
	o.queue, o.hasReadings, o.lostRows = o.queue[:0], false, false
	return nil
}
