package rules

import (
	"math"

	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// A reading from the future is either a planned value, such as tomorrow's price, or a current one with a wrong clock. A device
// that has sent current values is taken to have a wrong clock only when those have stopped, and its lead is steady.

const (
	// Current values have stopped after currentGaps of the device's longest pauses, and after currentFor at the earliest,
	// which covers hourly reports.
	currentFor  = 90 * minute
	currentGaps = 3
)

// isPlanned reports whether rules ignore a reading from the future.
func (s *State) isPlanned(dev uint32, d *perDevice, series *seriesName, e *block.Entry) bool {
	if s.replaysWithoutPlannedSeries() {
		return false
	}
	if s.deps.Sensors.Of(dev, series.name).Type == sensor.Planned {
		return true
	}
	if s.replaysWithoutCurrentValues() {
		return false
	}
	recent := e.Received - max(currentFor, currentGaps*s.deps.Anomalies.Gap(dev))
	i := d.findOverride(series.name)
	counted := i >= 0 && d.overrides[i].isAhead()
	switch latest := s.latestCurrent(dev, recent); {
	case latest == math.MinInt64:
		return false
	case latest < recent && (counted || d.lead.confirms(e)):
		d.planned = false
		return false
	}
	if !d.lead.matches(e) && e.Received-d.lead.received >= paceTime { // a batch is represented by its first reading
		d.lead = paceOf(e)
	}
	d.planned = true
	s.reportIgnored(dev, series, e.Received)
	return true
}

// isAhead reports whether the value is a reading from the future, which counts at its time of receipt.
func (o *override) isAhead() bool { return known(&o.value) && o.stamp > o.value.Time }

// latestCurrent returns the time of a device's latest regular reading, or math.MinInt64. It stops searching at enough.
func (s *State) latestCurrent(dev uint32, enough int64) int64 {
	latest := int64(math.MinInt64)
	for n := range s.deps.Devices.EachSeries(dev) {
		if series := s.deps.Devices.Series.Peek(n); series.Known && !series.Derived() {
			latest = max(latest, series.Time)
		}
		if latest >= enough {
			return latest
		}
	}
	texts := s.deps.Texts.Of(dev)
	for i := range texts {
		if texts[i].Known {
			latest = max(latest, texts[i].Time)
		}
	}
	return latest
}

// clockIsRight is called for a message with current values. Earlier readings from the future no longer count.
func (s *State) clockIsRight(d *perDevice) {
	d.lead, d.planned = pace{}, false
	for i := range d.overrides {
		if o := &d.overrides[i]; o.isAhead() && !s.replaysWithoutCurrentValues() {
			o.value = filter.Latest{}
			if w := s.index.watchedName(o.name); w != nil {
				w.markAll(s.dirty)
			}
		}
	}
}
