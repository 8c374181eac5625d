package rules

import (
	"context"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/device/filter"
	"github.com/sluice-iot/sluice/internal/storage/scan"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// Alert is an anomaly that a replay has found.
type Alert struct {
	Cause
	Device         string
	Opened, Closed int64 // microseconds
	Open           bool  // it had not closed by the end
}

// Replay evaluates the rule on the stored readings of devices in [from, to), as if it had been created at from. The IDs are
// sorted. Readings of the same time count as one message. It calls found for each alert, device by device, and returns the
// number of readings.
func (r *Rule) Replay(ctx context.Context, source scan.Source, ids []string, from, to int64, found func(Alert)) (n int64, err error) {
	request := scan.Request{Devices: ids, From: from, To: to, Include: telemetry.QualityText, Details: true}
	request.Sensors.Names = slices.Sorted(slices.Values(r.Sensors()))
	if from > math.MinInt64+r.Within.Microseconds() { // the trend of a forecast rule needs this history
		request.From -= r.Within.Microseconds()
	}
	seeds := seeds{source: source, request: &request}
	var p *replay
	var order []scan.Position
	err = source.Scan(ctx, &request, func(slice *scan.Slice) error {
		if id := ids[slice.Device]; p == nil || p.device != id {
			if p != nil {
				p.end(to)
			}
			p = &replay{rule: r, device: id, found: found, values: make([]filter.Latest, len(r.sensors))}
			if err := seeds.apply(ctx, slice.Device, p); err != nil {
				return err
			}
		}
		order = slice.ByArrival(order)
		n += p.addSlice(slice, order, from)
		return nil
	})
	if err == nil && p != nil {
		p.end(to)
	}
	return n, err
}

// seedDevices have their earlier values looked up together.
const seedDevices = 8192

// seeds finds the latest number and text of each sensor before a scan.
type seeds struct {
	source     scan.Source
	request    *scan.Request
	first, end int                 // the devices of found
	found      [2][][]scan.Reading // numbers, and then readings of either type
}

// apply does nothing for a rule with one sensor, which is first evaluated on a new reading of that sensor.
func (s *seeds) apply(ctx context.Context, device int, p *replay) (err error) {
	sensors := s.request.Sensors.Names
	if len(sensors) == 1 {
		return nil
	}
	if device >= s.end {
		s.first, s.end = device, min(device+seedDevices, len(s.request.Devices))
		lookup := scan.Lookup{From: math.MinInt64, To: s.request.From, Count: 1}
		for _, id := range s.request.Devices[s.first:s.end] {
			for _, sensor := range sensors {
				lookup.Series = append(lookup.Series, scan.Ref{Device: id, Sensor: sensor})
			}
		}
		for i, include := range []telemetry.Quality{0, telemetry.QualityText} {
			lookup.Include = include
			if s.found[i], err = scan.Nearest(ctx, s.source, lookup); err != nil {
				return err
			}
		}
	}
	for _, found := range s.found {
		for _, reading := range slices.Concat(found[(device-s.first)*len(sensors):][:len(sensors)]...) {
			p.set(&store.Point{Sensor: reading.Name, Time: reading.Time, Value: reading.Value})
		}
	}
	return nil
}

// replay is the state of one device.
type replay struct {
	rule     *Rule
	device   string
	found    func(Alert)
	values   []filter.Latest
	trend    trend
	progress progress
	alert    Alert
	now      int64
	unseen   bool // readings of the time now have not been evaluated
}

// addSlice returns the number of readings from a time on. Earlier ones only set the latest values and the trend.
func (p *replay) addSlice(slice *scan.Slice, order []scan.Position, from int64) (n int64) {
	for _, at := range order {
		s := &slice.Series[at.Series]
		reading := store.Point{Sensor: s.Name, Time: at.Time, Value: s.Values[at.Index], Quality: s.Qualities[at.Index]}
		switch {
		case at.Time >= from:
			p.add(&reading)
			n++
		case reading.Quality&telemetry.QualityFuture == 0:
			if p.set(&reading); s.Name == p.rule.TrendSensor() {
				p.trend.add(p.rule, at.Time, reading.Value)
			}
		}
	}
	return n
}

// set makes a reading the latest value of its sensor.
func (p *replay) set(reading *store.Point) {
	key := telemetry.ParseKey(reading.Sensor)
	for i, sensor := range p.rule.sensors {
		if sensor != key.Sensor {
			continue
		}
		v := &p.values[i]
		if v.IsText, v.Time = key.IsText, reading.Time; key.IsText {
			v.Text = key.Text
		} else {
			v.HasNumber, v.Number = true, reading.Value
		}
	}
}

func (p *replay) add(reading *store.Point) {
	if reading.Quality&telemetry.QualityFuture != 0 {
		return
	}
	if reading.Time != p.now {
		p.passTime(reading.Time)
	}
	p.set(reading)
	p.now, p.unseen = reading.Time, true
}

func (p *replay) evaluate() {
	if p.unseen {
		if p.rule.Within > 0 {
			p.rule.follow(&p.trend, p.values)
		}
		p.rule.step(&p.progress, inputs{p.values, p.trend.line}, p.now, p)
		p.unseen = false
	}
}

// passTime ends a phase that is due before a time, as the timers of a shard would.
func (p *replay) passTime(to int64) {
	p.evaluate()
	if p.rule.elapsed(&p.progress, to-1) {
		p.rule.advance(&p.progress, inputs{p.values, p.trend.line}, p)
	}
}

func (p *replay) end(to int64) {
	p.passTime(to)
	if p.alert.Open {
		p.found(p.alert)
	}
}

func (p *replay) open(time int64, cause Cause) bool {
	p.alert = Alert{Cause: cause, Device: p.device, Opened: time, Open: true}
	return true
}

func (p *replay) close(time int64) {
	p.alert.Closed, p.alert.Open = max(time, p.alert.Opened), false
	p.found(p.alert)
}
