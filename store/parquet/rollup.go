package parquet

import (
	"cmp"
	"math"
	"slices"
	"sort"
	"strings"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// rollupRowsMax rows summarize some readings: first, last, min, max, and the count and sum of the others.
	rollupRowsMax = 6
	// timingRows describe their times.
	timingRows = 2
)

// roller sits between the input and the output of a fileMerger. It drops expired rows and inserts their rollups.
type roller struct {
	expiry *store.Expiry
	emit   func(device string, r *namedRow) error

	device, sensor string // of the latest row
	cutoff         int64
	dropped        []namedRow    // the expired readings of the sensor, including marked ones
	queue          []namedRow    // its rows that must wait, because rollups may sort before them
	points         []store.Point // memory of rollHour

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
	if sensor := telemetry.SensorOf(r.name); sensor != o.sensor {
		if err := o.endSensor(); err != nil {
			return err
		}
		o.sensor = sensor
		o.cutoff = o.expiry.Of(device, sensor).Cutoff(o.expiry.Now)
	}
	marked, rolled := len(r.name) > len(o.sensor), telemetry.IsRollup(r.name)
	if r.Time < o.cutoff && !rolled {
		o.expired++
		o.lostRows = true
		o.dropped = append(o.dropped, r)
		return nil
	}
	o.hasReadings = o.hasReadings || !rolled
	if marked {
		o.queue = append(o.queue, r)
		return nil
	}
	return o.emit(device, &r)
}

// endSensor turns the dropped readings into rollups, which never have more rows than they.
func (o *roller) endSensor() error {
	// This is the order of queries, which also count a reading once that an earlier release stored twice.
	order := func(a, b namedRow) int {
		return cmp.Or(compareNamed(a, b), cmp.Compare(math.Float64bits(a.Value), math.Float64bits(b.Value)))
	}
	slices.SortStableFunc(o.dropped, order)
	rows := slices.CompactFunc(o.dropped, func(a, b namedRow) bool { return order(a, b) == 0 })
	slices.SortStableFunc(rows, func(a, b namedRow) int { // of readings with one time, the last to arrive is the last
		return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Received, b.Received))
	})
	for len(rows) > 0 {
		n := sort.Search(len(rows), func(i int) bool { return store.HourOf(rows[i].Time) > rows[0].Time })
		o.rollHour(rows[:n])
		rows = rows[n:]
	}
	slices.SortStableFunc(o.queue, compareNamed)
	for i := range o.queue {
		if err := o.emit(o.device, &o.queue[i]); err != nil {
			return err
		}
	}
	o.sensor = ""
	o.dropped, o.queue = o.dropped[:0], o.queue[:0]
	return nil
}

// put queues a row of a rollup, with the times and the part of a reading.
func (o *roller) put(r namedRow, suffix string, value float64, score float32) {
	r.name = o.sensor + suffix
	r.Value, r.Score = value, score
	r.Quality = telemetry.QualityBad
	o.queue = append(o.queue, r)
}

func (o *roller) rollHour(rows []namedRow) {
	o.points = o.points[:0]
	for i := range rows {
		o.points = append(o.points, store.Point{Time: rows[i].Time, Sensor: rows[i].name, Value: rows[i].Value})
	}
	outline := o.expiry.OutlineOf(o.sensor)
	for _, piece := range outline.Divide(o.points) {
		own, r := rows[piece.First:piece.End], piece.RollUp(o.points)
		spanScore, meanScore := timingScores(r)
		switch {
		case piece.Key != o.sensor:
			o.put(own[0], telemetry.RollupMark+piece.Key[len(o.sensor):], float64(r.Timing.Length), spanScore)
		case len(own) <= rollupRowsMax+timingRows:
			o.summarize(own, true)
		default:
			o.summarize(own, false)
			o.put(own[0], telemetry.RollupSpan, float64(r.Timing.Length), spanScore)
			o.put(own[0], telemetry.RollupMean, r.Timing.Mean, meanScore)
		}
	}
}

// summarize keeps all of some good readings, or the outer ones with the count and sum of the others.
func (o *roller) summarize(rows []namedRow, keepAll bool) {
	lowest, highest := 0, 0
	for i := range rows {
		if rows[i].Value < rows[lowest].Value {
			lowest = i
		}
		if rows[i].Value > rows[highest].Value {
			highest = i
		}
	}
	count := 0
	var sum namedRow
	var coverage store.Coverage
	for i, r := range rows {
		coverage |= store.CoverageOf(r.Time)
		switch {
		case keepAll || i == 0 || i == len(rows)-1 || i == lowest || i == highest:
			o.put(r, telemetry.RollupValue, r.Value, 0)
		case count == 0:
			sum, count = r, 1
		default:
			sum.Value += r.Value
			sum.Received = max(sum.Received, r.Received)
			count++
		}
	}
	if count > 0 {
		countScore, sumScore := coverage.Scores()
		o.put(sum, telemetry.RollupCount, float64(count), countScore)
		o.put(sum, telemetry.RollupSum, sum.Value, sumScore)
	}
}

// endDevice must also be called after the last row.
func (o *roller) endDevice() error {
	if err := o.endSensor(); err != nil {
		return err
	}
	if o.lostRows && !o.hasReadings {
		o.emptied[o.device] = true
	}
	o.hasReadings, o.lostRows = false, false
	return nil
}
