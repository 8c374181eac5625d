package rules

import (
	"math"
	"slices"

	"github.com/sluice-iot/sluice/telemetry/block"
)

// A failed probe keeps its last value for the rules, so that its alert stays open. A sensor that has ended with its list element
// or object has no value, and its alert closes.

// endedStamp marks the override of such a sensor, which counts as deleted.
const endedStamp = math.MinInt64 + 1

func (o *override) hasEnded() bool { return o.deleted && o.stamp == endedStamp }

// Reads implements readings.Observer.
func (s *State) Reads(sensor string) bool { return s.index.watchedName(sensor) != nil }

// Ended implements readings.Observer.
func (s *State) Ended(dev uint32, e *block.Entry, sensor string) bool {
	w := s.index.watchedName(sensor)
	if w == nil || e.Quiet {
		return false
	}
	o := s.of(dev).override(w.seriesName)
	if o == nil || o.hasEnded() {
		return false
	}
	*o = override{seriesName: w.seriesName, deleted: true, stamp: endedStamp}
	w.markAll(s.dirty)
	return true
}

// haveEnded reports whether one of the inputs is a sensor that has ended.
func (in *inputs) haveEnded() bool {
	return slices.ContainsFunc(in.sources, func(source *row) bool { return source != nil && source.ended })
}
