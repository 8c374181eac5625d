package rules

import (
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/query/interpret"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// overridesMax bounds the overrides of a device. It is the number of sensors in the largest message.
const overridesMax = telemetry.SensorsMax

// override corrects the shard's latest value of a series for the rules. It ends when the series gets a regular reading.
type override struct {
	*seriesName
	value   filter.Latest // if known, the current reading, which a wrong clock or a limit has kept from becoming the latest
	stamp   int64         // the device's time of that reading, or of the deleted one
	deleted bool          // the latest reading was deleted; readings before stamp are corrections
	bad     bool          // the latest reading is not good
}

func (o *override) apply(r *row) {
	if o.hasEnded() {
		*r = row{seriesName: r.seriesName, deleted: true, ended: true}
		return
	}
	if r.deleted = o.deleted; known(&o.value) {
		if o.stamp != heldStamp {
			r.regular = new(*r)
		}
		setValue(&r.value, &o.value)
	}
}

// setValue applies a reading. The latest number outlasts a text.
func setValue(v, reading *filter.Latest) {
	if v.IsText, v.Text, v.Time = reading.IsText, reading.Text, reading.Time; reading.HasNumber {
		v.HasNumber, v.Number = true, reading.Number
	}
}

func (d *perDevice) findOverride(name string) int {
	return slices.IndexFunc(d.overrides, func(o override) bool { return o.name == name })
}

// override returns that of a series, which it adds if necessary. It returns nil beyond the limit.
func (d *perDevice) override(n *seriesName) *override {
	if i := d.findOverride(n.name); i >= 0 {
		return &d.overrides[i]
	}
	if len(d.overrides) >= overridesMax {
		return nil
	}
	d.overrides = append(d.overrides, override{seriesName: n})
	return &d.overrides[len(d.overrides)-1]
}

// stored returns the shard's latest value of a series.
func (s *State) stored(dev uint32, name string) (v filter.Latest) {
	if n := s.deps.Devices.FindSeries(dev, name); n != device.None {
		if series := s.deps.Devices.Series.Peek(n); series.Known {
			v = filter.Latest{HasNumber: true, Number: series.Value, Time: series.Time}
		}
	}
	if text := s.deps.Texts.Latest(dev, name); text != nil && (!v.HasNumber || text.Time >= v.Time) {
		v.IsText, v.Text, v.Time = true, text.Text, text.Time
	}
	return v
}

// Skipped implements readings.SkipObserver.
func (s *State) Skipped(dev uint32, e *block.Entry, reading readings.Skipped) bool {
	if s.replaysWithoutAlerting() || e.Quiet {
		return false
	}
	if reading.Future && s.keepsPlans() {
		s.addPlanned(dev, e.Time, &reading)
	}
	w := s.index.watchedName(reading.Sensor)
	if w == nil {
		return false
	}
	d, latest := s.of(dev), s.stored(dev, w.name)
	if reading.Future && s.isPlanned(dev, d, w.seriesName, e) {
		return false
	}
	if reading.Status != telemetry.StatusGood || !reading.IsText && !s.deps.Sensors.Of(dev, w.name).Allows(reading.Number) {
		if !known(&latest) || e.Time >= latest.Time {
			d.markBad(w.seriesName)
		}
		return false
	}
	v := skippedValue(&reading, e.Time)
	if !s.isCurrent(dev, w.name, e, reading.Future, &v, &latest) {
		s.addBacklog(dev, w.seriesName, e, v, latest)
		return false
	}
	o := d.override(w.seriesName)
	if o == nil {
		return false
	}
	setValue(&o.value, &v)
	o.stamp, o.deleted, o.bad = e.Time, false, false
	s.ahead = reading.Future
	w.markAll(s.dirty)
	return true
}

func skippedValue(reading *readings.Skipped, time int64) filter.Latest {
	if reading.IsText {
		return filter.Latest{IsText: true, Text: strings.Clone(reading.Text), Time: time}
	}
	return filter.Latest{HasNumber: true, Number: reading.Number, Time: time}
}

func (d *perDevice) markBad(n *seriesName) {
	if o := d.override(n); o != nil {
		o.bad = true
	}
}

// isCurrent tells the current value of a series from a backlog. It corrects the time of v and applies an override to latest.
func (s *State) isCurrent(dev uint32, name string, e *block.Entry, future bool, v, latest *filter.Latest) bool {
	d, now := s.devices.At(dev), max(e.Received, s.lastSeen(dev))
	if i := d.findOverride(name); i >= 0 {
		switch o := &d.overrides[i]; {
		case o.deleted && e.Time < o.stamp:
			return false
		case !known(&o.value):
		case future && e.Time < o.stamp && now < o.value.Time+minute: // any later, the clock has been set back
			v.Time, *latest = e.Time-(o.stamp-o.value.Time), o.value
			return false
		default:
			*latest = o.value
		}
	}
	switch {
	case future:
		v.Time = e.Received
		return true
	case !known(latest), e.Time >= latest.Time:
		return true
	case latest.Time-now > 2*max(e.Time-now, now-e.Time)+second: // the clock had jumped ahead
		return true
	}
	return d.backlog != nil && d.backlog.pace.confirms(e) // the clock has been set back
}

// endOverrides applies the regular readings of a message to the overrides of its device.
func (s *State) endOverrides(dev uint32, d *perDevice, e *block.Entry) {
	for _, m := range s.moved {
		switch i := d.findOverride(m.name); {
		case i < 0:
		case d.overrides[i].deleted && e.Time < d.overrides[i].stamp:
			if !e.Quiet {
				s.addBacklog(dev, m.seriesName, e, s.stored(dev, m.name), filter.Latest{})
			}
		default:
			d.overrides = slices.Delete(d.overrides, i, i+1)
			m.markAll(s.dirty)
		}
	}
}

// correcting reports whether a device time precedes a deleted reading on which a rule has been evaluated.
func (d *perDevice) correcting(r *Rule, time int64) bool {
	return slices.ContainsFunc(d.overrides, func(o override) bool { return o.deleted && time < o.stamp && r.reads(o.seriesName) })
}

// DeleteRange must be called before readings are deleted. It ends the durations that they have begun.
func (s *State) DeleteRange(dev uint32, deletion *telemetry.RangeDeletion) {
	s.deletePlanned(dev, deletion)
	w := s.index.watchedName(deletion.Sensor)
	if w == nil || s.replaysWithoutAlerting() {
		return
	}
	covers := func(time int64) bool { return deletion.From <= time && time < deletion.To }
	d, latest := s.of(dev), s.stored(dev, w.name)
	stamp := latest.Time
	if i := d.findOverride(w.name); i >= 0 && known(&d.overrides[i].value) {
		latest, stamp = d.overrides[i].value, d.overrides[i].stamp
		if stamp == heldStamp {
			stamp = latest.Time
		}
	}
	coversLatest := known(&latest) && covers(stamp)
	if coversLatest {
		if o := d.override(w.seriesName); o != nil && !o.deleted {
			*o = override{seriesName: w.seriesName, deleted: true, stamp: min(stamp, deletion.At)}
		}
	}
	s.deleteSamples(d, w.seriesName, covers)
	s.load(dev)
	s.update(dev, func(t *track) {
		if t.phase != firing && t.rule.reads(w.seriesName) && (coversLatest || covers(t.since) || t.rule.usesChange) {
			s.restart(dev, d, t, deletion)
		}
	})
}

// restart begins a pending or clearing phase again after a deletion, if the remaining readings justify it.
func (s *State) restart(dev uint32, d *perDevice, t *track, deletion *telemetry.RangeDeletion) {
	switch {
	case t.phase == clearing:
		t.phase = firing
	case s.holds(dev, d, t.rule, &t.progress, deletion.At):
		start := max(t.since, min(deletion.To, s.live.newest()))
		t.received += start - t.since
		t.rule.begin(&t.progress, start, t.rule.cause(&s.live.inputs))
	default:
		t.phase = idle
	}
}

// deleteSamples removes deleted readings from change windows, trends and the backlog.
func (s *State) deleteSamples(d *perDevice, n *seriesName, covers func(int64) bool) {
	covered := func(x Sample) bool { return covers(x.Time) }
	for i := range d.changes {
		if w := &d.changes[i]; w.series == n.name {
			w.samples = slices.DeleteFunc(w.samples, covered)
			if w.increase != nil && w.increase.Includes(covers) {
				w.increase = &interpret.Increase{}
			}
		}
	}
	for i := range d.trends {
		if t := &d.trends[i]; t.rule.reads(n) {
			t.setSamples(t.rule.Rule, slices.DeleteFunc(slices.Clone(t.samples), covered))
			t.count, t.times, t.values = 0, 0, 0
		}
	}
	d.trends = slices.DeleteFunc(d.trends, func(t ruleTrend) bool { return len(t.samples) == 0 })
	if b := d.backlog; b != nil {
		s.setBacklog(b, slices.DeleteFunc(b.readings, func(x lateReading) bool { return x.name == n.name && covers(x.value.Time) }))
	}
}
