package rules

import (
	"context"
	"math"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/shard/query/interpret"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// Alert is an anomaly that a replay has found.
type Alert struct {
	Cause
	Device         string
	Opened, Closed int64  // microseconds
	Open           bool   // it had not closed by the end
	tags           string // see series.go
	noData         string // the detail, if an input was lost
}

// Replay evaluates the rule on the stored readings of devices in [from, to), as if it had been created at from. The IDs are
// sorted. Readings of the same time count as one message. It calls found for each alert, device by device, and returns the
// number of readings.
func (r *Rule) Replay(ctx context.Context, source scan.Source, ids []string, from, to int64, found func(Alert)) (n int64, err error) {
	n, _, err = r.replay(ctx, source, r.TargetsOf(ids), from, to, nil, found)
	return n, err
}

// Targets are the devices of a replay, sorted by ID.
type Targets []target

type target struct {
	id       string
	series   []string                       // that the rule reads
	values   []filter.Latest                // the inputs that are not readings, or nil
	declared map[string]*sensor.Declaration // by series, if the rule needs them
	waits    map[string]int64               // see State.waits
}

// TargetsOf returns devices without tags, attributes or shadows.
func (r *Rule) TargetsOf(ids []string) Targets {
	targets, sensors := make(Targets, len(ids)), r.Sensors()
	for i, id := range ids {
		targets[i] = target{id: id, series: sensors}
	}
	return targets
}

// request selects the readings of a replay, including the history that trends and changes need.
func (r *Rule) request(targets Targets, from, to int64) scan.Request {
	request := scan.Request{From: from, To: to, Include: telemetry.QualityMarked, Details: true, Rollups: true}
	names := r.Sensors()
	for _, t := range targets {
		request.Devices, names = append(request.Devices, t.id), append(names, t.series...)
	}
	slices.Sort(names)
	request.Sensors.Names = slices.Compact(names)
	history := r.Within
	for _, in := range r.inputs {
		history = max(history, in.Window)
	}
	if from > math.MinInt64+history.Microseconds() {
		request.From -= history.Microseconds()
	}
	return request
}

// replay also feeds gaps, which may be nil.
func (r *Rule) replay(
	ctx context.Context, source scan.Source, targets Targets, from, to int64, gaps *gapReplay, found func(Alert),
) (n, expired int64, err error) {
	request := r.request(targets, from, to)
	seeds := seeds{source: source, request: &request, targets: targets, names: seriesNames{}}
	var p *replay
	var order []scan.Position
	err = source.Scan(ctx, &request, func(slice *scan.Slice) error {
		if t := &targets[slice.Device]; p == nil || p.device != t.id {
			if p != nil {
				p.end(to)
			}
			if err := gaps.moveTo(ctx, slice.Device); err != nil {
				return err
			}
			p = newReplay(r, t.id, t.values)
			p.found = found
			p.fixed = t.declared
			if err := seeds.apply(ctx, slice.Device, p); err != nil {
				return err
			}
		}
		last := lastExpired(slice, from)
		expired = max(expired, last)
		order = slice.ByArrival(order)
		gaps.add(slice, order, last)
		n += p.addSlice(slice, order, from, seeds.names)
		return nil
	})
	if err != nil {
		return n, expired, err
	}
	if p != nil {
		p.end(to)
	}
	return n, expired, gaps.moveTo(ctx, len(targets))
}

// lastExpired returns the time of the last reading from a time on that only a rollup has, or 0.
func lastExpired(slice *scan.Slice, from int64) (last int64) {
	for i := range slice.Series {
		for _, rollup := range slice.Series[i].Summaries {
			if rollup.LastTime >= from {
				last = max(last, rollup.LastTime)
			}
		}
	}
	return last
}

// seedDevices have their earlier values looked up together.
const seedDevices = 8192

// seeds finds the latest number and text of each sensor before a scan.
type seeds struct {
	source     scan.Source
	request    *scan.Request
	targets    Targets
	names      seriesNames
	offsets    []int               // of each device in found
	first, end int                 // the devices of found
	found      [2][][]scan.Reading // numbers, and then readings of either type
}

// apply does nothing for a rule with one sensor, which is first evaluated on a new reading of that sensor.
func (s *seeds) apply(ctx context.Context, device int, p *replay) (err error) {
	sensors := s.targets[device].series
	if len(sensors) == 1 && !p.rule.usesChange {
		return nil
	}
	if device >= s.end {
		s.first, s.end = device, min(device+seedDevices, len(s.request.Devices))
		lookup := scan.Lookup{From: math.MinInt64, To: s.request.From, Count: 1}
		s.offsets = s.offsets[:0]
		for _, t := range s.targets[s.first:s.end] {
			s.offsets = append(s.offsets, len(lookup.Series))
			for _, sensor := range t.series {
				lookup.Series = append(lookup.Series, scan.Ref{Device: t.id, Sensor: sensor})
			}
		}
		if s.found[0], err = s.lastNumbers(ctx, p.rule, lookup); err != nil {
			return err
		}
		lookup.Include = telemetry.QualityText
		if s.found[1], err = scan.Nearest(ctx, s.source, lookup); err != nil {
			return err
		}
	}
	for i, found := range s.found {
		for _, reading := range slices.Concat(found[s.offsets[device-s.first]:][:len(sensors)]...) {
			name, value := s.names.storedValue(reading.Name, reading.Time, reading.Value)
			if p.set(name, &value); i == 0 && p.rule.UsesIncrease() {
				p.followChanges(p.rule)
			}
		}
	}
	p.followChanges(p.rule)
	return nil
}

// lastNumbers skips the sensors that a rule compares only with texts, because the search would read their whole history.
func (s *seeds) lastNumbers(ctx context.Context, r *Rule, all scan.Lookup) ([][]scan.Reading, error) {
	lookup := all
	if r.UsesIncrease() {
		lookup.Count = interpret.ContextReadings
	}
	lookup.Series = nil
	var positions []int
	for i, ref := range all.Series {
		name := s.names.parse(ref.Sensor)
		if slices.ContainsFunc(r.inputs, func(in input) bool { return (in.Number || !in.Text) && in.reads(name) }) {
			lookup.Series = append(lookup.Series, ref)
			positions = append(positions, i)
		}
	}
	found, err := scan.Nearest(ctx, s.source, lookup)
	numbers := make([][]scan.Reading, len(all.Series))
	for i := range found {
		numbers[positions[i]] = found[i]
	}
	return numbers, err
}

// replay is the state of one device.
type replay struct {
	evaluator
	rule    *Rule
	device  string
	found   func(Alert)
	trend   trend
	tracks  []*replayTrack // that are not idle, sorted by tags
	sets    []string
	now     int64
	unseen  bool // readings of the time now have not been evaluated
	settles bool // see Rule.maySettle
}

// replayTrack is the state of one set of tags.
type replayTrack struct {
	progress
	replay *replay
	series string
	alert  Alert
	holds  bool
}

// newReplay takes the inputs that are not readings, or nil.
func newReplay(r *Rule, id string, values []filter.Latest) *replay {
	p := &replay{rule: r, device: id}
	p.changes = &changeWindows{}
	p.seriesTracks = true
	p.settles = r.usesChange && r.maySettle()
	p.prepare(r)
	copy(p.values, values)
	return p
}

// storedValue converts a stored reading. One that is not good has no value.
func (names seriesNames) storedValue(name string, time int64, x float64) (*seriesName, filter.Latest) {
	key := telemetry.ParseKey(name)
	if key.Status != telemetry.StatusGood {
		return names.parse(key.Sensor), filter.Latest{Time: time}
	}
	return names.parse(key.Sensor), filter.Latest{HasNumber: !key.IsText, Number: x, IsText: key.IsText, Text: key.Text, Time: time}
}

// addSlice returns the number of readings from a time on. Earlier ones only set the latest values, the changes and the trend.
func (p *replay) addSlice(slice *scan.Slice, order []scan.Position, from int64, names seriesNames) (n int64) {
	series := make([]row, len(slice.Series))
	for i := range series {
		series[i].seriesName, series[i].value = names.storedValue(slice.Series[i].Name, 0, 0)
		series[i].ended = telemetry.ParseKey(slice.Series[i].Name).IsEnded()
	}
	for _, at := range order {
		x := &series[at.Series]
		if !known(&x.value) && !x.ended {
			continue
		}
		x.value.Time, x.value.Number = at.Time, slice.Series[at.Series].Values[at.Index]
		if at.Time >= from {
			p.add(x.seriesName, &x.value)
			if !x.ended {
				n++
			}
		} else {
			p.set(x.seriesName, &x.value)
			p.follow()
		}
	}
	return n
}

// set makes a reading the latest value of its series. One without a value ends the series.
func (p *replay) set(n *seriesName, v *filter.Latest) {
	r := p.row(n)
	r.ended = !known(v)
	if r.ended {
		r.value = filter.Latest{}
	}
	setValue(&r.value, v)
	p.received = v.Time
}

func (p *replay) add(n *seriesName, v *filter.Latest) {
	if v.Time != p.now {
		p.passTime(v.Time)
	}
	p.set(n, v)
	p.now, p.unseen = v.Time, true
}

func (p *replay) follow() {
	if p.rule.Within > 0 {
		p.rule.follow(&p.trend, p.trendValue(p.rule))
	} else if p.rule.usesChange {
		p.followChanges(p.rule)
	}
}

// evaluate runs the rule on the latest values.
func (p *replay) evaluate(now int64) {
	p.sets = append(p.sets[:0], "")
	if p.seriesTracks && p.rule.perSeries() {
		p.sets = p.seriesOf(p.rule, p.sets[:0])
	}
	for _, tags := range p.sets {
		i, found := slices.BinarySearchFunc(p.tracks, tags, func(t *replayTrack, tags string) int { return strings.Compare(t.series, tags) })
		fresh := progress{tags: tags}
		if !found && (len(p.sets) > 1 || len(p.tracks) == 0) && p.choose(p.rule, &fresh, p.trend.line) {
			p.tracks = slices.Insert(p.tracks, i, &replayTrack{progress: fresh, replay: p, series: tags})
		}
	}
	for _, t := range p.tracks {
		t.holds = p.choose(p.rule, &t.progress, p.trend.line)
		p.rule.step(&t.progress, &p.evaluator, t.holds, now, t)
	}
	p.dropIdle()
}

func (p *replay) dropIdle() {
	p.tracks = slices.DeleteFunc(p.tracks, func(t *replayTrack) bool { return t.phase == idle })
}

// passTime ends the phases and windows that are due before a time, as the timers of a shard would.
func (p *replay) passTime(to int64) {
	if p.unseen {
		p.follow()
		p.evaluate(p.now)
		p.unseen = false
	}
	for p.rule.usesChange && (len(p.tracks) > 0 || p.settles && p.seriesTracks) {
		end, _ := p.changes.nextEnd(p.rule, p.received)
		if end >= to {
			break
		}
		p.received = end
		p.evaluate(end)
	}
	for _, t := range p.tracks {
		p.rule.passWindows(&t.progress, to-1, t)
		if !p.rule.elapsed(&t.progress, to-1) {
			continue
		}
		if p.separate { // the inputs may be those of another series
			t.holds = p.choose(p.rule, &t.progress, line{})
		}
		p.rule.advance(&t.progress, &p.evaluator, t.holds, t)
	}
	p.dropIdle()
}

// end reports the alerts that are still open, and starts over.
func (p *replay) end(to int64) {
	p.passTime(to)
	for _, t := range p.tracks {
		if t.alert.Open {
			p.found(t.alert)
		}
	}
	p.tracks = nil
	*p.changes = nil
}

func (*replayTrack) began(bool) {}

func (t *replayTrack) open(time int64, cause Cause) bool {
	t.alert = Alert{Cause: cause, Device: t.replay.device, Opened: time, Open: true, tags: t.series}
	return true
}

func (t *replayTrack) close(time int64) {
	t.alert.Closed = max(time, t.alert.Opened)
	t.alert.Open = false
	t.replay.found(t.alert)
}
