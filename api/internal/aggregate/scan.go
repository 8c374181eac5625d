package aggregate

import (
	"context"
	"maps"
	"math"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// series follows the readings of one sensor of one device in order of time.
type series struct {
	e      *Evaluator
	table  *table
	sensor string

	holds, percentiles bool // what the aggregates need

	cell       *cell // the bucket [start, end)
	start, end int64

	known     bool // there has been a reading, which is in force since time
	time      int64
	key       telemetry.Key
	value     float64
	hasNumber bool // number is the last reading that was not a text
	number    float64

	count uint64 // numbers in the range
	first int64  // time of the first of them
}

func (e *Evaluator) newSeries(t *table, sensor string) *series {
	return &series{e: e, table: t, sensor: sensor, holds: e.needs(kindTWA, kindDuration, kindShare), percentiles: e.needs(kindPercentile)}
}

// seek makes cell the bucket that contains a time. Times never decrease.
func (s *series) seek(ctx context.Context, time int64) (err error) {
	if s.cell == nil || time >= s.end {
		s.start, s.end = s.e.around(time)
		if s.cell, err = s.table.cell(ctx, cellKey{s.start, s.sensor}); err == nil {
			s.cell.earliest = time
		}
	}
	return err
}

// hold credits the time until the next reading to the previous one, in every bucket that it spans.
func (s *series) hold(ctx context.Context, until int64) error {
	for s.holds && s.known && s.time < until {
		if err := s.seek(ctx, s.time); err != nil {
			return err
		}
		next := min(until, s.end)
		c, elapsed := s.cell, float64(next-s.time)
		if s.hasNumber {
			c.area += s.number * elapsed
			c.numberTime += elapsed
		}
		c.stateTime += elapsed
		for i := range c.matched {
			if f := &s.e.Funcs[i]; f.kind >= kindDuration && f.state.matches(&s.key, s.value) {
				c.matched[i] += elapsed
			}
		}
		s.time = next
	}
	return nil
}

// set puts a reading in force.
func (s *series) set(time int64, key telemetry.Key, value float64) {
	s.known, s.time, s.key, s.value = true, time, key, value
	if !key.IsText {
		s.hasNumber, s.number = true, value
	}
}

func (s *series) add(ctx context.Context, time int64, key telemetry.Key, value float64) error {
	if err := s.hold(ctx, time); err != nil {
		return err
	}
	if err := s.seek(ctx, time); err != nil {
		return err
	}
	if c := s.cell; !key.IsText {
		c.Add(time, value)
		switch {
		case s.hasNumber && value >= s.number:
			c.increase += value - s.number
		case s.hasNumber: // the counter restarted from zero
			c.increase += value
		}
		if s.percentiles {
			c.values = append(c.values, value)
		}
		if s.count++; s.count == 1 {
			s.first = time
		}
	}
	s.set(time, key, value)
	return nil
}

// include returns the marked readings that the aggregates need.
func (e *Evaluator) include() telemetry.Quality {
	if e.needs(kindDuration, kindShare) {
		return telemetry.QualityText
	}
	return 0
}

// lookBack returns the series of a device that have a reading before the range, with that reading in force.
func (e *Evaluator) lookBack(ctx context.Context, device string, t *table) (all map[string]*series, err error) {
	all = map[string]*series{}
	if e.From == math.MinInt64 || e.Fill.mode == fillNone && !e.needs(kindIncrease, kindTWA, kindDuration, kindShare) {
		return all, nil
	}
	sensors := e.Sensors
	if len(sensors) == 0 {
		if sensors, err = e.reader.Sensors(ctx, device); err != nil {
			return nil, err
		}
	}
	for _, sensor := range sensors {
		q := store.Query{Device: device, Sensor: sensor, From: math.MinInt64, To: e.From, Desc: true, Limit: 1, Include: e.include()}
		last, err := e.reader.Readings(ctx, q)
		if err == nil && len(last) > 0 && telemetry.IsMarked(last[0].Sensor) && e.needs(kindIncrease, kindTWA) {
			var number []store.Point
			q.Include = 0
			number, err = e.reader.Readings(ctx, q)
			last = append(number, last...)
		}
		if err != nil {
			return nil, err
		}
		for _, p := range last {
			if all[sensor] == nil {
				all[sensor] = e.newSeries(t, sensor)
			}
			all[sensor].set(e.From, telemetry.ParseKey(p.Sensor), p.Value)
			t.before[sensor] = p.Time
		}
	}
	return all, nil
}

// scan builds the table of a device from its readings, of which there must be at least counts by sensor.
func (e *Evaluator) scan(ctx context.Context, device string, counts map[string]uint64) (*table, error) {
	t := e.newTable()
	all, err := e.lookBack(ctx, device, t)
	if err != nil {
		return nil, err
	}
	for _, sensor := range e.selected() {
		if err := e.scanSensor(ctx, device, sensor, t, all); err != nil {
			return nil, err
		}
	}
	for _, sensor := range slices.Sorted(maps.Keys(counts)) {
		if s := all[sensor]; s == nil || s.count < counts[sensor] {
			return nil, errExpired(device, sensor, s)
		}
	}
	for _, s := range all {
		if err := s.hold(ctx, e.end(s.time)); err != nil {
			return nil, err
		}
	}
	return t, nil
}

// scanSensor adds the readings of one sensor, or of all if it is empty, to their series.
func (e *Evaluator) scanSensor(ctx context.Context, device, sensor string, t *table, all map[string]*series) error {
	q := store.Query{Device: device, Sensor: sensor, From: e.From, To: e.To, Limit: pageRows, Include: e.include()}
	for {
		page, err := e.reader.Readings(ctx, q)
		if err != nil {
			return err
		}
		t.readings += len(page)
		texts := int64(0) // count has charged only the numbers
		for i := range page {
			p := &page[i]
			key := telemetry.Key{Sensor: p.Sensor}
			if q.Include != 0 && telemetry.IsMarked(p.Sensor) {
				key = telemetry.ParseKey(p.Sensor)
				texts++
			}
			s := all[key.Sensor]
			if s == nil {
				s = e.newSeries(t, key.Sensor)
				all[key.Sensor] = s
			}
			if err := s.add(ctx, p.Time, key, p.Value); err != nil {
				return err
			}
		}
		if err := e.charge(texts); err != nil || len(page) < q.Limit {
			return err
		}
		q.After = &page[len(page)-1]
	}
}

func errExpired(device, sensor string, s *series) error {
	remedy := "select a later time range"
	if s != nil && s.count > 0 {
		remedy = "set from to an hour after " + v1.Time(s.first).String()
	}
	return refuse("readings of sensor %q of device %s in this time range have expired, and their rollups lack these aggregates: "+
		"%s, or use only avg, min, max, last, count and sum", sensor, device, remedy)
}
