package attributes

import (
	"slices"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// DeleteRange removes the values that the attribute of a sensor's name got in a deleted range. The attribute is then absent
// for their periods: extending the preceding value would credit it with readings that it never had.
//
// previous is the time of the sensor's newest reading before the range, or math.MinInt64. earlier are the device's other
// deletions. DeleteRange reports whether the device had the attribute or a history of it.
func (s *State) DeleteRange(at device.At, dev uint32, d *telemetry.RangeDeletion, previous int64, earlier telemetry.RangeDeletions) bool {
	l := s.lists.Peek(dev)
	a := s.named(l, d.Sensor)
	t := l.timeline(d.Sensor, a)
	if a == nil && !l.past.has(d.Sensor) {
		return false
	}
	if a != nil {
		final := t.final()
		if len(t.runs) == 1 && t.origin == originUnknown && d.From <= a.time && a.time < min(d.To, final.from) {
			final.from, final.last = a.time, a.time // it was reported before the history began
		}
		final.last = max(final.last, a.time)
	}
	runs := withoutRange(t.runs, d, previous, earlier)
	if slices.Equal(runs, t.runs) {
		return true
	}
	t.runs = runs
	l = s.lists.At(dev)
	l.of = slices.Clone(l.of) // a view keeps its list as it is
	a = s.named(l, d.Sensor)
	if a != nil && t.final().value == "" {
		key := a.key
		l.of = slices.DeleteFunc(l.of, func(x attribute) bool { return x.key == key })
		l.revision = at.Serial()
		s.devices.Changed(at.Index, dev)
		defer s.announce(dev, key)
	} else if a != nil {
		a.time = min(a.time, t.final().last)
	}
	s.keep(l, t, historyBytesMax)
	return true
}

// withoutRange returns the runs that remain when the reports in a range are deleted. A run that began before the range stays,
// because an earlier reading has its value.
func withoutRange(runs []run, d *telemetry.RangeDeletion, previous int64, earlier telemetry.RangeDeletions) (out []run) {
	covered := func(time int64) bool { return d.From <= time && time < d.To }
	blank := func(from int64) {
		if len(out) == 0 || out[len(out)-1].value != "" || out[len(out)-1].bounded {
			out = append(out, run{from: from, last: from})
		}
	}
	for _, r := range runs {
		// Such a run begins at the end of an earlier deletion, and so perhaps before its first remaining report.
		cut := slices.ContainsFunc(earlier, func(e telemetry.RangeDeletion) bool { return e.Sensor == d.Sensor && e.To == r.from })
		switch {
		case r.value == "":
			out = append(out, r)
		case covered(r.last) && (covered(r.from) || cut && previous < r.from):
			blank(r.from)
		case covered(r.from):
			blank(r.from)
			r.from = d.To
			out = append(out, r)
		case covered(r.last) && !r.bounded:
			r.last = max(r.from, previous)
			out = append(out, r)
		default:
			out = append(out, r)
		}
	}
	return out
}
